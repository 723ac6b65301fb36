"""Which waiting jobs have outlived their ttl."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import islice
from typing import Final

from logd.model.clocks import certain_ms
from logd.model.queue_config import QueueConfig
from logd.model.work import (
    JobFailure,
)
from logd.queues.decisions import AT_ONCE_MAX, BULK_MAX, Decisions
from logd.queues.state import State

#: Jobs that one `advance` expires: about a millisecond's work.
EXPIRED_MAX: Final = 128
#: The pauses between the searches for expired jobs behind the head, and between the steps of one.
_SWEEP_MS: Final = 1_000
_SWEEP_STEP_MS: Final = 100


class Expiry(Decisions):
    """The part of `Queue` that fails jobs which have waited too long."""

    def __init__(self, config: QueueConfig, state: State | None = None) -> None:
        super().__init__(config, state)
        #: Jobs that were revived since `advance`. A ttl of 0 gives them one chance.
        self._revived: list[int] = []
        #: Where and when the search for expired jobs behind a head without a ttl goes on.
        self._sweep_offset = self._sweep_ms = 0
        #: Times that may not have come yet. Deadlines among them wait for `CONFIRM_MS` more.
        self.doubted = range(0)

    def _has_expired(self, offset: int, wall_ms: int) -> bool:
        at_ms = self.state.expiries.get(offset)
        return 0 < at_ms <= wall_ms and at_ms <= certain_ms(self.doubted, at_ms, wall_ms)

    def _expire_waiting(self, now_ms: int, wall_ms: int) -> None:
        if 0 < self._next_expiry_ms() <= wall_ms:
            self._expire_head(wall_ms)
        if self._revived and not self.state.frozen:
            left = [each for each in dict.fromkeys(self._revived) if each in self.state.waiting]
            self._revived = []
            self._fail([JobFailure(each, "expired", "nobody took it") for each in left], wall_ms)
        if self._sweep_ms <= now_ms and self._is_head_lasting():
            offset = self.expire_from(self._sweep_offset, wall_ms)
            self._sweep_offset = offset or 0
            self._sweep_ms = now_ms + (_SWEEP_MS if offset is None else _SWEEP_STEP_MS)

    def _next_expiry_ms(self) -> int:
        state = self.state
        head = state.waiting.first(1)
        return state.expiries.get(head[0]) if head and not state.frozen else 0

    def _is_head_lasting(self) -> bool:
        """Whether jobs wait behind one without a ttl, as a revived one, in a queue that has a ttl.

        In other queues such a head holds up the expiry of those behind it, as on RabbitMQ.
        """
        if self.config.ttl_ms < 0 or self.state.frozen or len(self.state.waiting) < 2:
            return False
        return not self._next_expiry_ms()

    def _expire_head(self, wall_ms: int) -> None:
        count = 1
        while self._expire(self.state.waiting.first(count), wall_ms) == count:
            count *= 2
            if count > EXPIRED_MAX:
                self.is_cut_short = True
                return

    def expire_from(self, start: int, wall_ms: int) -> int | None:
        """Expire some jobs from this offset on, also behind a head that lives longer.

        Returns the offset at which to go on, or None if no job is left to look at.
        """
        state = self.state
        if state.timers.count_due(wall_ms, 1):
            # Delayed jobs may be past their ttl too, and `advance` has to wake them first.
            return start
        some = list(islice(state.expiries.after((start, 0)), AT_ONCE_MAX))
        due = [offset for offset, at_ms in some if at_ms <= wall_ms and offset in state.waiting]
        if (count := self._expire(due[:BULK_MAX], wall_ms)) < len(due):
            return due[count]
        return some[-1][0] + 1 if count or len(some) == AT_ONCE_MAX else None

    def _expire(self, offsets: Sequence[int], wall_ms: int) -> int:
        """Fail the jobs before the first one that has not expired; returns how many."""
        expired = []
        for offset in offsets:
            if not self._has_expired(offset, wall_ms):
                break
            expired.append(JobFailure(offset, "expired", "it waited longer than its ttl"))
        self._fail(expired, wall_ms)
        return len(expired)
