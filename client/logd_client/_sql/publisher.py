"""The base of what sends the rows of one outbox, of records or of jobs."""

from __future__ import annotations

import time
from abc import ABC, abstractmethod
from typing import Final

from logd_wire.backoff import doubled
from logd_wire.errors import (
    ErrorCode,
    InvalidRecordError,
    InvalidRequestError,
    LogdError,
    RecordTooLargeError,
    TransactionStateError,
)

from logd_client._sql.store import State, Store, logger

ROUND_ROWS: Final = 2_000
_PAUSE_MIN_S: Final = 0.05
_PAUSE_MAX_S: Final = 5.0
_WARN_EVERY_S: Final = 30.0


class RetryState:
    """The state of a failure that may repeat: when to try again, and when to warn of it."""

    def __init__(self, what: str) -> None:
        self._what = what
        self._pause_s = 0.0
        self._until_s = self._warn_at_s = float("-inf")

    @property
    def left_s(self) -> float:
        return max(0.0, self._until_s - time.monotonic())

    @property
    def is_open(self) -> bool:
        """Whether the last try has failed."""
        return self._pause_s > 0

    def note(self, error: LogdError) -> None:
        now_s = time.monotonic()
        self._pause_s = doubled(self._pause_s, _PAUSE_MIN_S, _PAUSE_MAX_S)
        self._until_s = now_s + self._pause_s
        if now_s >= self._warn_at_s:
            self._warn_at_s = now_s + _WARN_EVERY_S
            logger.warning("%s waits: %s", self._what, error)

    def end(self) -> None:
        if self._pause_s:
            logger.info("%s goes on", self._what)
            self._pause_s, self._warn_at_s = 0.0, float("-inf")


class Publisher(ABC):
    """The part of a relay that sends the rows of one outbox, in rounds."""

    def __init__(self, store: Store, outbox: str) -> None:
        self._store, self._outbox = store, outbox
        self.retry = RetryState(f"outbox {outbox!r}")
        #: Rows of the next round. It halves when a round is refused, until one row is to blame.
        self._count = ROUND_ROWS
        self.sent = 0

    @property
    def is_active(self) -> bool:
        """Whether this relay sends the outbox's rows."""
        return True

    @property
    def is_blocked(self) -> bool:
        """Whether rows wait after a failure."""
        return self.retry.is_open

    def needs_step(self, state: State | None) -> bool:
        """Whether there is something to do even without rows."""
        return self.retry.is_open

    @abstractmethod
    async def step(self) -> bool:
        """Send the oldest rows, or do what has to precede that. False: there is nothing to do."""

    async def close(self) -> None:  # noqa: B027 (a publisher may have none)
        """Let go of its connections."""

    def _note_sent(self, count: int) -> None:
        self.sent += count
        self._count = min(ROUND_ROWS, 2 * self._count)


def is_about_row(error: BaseException | None) -> bool:
    """Whether the cluster will always refuse a row as it is."""
    if isinstance(error, TransactionStateError) or not isinstance(error, LogdError):
        return False
    is_invalid = isinstance(error, RecordTooLargeError | InvalidRecordError | InvalidRequestError)
    return (is_invalid and not error.retriable) or error.code is ErrorCode.UNKNOWN_PARTITION
