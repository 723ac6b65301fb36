"""Reads for a client that asks for each response: many partitions, one answer.

    fetch: wait for `min_bytes`, a refusal or the deadline -> read -> the edge sends -> sent

Memory is shared with `fetch_session`, by the same rule: a small reserve is always there, and more
is borrowed from the node's budget until the response is sent.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from functools import partial
from typing import Final, NamedTuple

from logd_wire import iter_headers
from logd_wire.errors import LogdError
from logd_wire.limits import MIB

from logd.model.ids import TopicPartitionId
from logd.runtime.ports import Clock, Disk
from logd.runtime.records.budget import ByteBudget
from logd.runtime.records.fetch_session import (
    RECENT_BYTES_MAX,
    RECENT_MS,
    RESERVE_BYTES,
    CheckPartition,
)
from logd.runtime.records.outcomes import Chunk
from logd.runtime.records.partition import Partition
from logd.storage import LogView, ReadResult

RESPONSE_BYTES_MAX: Final = 8 * MIB


class Wanted(NamedTuple):
    """Records of a partition from `offset` on: `bytes_max`, or one batch if that is larger."""

    partition: Partition
    offset: int
    bytes_max: int

    @property
    def is_out_of_range(self) -> bool:
        """An offset that is written but not committed is in range."""
        view = self.partition.view
        return not view.start_offset <= self.offset <= view.written_end_offset

    def available_bytes(self) -> int:
        """An estimate of the committed bytes; 0 only if there are none."""
        end = self.partition.high_watermark
        return max(self.partition.view.size_from(self.offset, end), 1) if self.offset < end else 0


#: A read for another thread: its number in the request, what is wanted, and the high watermark.
_Read = tuple[int, Wanted, LogView, int]
_Results = dict[int, ReadResult | LogdError]


class OnceFetcher:
    """The fetches of one connection, one at a time."""

    def __init__(
        self, *, check: CheckPartition, disk: Disk, clock: Clock, budget: ByteBudget
    ) -> None:
        self._check = check
        self._disk = disk
        self._clock = clock
        self._budget = budget
        self._borrowed = 0
        #: The number of the fetch that last served each partition. The least recent goes first.
        self._served: dict[TopicPartitionId, int] = {}
        self._fetches = 0
        #: Until then, what the client lacks has just been written.
        self._at_tail_until_ms = -1

    async def fetch(
        self, wanted: Sequence[Wanted], *, min_bytes: int, max_wait_ms: int, bytes_max: int
    ) -> list[Chunk | LogdError]:
        """One result for each of `wanted`. The caller calls `sent` afterwards, in any case."""
        bytes_max = max(min(bytes_max, RESPONSE_BYTES_MAX), 1)
        if max_wait_ms > 0:
            await self._wait(wanted, min(min_bytes, bytes_max), max_wait_ms)
        results: _Results = {}
        reads: list[_Read] = []
        for number, each in enumerate(wanted):
            partition = each.partition
            if (refusal := self._refusal(partition)) is not None:
                results[number] = refusal
            elif each.offset < partition.high_watermark or each.is_out_of_range:
                reads.append((number, each, partition.view, partition.high_watermark))
        if reads:
            reads.sort(key=lambda read: self._served.get(read[1].partition.id, 0))
            results |= await self._read(reads, bytes_max)
            self._note_served(reads, results)
        return [_outcome(each, results.get(number)) for number, each in enumerate(wanted)]

    def sent(self) -> None:
        """Give back the memory of the last response."""
        if self._borrowed:
            self._budget.release(self._borrowed)
            self._borrowed = 0

    def _refusal(self, partition: Partition) -> LogdError | None:
        try:
            self._check(partition)
        except LogdError as error:
            return error
        return None

    async def _wait(self, wanted: Sequence[Wanted], min_bytes: int, max_wait_ms: int) -> None:
        sizes = [min_bytes if each.is_out_of_range else each.available_bytes() for each in wanted]
        lacking = min_bytes - sum(sizes)
        if lacking <= 0:
            return
        due = asyncio.Event()

        def look(number: int) -> None:
            nonlocal lacking
            each = wanted[number]
            size = each.available_bytes()
            lacking -= size - sizes[number]
            sizes[number] = size
            if lacking <= 0 or each.is_out_of_range or self._refusal(each.partition):
                due.set()

        listeners = [(each.partition, partial(look, number)) for number, each in enumerate(wanted)]
        for partition, listener in listeners:
            partition.listen(listener)
        timer = asyncio.get_running_loop().call_later(max_wait_ms / 1000, due.set)
        try:
            await due.wait()
        finally:
            timer.cancel()
            for partition, listener in listeners:
                partition.unlisten(listener)
        if min_bytes == 1:
            self._at_tail_until_ms = self._clock.monotonic_ms() + RECENT_MS

    async def _read(self, reads: list[_Read], bytes_max: int) -> _Results:
        recent = (
            self._clock.monotonic_ms() <= self._at_tail_until_ms
            and sum(each.available_bytes() for _, each, _, _ in reads) <= RECENT_BYTES_MAX
        )
        if not recent:
            # A quarter of what is free, so that stalled clients leave some to the others.
            free = self._budget.bytes_max - self._budget.held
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

    def _note_served(self, reads: list[_Read], results: _Results) -> None:
        self._fetches += 1
        before, self._served = self._served, {}
        for number, each, _, end in reads:
            key, result = each.partition.id, results.get(number)
            if not isinstance(result, ReadResult) or result.next_offset < end:
                self._at_tail_until_ms = -1
            self._served[key] = before.get(key, 0) if result is None else self._fetches


def _read_all(reads: list[_Read], room: int) -> tuple[_Results, int]:
    """Read until `room` is full; returns the size too. Only the first batch may exceed it."""
    results: _Results = {}
    size = 0
    for number, each, view, end in reads:
        bytes_max = max(min(each.bytes_max, room - size), 1)
        try:
            result = _read_records(view, each.offset, bytes_max, end)
        except LogdError as error:
            results[number] = error
            continue
        if size and size + len(result.records) > room:
            break
        results[number] = result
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


def _outcome(each: Wanted, result: ReadResult | LogdError | None) -> Chunk | LogdError:
    partition = each.partition
    if isinstance(result, LogdError):
        return partition.read_failed(result)
    records, next_offset = result or (b"", each.offset)
    if records:
        partition.traffic.fetched(next_offset - each.offset, len(records))
    start = partition.view.start_offset
    return Chunk(records, next_offset, partition.high_watermark, start, partition.leader_epoch)
