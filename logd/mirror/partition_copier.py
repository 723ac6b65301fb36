"""Copies one partition: it checks that the source continues the copy, then fetches and appends."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from contextlib import suppress
from enum import Enum, auto
from typing import TYPE_CHECKING, Final, NamedTuple

from logd_wire.backoff import doubled
from logd_wire.errors import CorruptBatchError, InvalidRecordError, InvalidRequestError, LogdError

from logd.backups.calls import TopicGoneError
from logd.mirror import continuity
from logd.mirror.batches import Batch, Span, UnfitBatchError, leading_gap, stored_batches
from logd.mirror.comparing import check_tail, check_tombstones
from logd.mirror.continuity import SourceChangedError
from logd.mirror.copied_topic import CopiedTopic
from logd.mirror.fetcher import Fetcher
from logd.mirror.logs import CopyLog, EndMovedError, SourceLog, TargetLimits
from logd.mirror.readers import Deletion, Readers, ReadersBehindError
from logd.mirror.source_errors import OutOfRange, SourceError, SourceUnavailable, TopicGone
from logd.mirror.source_types import Offsets

if TYPE_CHECKING:
    from logd.mirror.target import Target

#: Pauses double between these bounds.
_IDLE_MS_MIN: Final = 32
_IDLE_MS_MAX: Final = 1_024
_RETRY_MS_MIN: Final = 256
_RETRY_MS_MAX: Final = 4_096
#: A broker that has just started or lost its leadership may be wrong for a moment.
_VERDICTS_TO_STOP: Final = 4
_VERDICTS: Final = (
    SourceChangedError,
    ReadersBehindError,
    TopicGone,
    UnfitBatchError,
    TopicGoneError,
    InvalidRequestError,
    InvalidRecordError,
    CorruptBatchError,
)


class Shared(NamedTuple):
    """What all partitions of a copier use together."""

    target: Target
    fetcher: Fetcher
    readers: Readers
    limits: TargetLimits
    #: Held while a partition reads its whole logs, or writes the gap below its start.
    checking_tombstones: asyncio.Lock
    filling: asyncio.Lock


class _Next(Enum):
    """What a fetch calls for."""

    FETCH = auto()
    CHECK_TAIL = auto()
    CHECK_TOMBSTONES = auto()


class _Doubt(Enum):
    """The state of a copy that is so far behind that a gap may hide a tombstone.

    A check is costly, so there is one before the first gap and one after catching up.
    """

    NONE = auto()
    CHECKED = auto()
    GAPS_SINCE_CHECK = auto()


class PartitionCopier:
    """The copier of one partition. After any failure it starts again from the copy's end."""

    def __init__(
        self,
        shared: Shared,
        topic: CopiedTopic,
        index: int,
        count: Callable[[int, int], None],
        note_skip: Callable[[Deletion], None],
    ) -> None:
        """`count` takes the bytes and records of each write."""
        self.topic = topic
        self._name = f"{topic.name}-{index}"
        self._shared = shared
        self._clock = shared.target.calls.clock
        self._index = index
        self._count = count
        self._note_skip = note_skip
        self._source = SourceLog(shared.fetcher, topic, index)
        self._copy = CopyLog(shared.target, shared.limits, topic, index)
        #: The next offset to fetch; 0 before the first check. The copy may end below it.
        self._offset = 0
        #: A batch of this leader epoch continues the copy. A truncation begins another epoch.
        self._epoch: int | None = None
        #: A high watermark that the copy has yet to reach, and the time before it was read.
        self._goal: tuple[int, int] | None = None
        #: No tombstone that the copy needs was written before this time.
        self._tombstones_from_ms = topic.complete_ms
        self._doubt = _Doubt.NONE
        self._retry_ms = _RETRY_MS_MIN
        self._verdicts = 0
        #: What has stopped it, if that is a deletion which groups have not passed.
        self._needed: Deletion | None = None
        #: The copy has all that the source had at this time; 0: not known.
        self.complete_ms = 0
        self.has_caught_up = False
        #: Whether the source was found to continue the copy. An outage does not change that.
        self.is_checked = False
        #: The last failure, until a fetch succeeds, and the monotonic time of the first.
        self.waiting: LogdError | None = None
        self.waiting_since_ms = 0.0

    @property
    def lag(self) -> int | None:
        """With what an open transaction holds back, which a failover would lose too."""
        if (offsets := self._source.offsets) is None:
            return None
        return max(offsets.high - max(self._copy.end, offsets.start), 0)

    async def run(self) -> LogdError:
        """Copy until that cannot go on, and return why."""
        while True:
            try:
                await self._check()
                self.is_checked = True
                await self._follow()
                continue
            except (LogdError, SourceError) as error:
                self.is_checked &= not isinstance(error, (*_VERDICTS, OutOfRange))
                self._verdicts += isinstance(error, _VERDICTS)
                if self._verdicts >= _VERDICTS_TO_STOP:
                    self._needed = error.deletion if isinstance(error, ReadersBehindError) else None
                    return self._named(error, retriable=False)
                if is_first := self._retry_ms == _RETRY_MS_MIN:
                    self.waiting_since_ms = self._clock.monotonic_ms()
                # The next check usually resolves or explains these two.
                if not (is_first and isinstance(error, EndMovedError | OutOfRange)):
                    self.waiting = self._named(error, retriable=True)
            await self._pause(self._retry_ms)
            self._retry_ms = doubled(self._retry_ms, _RETRY_MS_MIN, _RETRY_MS_MAX)

    async def wait_for_readers(self) -> bool:
        """After `run`: wait until no group is behind. False if the stop has another cause."""
        while self._needed:
            await self._pause(_RETRY_MS_MAX)
            with suppress(LogdError, SourceError):
                await self._shared.readers.check(self._needed)
                return True
        return False

    async def _check(self) -> None:
        source, copy, now_ms = self._source, self._copy, self._clock.wall_ms()
        await copy.locate()
        offsets, self._epoch = await source.bounds(copy.end)
        tail = await copy.tail()
        if not tail:
            self._tombstones_from_ms = now_ms
        if offsets.start <= copy.end:
            await check_tail(source, copy, tail, offsets.start, compacts=self.topic.compacts)
        else:
            if tail or copy.start or self.complete_ms or self.topic.complete_ms:
                await self._skip_to(offsets.start)
            # The next trim removes all that the copy has, so none of it needs a tombstone.
            tail, self._tombstones_from_ms = [], now_ms
            async with self._shared.filling:
                await copy.append(leading_gap(copy.end, offsets.start))
        # An earlier run may have ended between a gap and its check.
        if tail and not self._offset and self._may_miss_tombstones():
            await self._check_tombstones(offsets)
        self._offset = max(copy.end, offsets.start)

    async def _skip_to(self, source_start: int) -> None:
        """Raises ReadersBehindError unless the offsets below the source's start may be left out."""
        deletion = Deletion(self.topic, self._index, self._copy.start, self._copy.end, source_start)
        await self._shared.readers.check(deletion)
        # An attempt that has failed since may have reported some of them.
        if (first := max(self._copy.end, self._offset)) < source_start:
            self._note_skip(deletion._replace(copy_end=first))
            self._offset = source_start

    async def _follow(self) -> None:
        """Copy until the source needs to be checked again."""
        idle_ms = _IDLE_MS_MIN
        while True:
            before, asked_ms = self._offset, self._clock.wall_ms()
            step, offsets = await self._source.fetch(before, self._take)
            if step is _Next.CHECK_TAIL:
                return
            if step is _Next.CHECK_TOMBSTONES:
                await self._check_tombstones(offsets)
                continue
            await self._note_progress(offsets, asked_ms)
            if self._offset >= offsets.stable:
                idle_ms = doubled(
                    0 if self._offset > before else idle_ms, _IDLE_MS_MIN, _IDLE_MS_MAX
                )
                await self._pause(idle_ms)

    async def _take(self, span: Span, offsets: Offsets) -> tuple[_Next, Offsets]:
        copy = self._copy
        if span.end == self._offset != offsets.stable:
            raise SourceUnavailable(f"the source sends nothing for offset {self._offset}")
        if span.end == copy.end:
            return _Next.FETCH, offsets
        if span.first_epoch != self._epoch and self._offset == copy.end > copy.start:
            return _Next.CHECK_TAIL, offsets
        if batches := span.data_batches:
            continuity.check_boundary(batches[0], copy.end)
        if span.has_gaps and self._may_miss_tombstones():
            if self._doubt is _Doubt.NONE:
                return _Next.CHECK_TOMBSTONES, offsets
            self._doubt = _Doubt.GAPS_SINCE_CHECK
        await copy.append(stored_batches(span, copy.end))
        self._count(
            sum(len(each.data) for each in batches),
            sum(_records_from(each, self._offset) for each in batches),
        )
        self._offset, self._epoch = span.end, span.last_epoch
        return _Next.FETCH, offsets

    async def _note_progress(self, offsets: Offsets, asked_ms: int) -> None:
        """Follow the source's start, and note how far the copy is whole."""
        end = self._copy.end
        if self._goal is None or end >= offsets.high:
            self._goal = offsets.high, asked_ms
        goal, goal_ms = self._goal
        has_caught_up = end >= min(goal, offsets.stable)
        if has_caught_up:
            if self._doubt is _Doubt.GAPS_SINCE_CHECK:
                await self._check_tombstones(offsets)
            self._doubt = _Doubt.NONE
            self._copy.reset_patience()
        await self._copy.trim(offsets.start)
        if end >= goal:
            self.complete_ms, self._goal = goal_ms, None
            self._tombstones_from_ms = max(self._tombstones_from_ms, goal_ms)
        self.has_caught_up |= has_caught_up
        self.waiting, self._verdicts, self._retry_ms = None, 0, _RETRY_MS_MIN

    def _may_miss_tombstones(self) -> bool:
        kept_ms = self.topic.tombstones_ms
        return kept_ms is not None and self._clock.wall_ms() - self._tombstones_from_ms >= kept_ms

    async def _check_tombstones(self, offsets: Offsets) -> None:
        async with self._shared.checking_tombstones:
            await check_tombstones(self._source, self._copy, offsets.start)
        self._doubt = _Doubt.CHECKED

    async def _pause(self, period_ms: int) -> None:
        """Partitions wake at multiples of the period, so that they share a request."""
        await self._clock.sleep_ms(period_ms - int(self._clock.monotonic_ms()) % period_ms)

    def _named(self, error: LogdError | SourceError, *, retriable: bool) -> LogdError:
        """A new error, because the traceback of the old one holds batches."""
        if isinstance(error, TopicGone):
            error = SourceChangedError("the source's topic was deleted or re-created")
        if isinstance(error, SourceError):
            return LogdError(f"{self._name}: {error}", retriable=retriable)
        return LogdError(
            f"{self._name}: {error.message}", hint=error.hint, code=error.code, retriable=retriable
        )


def _records_from(batch: Batch, offset: int) -> int:
    """A batch that begins below the source's start holds deleted records too."""
    if batch.header.base_offset >= offset:
        return batch.header.records_count
    return sum(each.offset >= offset for each in continuity.digests(batch))
