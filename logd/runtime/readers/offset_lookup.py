"""Finds offsets in a partition that consumers may read here."""

from __future__ import annotations

from functools import partial
from typing import Literal

from logd_wire.errors import OffsetNotAvailableError
from logd_wire.time_range import TimeRange

from logd.runtime.ports import Disk
from logd.runtime.replicas.partition import Partition
from logd.runtime.replicas.refusals import end_unknown
from logd.storage.time_blocks import next_range

#: The start of a partition, its end, the record with the largest timestamp, or the first record at
#: or after a time in ms. Or the start of its local log, and its tier's last and next offset.
OffsetTarget = Literal["earliest", "latest", "max_time", "local", "uploaded", "waiting"] | int


class OffsetLookup:
    """The lookups of offsets for one request. It does not notice a change of leader."""

    def __init__(self, partition: Partition, disk: Disk) -> None:
        self._partition = partition
        self._disk = disk
        self.leader_epoch = partition.leader_epoch
        #: The request came before the log's first record, so its end is its start.
        self.was_empty = False

    async def find(self, place: OffsetTarget, *, read_committed: bool = False) -> tuple[int, int]:
        """Offset and timestamp below the readable end; -1 where there is none."""
        partition = self._partition
        if place == "earliest" or (place == "latest" and self.was_empty):
            return partition.start_offset, -1
        if place == "local" or place == "uploaded" or place == "waiting":  # noqa: PLR1714 - narrows
            return self._of_tier(place), -1
        end = partition.known_end(read_committed)
        if place == "latest":
            partition.check_latest()
            return end, -1
        if place == "max_time":
            partition.check_latest()
            return await self._of_max_time(end) or (-1, -1)
        unsure = None
        try:
            partition.check_latest()
        except OffsetNotAvailableError as error:
            unsure = error
        hit = await self._of_time(place, end)
        if hit is None and unsure is not None:
            # A matching record may be committed, and a client that hears of none seeks to the end.
            raise unsure
        return hit or (-1, -1)

    def _of_tier(self, place: Literal["local", "uploaded", "waiting"]) -> int:
        start, tier = self._partition.start_offset, self._partition.tier
        if place == "local":
            return max(start, self._partition.log.start_offset)
        if tier is None or (end := tier.pointer.end_offset) <= start:
            return -1
        return end - 1 if place == "uploaded" else end

    async def _of_time(self, timestamp_ms: int, end: int) -> tuple[int, int] | None:
        partition, searched = self._partition, 0
        while True:
            view, tier = partition.view, partition.tier
            if tier is not None:
                offsets = range(searched, min(view.start_offset, end))
                if hit := await tier.offset_for_time(timestamp_ms, offsets):
                    return hit
            hit = await self._disk.read(partial(view.offset_for_time, timestamp_ms, end))
            # A search passes over the segments that have gone to the tier meanwhile.
            if tier is None or partition.log.start_offset == view.start_offset:
                partition.check_searched(view, hit[0] if hit else end)
                if hit and hit[0] < partition.start_offset and tier is not None:
                    raise end_unknown(partition.name)
                return hit
            searched = view.start_offset

    async def _of_max_time(self, end: int) -> tuple[int, int] | None:
        partition = self._partition
        view = partition.view
        hit = await self._disk.read(partial(view.offset_of_max_time, end))
        partition.check_searched(view, end)
        if partition.tier is None:
            return hit
        largest = max(hit[1] if hit else -1, await partition.tier.max_time())
        return (largest >= 0 and await self._of_time(largest, end)) or hit

    async def search(self, offsets: range, times: TimeRange, *, read_committed: bool) -> range:
        """The next part of `offsets` that may hold records of `times`, as `next_range`."""
        end, _ = await self.find("latest", read_committed=read_committed)
        place: OffsetTarget = "earliest" if times.since_ms < 0 else times.since_ms
        first, _ = await self.find(place, read_committed=read_committed)
        readable = range(max(first, offsets.start), min(end, offsets.stop))
        if first < 0 or not readable:
            return range(offsets.stop, offsets.stop)
        view, tier = self._partition.view, self._partition.tier
        if tier is not None and readable.start < view.start_offset:
            in_tier = range(readable.start, min(readable.stop, view.start_offset))
            return await tier.next_range(in_tier, times)
        return await self._disk.read(partial(next_range, view, readable, times, end))

    def epoch_at(self, offset: int) -> int:
        """The leader epoch in which `offset` was or will be written; -1: unknown."""
        return self._partition.view.epoch_at(offset)

    def end_of_epoch(self, epoch: int) -> tuple[int, int]:
        """The largest epoch up to `epoch`, and its end; (-1, -1) for one that has not begun.

        The high watermark is no bound: a new leader's may be behind what consumers have read, and
        they would take that for a truncation.
        """
        if not 0 <= epoch <= self.leader_epoch:
            return -1, -1
        view = self._partition.view
        known, end_offset = view.end_offset_for_epoch(epoch)
        return (known, end_offset) if known >= 0 else (epoch, view.start_offset)
