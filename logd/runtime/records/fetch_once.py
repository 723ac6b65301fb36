"""Reads for a client that asks for each response: many partitions, one answer.

    fetch: wait for `min_bytes`, a refusal or the deadline -> read -> the edge sends -> sent

Positions stay from one fetch to the next, and listen to their partitions. A fetch looks only at
those that were moved, were notified, or are behind, so an idle partition costs nothing.

Memory is shared with `fetch_session`, by the same rule: a small reserve is always there, and more
is borrowed from the node's budget until the response is sent.
"""

from __future__ import annotations

import asyncio
import math
from collections.abc import Callable, Iterable, Sequence
from functools import partial
from typing import Final

from logd_wire import iter_headers
from logd_wire.errors import LogdError
from logd_wire.isolation import Aborted
from logd_wire.limits import MIB

from logd.runtime.ports import Clock, Disk
from logd.runtime.records.budget import Account, ByteBudget
from logd.runtime.records.fetch_session import (
    RECENT_MS,
    RESERVE_BYTES,
    CheckPartition,
)
from logd.runtime.records.partition import Partition
from logd.storage import LogView, ReadResult

RESPONSE_BYTES_MAX: Final = 8 * MIB


class Position:
    """Where a client reads one partition: `bytes_max` from `offset` on, or one larger batch."""

    __slots__ = (
        "aborted",
        "bytes_max",
        "high_watermark",
        "leader_epoch",
        "listener",
        "log_start_offset",
        "number",
        "offset",
        "partition",
        "stable_end",
        "tail",
        "topic",
    )

    listener: Callable[[], None]

    def __init__(self, topic: str | bytes, number: int) -> None:
        #: A name or an id.
        self.topic = topic
        self.number = number
        self.offset = self.bytes_max = 0
        #: -1: any.
        self.leader_epoch = -1
        #: What the client was told last; -1: nothing, or a refusal.
        self.high_watermark = self.stable_end = self.log_start_offset = -1
        #: For a `read_committed` reader: the aborted transactions among the records read last.
        self.aborted: Sequence[Aborted] = ()
        #: The partition that it listens to.
        self.partition: Partition | None = None
        #: What lies at and above it was committed after the last look.
        self.tail: float = math.inf


#: The positions with records, a refusal, or new offsets alone (b"").
News = dict[Position, bytes | LogdError]
#: Raises LogdError.
Find = Callable[[Position], Partition]
#: A read for another thread: the position, its log, and the readable end.
_Read = tuple[Position, LogView, int]
_Results = dict[Position, ReadResult | LogdError]


class _Survey:
    """What one fetch has found at the positions that it looked at, in the order of their turns."""

    __slots__ = ("available", "is_new", "is_refused", "read_committed", "sizes")

    def __init__(self, read_committed: bool) -> None:
        self.read_committed = read_committed
        #: An estimate of the committed bytes, 0 only if there are none; or a refusal.
        self.sizes: dict[Position, int | LogdError] = {}
        self.available = 0
        self.is_refused = False
        #: Whether all of it was committed after the fetch before.
        self.is_new = True


