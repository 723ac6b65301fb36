"""One copied partition, in the leadership of another node.

    at rest      not begun, or not connected
    ASKED        a position is out: what is durable here, and the wish for what comes next
    WRITING      the log is being appended to, cut, or restarted: one of them at a time
    WAITING      until the time of `RetryAt`: the leader could not serve, or the log not be written
    STOPPED      after an alarm

    at rest, connected        ASKED
    ASKED: records            WRITING        ASKED, disconnected     at rest
    ASKED: nothing but news   ASKED
    ASKED: diverges           WRITING        WRITING: done           ASKED
    ASKED: too low            WRITING        WRITING: failed         WAITING
    ASKED: refused            WAITING        WAITING: it is time     ASKED

Nothing is ever cut because it lies above the high watermark: where logs part, leader epochs tell.
A cut below it means that committed records are lost somewhere: an alarm. Where the controller knows
of a loss since the newest leadership of this log, the log starts over instead.

A leader may have forgotten that keys were deleted, below its `forgotten_end`. Whoever has less than
that may hold values that were deleted since, and would keep them: its log starts over. Once it is
copied as a whole from one leader, with the same forgotten end, there is nothing to be missed. That
never meets a replica in sync, because nothing is forgotten before it is committed.

While `may_rest`, compiled code may take the chunks that only continue the log. The machine hears of
them by `Copied`, before any other event.
"""

from __future__ import annotations

from enum import StrEnum
from typing import Final

from logd.model.ids import LeaderEpoch
from logd.replication.divergence import NO_EPOCH, Diverges, EndOffsetFor, truncation_offset
from logd.replication.effects import (
    Alarm,
    AppendChunk,
    FollowerEffect,
    HighWatermarkMoved,
    RestartAt,
    RetryAt,
    SendPosition,
    TrimTo,
    TruncateTo,
)
from logd.replication.events import (
    Appended,
    AppendFailed,
    Begin,
    Chunk,
    Connected,
    Copied,
    Disconnected,
    FollowerEvent,
    Restarted,
    Tick,
    Trimmed,
    Truncated,
)

#: How long to wait before a leader that could not serve, or a log that failed, is tried again.
RETRY_MS: Final = 100


class _State(StrEnum):
    AT_REST = "at rest"
    ASKED = "asked"
    WRITING = "writing"
    WAITING = "waiting"
    STOPPED = "stopped"


