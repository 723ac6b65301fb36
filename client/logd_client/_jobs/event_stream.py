"""What the synchronous and the asynchronous stream of events share."""

from __future__ import annotations

import contextlib
import math
from datetime import datetime
from typing import Any

from logd_client._config import number
from logd_client._core.jobs.event_cursor import start_of
from logd_client._engine.jobs.queue_events import EventReading
from logd_client._runtime import Lifecycle
from logd_client.queue_values import QueueEvent


class BaseEventStream:
    """A stream of events for one thread or task at a time. Raises ConfigError."""

    _reading: EventReading | None = None
    _is_closed = False

    def __init__(
        self, life: Lifecycle[Any], since: str | datetime | None, timeout: float | None
    ) -> None:
        self._life, self._start = life, start_of(since)
        is_endless = timeout is None or timeout == math.inf
        self._timeout_ms = None if is_endless else 1000 * number("timeout", timeout, 0)

    @property
    def cursor(self) -> str | None:
        """Continues behind the events so far, and moves on while the queue is idle too. None until
        an asynchronous stream has been read."""
        return self._reading.cursor if self._reading else None

    @property
    def ended(self) -> bool:
        """Whether its timeout has passed, or it is closed."""
        return self._is_closed

    def _close(self) -> None:
        was_closed, self._is_closed = self._is_closed, True
        if self._reading and not was_closed and self._life.generation >= 0:
            # The loop may be closed already.
            with contextlib.suppress(RuntimeError):
                self._life.call_soon(self._reading.cancel)

    def _take(self) -> QueueEvent | None:
        if self._reading is None or self._is_closed:
            return None
        self._life.use()
        event = self._reading.take()
        self._is_closed = event is None and self._reading.ended
        return event

    def _take_all(self) -> list[QueueEvent]:
        return list(iter(self._take, None))

    def __del__(self) -> None:
        self._close()