class OnceFetcher:
    """The fetches of one connection, one at a time. Positions change only between them."""

    def __init__(
        self, *, check: CheckPartition, disk: Disk, clock: Clock, budget: ByteBudget
    ) -> None:
        self._check = check
        self._disk = disk
        self._clock = clock
        self._shared = budget
        self._budget = Account(budget)
        self._borrowed = 0
        #: These three are ordered sets.
        self.positions: dict[Position, None] = {}
        self._touched: dict[Position, None] = {}
        #: Refused, or below the readable end. The least recently served comes first.
        self._behind: dict[Position, None] = {}
        self._waiter: asyncio.Future[None] | None = None
        #: When the `tail` of every position was true.
        self._looked_ms = 0

    def move(self, position: Position, offset: int, leader_epoch: int, bytes_max: int) -> None:
        """Add a position, or change it."""
        partition, same_epoch = position.partition, leader_epoch == position.leader_epoch
        position.offset = offset
        position.leader_epoch = leader_epoch
        position.bytes_max = bytes_max
        if partition and same_epoch and 0 <= offset == position.high_watermark:
            # It has caught up. If there is more by now, its listener has touched it.
            self._behind.pop(position, None)
        else:
            self.positions[position] = self._touched[position] = None

    def forget(self, position: Position) -> None:
        del self.positions[position]
        self._touched.pop(position, None)
        self._behind.pop(position, None)
        self._listen(position, None)

    def touch_all(self) -> None:
        """Have the next fetch look at every position."""
        self._touched.update(self.positions)

    def pending_topics(self) -> Iterable[str | bytes]:
        """The topics of the positions that the next fetch looks at first."""
        return {position.topic: None for position in self._behind | self._touched}

    async def fetch(
        self, find: Find, *, min_bytes: int, max_wait_ms: int, bytes_max: int, read_committed: bool
    ) -> News:
        """The caller calls `sent` afterwards, in any case."""
        bytes_max = max(min(bytes_max, RESPONSE_BYTES_MAX), 1)
        min_bytes = min(min_bytes, bytes_max)
        survey = _Survey(read_committed)
        self._touched = self._behind | self._touched
        self._look(find, survey)
        if max_wait_ms > 0 and survey.available < min_bytes and not survey.is_refused:
            await self._wait(find, survey, min_bytes, max_wait_ms)
        reads = [
            (position, partition.view, partition.readable_end(read_committed))
            for position, size in survey.sizes.items()
            if size and (partition := position.partition)
        ]
        before_ms, self._looked_ms = self._looked_ms, self._clock.monotonic_ms()
        is_fresh = survey.is_new and self._looked_ms - before_ms <= RECENT_MS
        recent = is_fresh and survey.available <= RESERVE_BYTES
        results = await self._read(reads, bytes_max, recent=recent) if reads else {}
        if read_committed:
            for position, view, _ in reads:
                if isinstance(result := results.get(position), ReadResult):
                    position.aborted = view.aborted(position.offset, result.next_offset)
        return self._news(survey, results)

    def sent(self) -> None:
        """Give back the memory of the last response."""
        if self._borrowed:
            self._budget.release(self._borrowed)
            self._borrowed = 0

    def _listen(self, position: Position, partition: Partition | None) -> None:
        if position.partition is not None:
            position.partition.unlisten(position.listener)
            del position.listener
        position.partition, position.tail = partition, math.inf
        if partition is not None:
            position.listener = partial(self._touch, position)
            partition.listen(position.listener)

    def _touch(self, position: Position) -> None:
        self._touched[position] = None
        if self._waiter is not None:
            self._wake()

    def _wake(self) -> None:
        waiter, self._waiter = self._waiter, None
        if waiter is not None and not waiter.done():
            waiter.set_result(None)

    def _look(self, find: Find, survey: _Survey) -> None:
        touched, self._touched, sizes = self._touched, {}, survey.sizes
        for position in touched:
            try:
                partition = find(position)
                self._check(partition)
            except LogdError as error:
                self._listen(position, None)
                sizes[position], survey.is_refused = error.with_traceback(None), True
                continue
            if partition is not position.partition:
                self._listen(position, partition)
            offset, end, size = position.offset, partition.readable_end(survey.read_committed), 0
            view = partition.view
            if not view.start_offset <= offset <= view.written_end_offset:
                # The read says so. An offset that is written but not committed is in range.
                size, survey.is_refused = 1, True
            elif offset < end:
                size = view.size_from(offset, end) or 1
                survey.is_new &= offset >= position.tail
            position.tail = partition.high_watermark
            before = sizes.get(position, 0)
            survey.available += size - (before if isinstance(before, int) else 0)
            sizes[position] = size

    async def _wait(self, find: Find, survey: _Survey, min_bytes: int, max_wait_ms: int) -> None:
        loop, is_late = asyncio.get_running_loop(), False

        def time_is_up() -> None:
            nonlocal is_late
            is_late = True
            self._wake()

        timer = loop.call_later(max_wait_ms / 1000, time_is_up)
        try:
            while not is_late and survey.available < min_bytes and not survey.is_refused:
                self._waiter = loop.create_future()
                await self._waiter
                self._look(find, survey)
        finally:
            timer.cancel()
        if min_bytes == 1:
            self._looked_ms = self._clock.monotonic_ms()

    async def _read(self, reads: list[_Read], bytes_max: int, *, recent: bool) -> _Results:
        if not recent:
            # A quarter of what is free, so that stalled clients leave some to the others.
            free = self._shared.bytes_max - self._shared.held
            self._borrow(min(bytes_max - RESERVE_BYTES, free // 4))
        while True:
            room = RESERVE_BYTES + self._borrowed
            work = partial(_read_all, reads, min(room, bytes_max))
            results, size = await self._disk.read(work, recent=recent)
            if size <= room or self._borrow(size - room):
                unused = min(max(room - size, 0), self._borrowed)
                self._borrowed -= unused
                self._budget.release(unused)
                return results
            # One batch is larger than the room, and may not wait in memory without a budget.
            del results
            self.sent()
            await self._budget.acquire(size)
            self._borrowed = size

    def _borrow(self, count: int) -> bool:
        if count <= 0 or not self._budget.try_acquire(count):
            return False
        self._borrowed += count
        return True

    def _news(self, survey: _Survey, results: _Results) -> News:
        """Also notes what the client is told, and whose turn it is next."""
        news: News = {}
        waiting: dict[Position, None] = {}
        served: dict[Position, None] = {}
        for position, size in survey.sizes.items():
            partition = position.partition
            result = size if isinstance(size, LogdError) else results.get(position)
            if isinstance(result, LogdError):
                news[position] = partition.read_failed(result) if partition else result
                position.high_watermark, served[position] = -1, None
                continue
            assert partition is not None
            end, start = partition.high_watermark, partition.view.start_offset
            if result is not None:
                news[position], served[position] = result.records, None
                partition.traffic.fetched(result.next_offset - position.offset, len(result.records))
            elif size:
                waiting[position] = None
            if end != position.high_watermark or start != position.log_start_offset:
                position.high_watermark, position.log_start_offset = end, start
                position.stable_end = partition.readable_end(True)
                news.setdefault(position, b"")
        self._behind = waiting | served
        return news


def _read_all(reads: list[_Read], room: int) -> tuple[_Results, int]:
    """Read until `room` is full; returns the size too. Only the first batch may exceed it."""
    results: _Results = {}
    size = 0
    for position, view, end in reads:
        bytes_max = max(min(position.bytes_max, room - size), 1)
        try:
            result = _read_records(view, position.offset, bytes_max, max(end, view.start_offset))
        except LogdError as error:
            results[position] = error
            continue
        if size and size + len(result.records) > room:
            break
        results[position] = result
        size += len(result.records)
        if room - size < len(result.records):
            break
    return results, size


def _read_records(view: LogView, offset: int, bytes_max: int, end: int) -> ReadResult:
    """Read past the empty batches that compaction leaves: kafkajs advances only by records."""
    while True:
        result = view.read(offset, bytes_max=bytes_max, limit_offset=end)
        offset = result.next_offset
        if offset >= end or any(header.records_count for _, header in iter_headers(result.records)):
            return result