class PartitionFollower:
    """The machine of one copied partition. `start_offset <= high_watermark <= end_offset`."""

    __slots__ = (
        "_end_offset",
        "_end_offset_for",
        "_forgotten_end",
        "_is_begun",
        "_is_connected",
        "_last_epoch",
        "_leader_epoch",
        "_leader_high_watermark",
        "_leader_start",
        "_loss_epoch",
        "_retry_ms",
        "_start_offset",
        "_state",
        "high_watermark",
    )

    def __init__(
        self,
        leader_epoch: LeaderEpoch,
        *,
        end_offset: int,
        last_epoch: int,
        high_watermark: int,
        start_offset: int,
        end_offset_for: EndOffsetFor,
        loss_epoch: int = 0,
    ) -> None:
        """Begin at the durable end of the own log.

        `high_watermark` is what is known to be committed, also by what was trimmed. `loss_epoch`:
        the last leader epoch whose leader may have lacked committed records; 0: there was none.
        `end_offset_for` answers for the own log as it is when asked.
        """
        self.high_watermark = min(max(high_watermark, start_offset), end_offset)
        self._leader_epoch = leader_epoch
        self._end_offset = end_offset
        self._last_epoch = last_epoch
        self._start_offset = start_offset
        self._end_offset_for = end_offset_for
        self._loss_epoch = loss_epoch
        self._leader_high_watermark = 0
        self._leader_start = 0
        self._state = _State.AT_REST
        self._retry_ms = 0
        #: The leader's forgotten end when its log began to be copied as a whole; None: it was not.
        self._forgotten_end: int | None = None
        self._is_begun = False
        self._is_connected = False

    def handle(self, event: FollowerEvent) -> list[FollowerEffect]:
        """Take in what happened; return what is to be done."""
        if isinstance(event, Chunk):
            return self._chunk(event)
        if isinstance(event, (Appended, AppendFailed, Truncated, Restarted)):
            return self._written(event)
        match event:
            case Begin():
                self._is_begun = True
                return self._asked()
            case Connected():
                self._is_connected = True
                return self._asked()
            case Disconnected():
                self._is_connected = False
                if self._state is _State.ASKED:
                    self._state = _State.AT_REST
                return []
            case Copied():
                self._end_offset = event.end_offset
                self._leader_high_watermark = event.leader_high_watermark
                self._state = _State.WRITING if event.is_writing else _State.ASKED
                return self._committed()
            case Trimmed():
                return self._trimmed(event)
            case Tick():
                return self._tick(event.now_ms)

    def may_rest(self) -> tuple[int, int, int] | None:
        """The log's end and start, and the leader's high watermark, if a position is out and the
        next chunk can only continue the log within its last epoch."""
        if (
            self._state is not _State.ASKED
            or self._leader_epoch != self._last_epoch
            or not self._leader_start <= self._start_offset < self._end_offset
            or self._start_offset > self.high_watermark
        ):
            return None
        return self._end_offset, self._start_offset, self._leader_high_watermark

    def _asked(self) -> list[FollowerEffect]:
        """Send a position, if that is what comes next."""
        if self._state is not _State.AT_REST or not (self._is_begun and self._is_connected):
            return []
        self._state = _State.ASKED
        return [*self._trims(), SendPosition(self._end_offset, self._last_epoch)]

    def _tick(self, now_ms: int) -> list[FollowerEffect]:
        if now_ms < self._retry_ms:
            return []
        if self._state is _State.ASKED:
            return self._trims()
        if self._state is not _State.WAITING:
            return []
        self._state = _State.AT_REST
        return self._asked()

    def _waiting(self, now_ms: int) -> list[FollowerEffect]:
        self._state = _State.WAITING
        return self._later(now_ms)

    def _later(self, now_ms: int) -> list[FollowerEffect]:
        self._retry_ms = now_ms + RETRY_MS
        return [RetryAt(self._retry_ms)]

    def _chunk(self, chunk: Chunk) -> list[FollowerEffect]:
        if self._state is not _State.ASKED or chunk.leader_epoch != self._leader_epoch:
            return []
        if chunk.refused:
            return self._waiting(chunk.now_ms)
        if chunk.diverging is not None:
            return self._cut(chunk.diverging, chunk.log_start_offset)
        self._leader_high_watermark = chunk.high_watermark
        if chunk.too_low:
            return self._restart(chunk)
        if chunk.size_bytes and self._may_miss_deletes(chunk.forgotten_end):
            return self._start_over(max(chunk.log_start_offset, self._start_offset))
        self._leader_start = chunk.log_start_offset
        effects = self._committed() + self._trims()
        if chunk.size_bytes:
            self._state = _State.WRITING
            missed = chunk.forgotten_end if chunk.forgotten_end > self._end_offset else 0
            return [*effects, AppendChunk(missed)]
        return effects

    def _cut(self, diverging: Diverges, leader_start: int) -> list[FollowerEffect]:
        offset = truncation_offset(
            self._end_offset_for, self._end_offset, self._start_offset, diverging
        )
        if offset < self.high_watermark:
            if self._loss_epoch > max(self._last_epoch, 0):
                return self._start_over(leader_start)
            return self._stopped(f"would be cut to offset {offset}")
        self._state = _State.WRITING
        return [TruncateTo(offset)]

    def _restart(self, chunk: Chunk) -> list[FollowerEffect]:
        if chunk.log_start_offset <= self._end_offset:
            # Not so: nothing that comes next is gone.
            return self._waiting(chunk.now_ms)
        self._state = _State.WRITING
        return [RestartAt(chunk.log_start_offset)]

    def _may_miss_deletes(self, forgotten_end: int) -> bool:
        if self._end_offset == self._start_offset:
            self._forgotten_end = forgotten_end
        return self._end_offset < forgotten_end != self._forgotten_end

    def _start_over(self, offset: int) -> list[FollowerEffect]:
        self.high_watermark = min(self.high_watermark, offset)
        self._state = _State.WRITING
        return [HighWatermarkMoved(self.high_watermark), RestartAt(offset)]

    def _stopped(self, what: str) -> list[FollowerEffect]:
        self._state = _State.STOPPED
        return [
            Alarm(
                f"the log {what} for the leader of epoch {self._leader_epoch}, and is committed up "
                f"to offset {self.high_watermark}: committed records are lost on a replica",
                of_leader=self._end_offset >= self.high_watermark,
            )
        ]

    def _trims(self) -> list[FollowerEffect]:
        """Follow the leader's start, no further than what is committed here."""
        if self._leader_start <= self._start_offset:
            return []
        offset = min(self._leader_start, self.high_watermark)
        return [TrimTo(offset)] if offset > self._start_offset else []

    def _trimmed(self, event: Trimmed) -> list[FollowerEffect]:
        """Tell the leader, which may wait for it, or try it again. In other states than ASKED the
        next position does both. Meanwhile news are listened to: they are told once."""
        has_moved = event.start_offset > self._start_offset
        self._start_offset = event.start_offset
        if self._state is not _State.ASKED:
            return []
        if has_moved:
            return [SendPosition(self._end_offset, self._last_epoch, again=True)]
        return self._later(event.now_ms) if self._trims() else []

    def _written(
        self, event: Appended | AppendFailed | Truncated | Restarted
    ) -> list[FollowerEffect]:
        if self._state is not _State.WRITING:
            return []
        if isinstance(event, (Appended, Truncated)):
            self._end_offset, self._last_epoch = event.end_offset, event.last_epoch
        elif isinstance(event, AppendFailed):
            return self._waiting(event.now_ms)
        else:
            self._start_offset = event.offset
            self._end_offset, self._last_epoch = event.offset, NO_EPOCH
        if self._end_offset < self.high_watermark:
            return self._stopped(f"was cut to offset {self._end_offset}")
        self._state = _State.AT_REST
        return self._committed() + self._asked()

    def _committed(self) -> list[FollowerEffect]:
        """What the leader says is committed is so here, as far as it is here. What lies below the
        start of the log was committed before it was trimmed."""
        known = max(self._leader_high_watermark, self._start_offset)
        offset = min(known, self._end_offset)
        if offset <= self.high_watermark:
            return []
        self.high_watermark = offset
        return [HighWatermarkMoved(offset)]
