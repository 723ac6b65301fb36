"""Reads of the logs for one follower's stream. The stream goes on while the disk works."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from typing import Final, NamedTuple

from logd_wire.errors import DataLossError, LogdError
from logd_wire.limits import KIB, MIB

from logd.runtime.ports import Disk
from logd.runtime.replica_frames import Hole, ReplicaChunk, ReplicaPosition
from logd.runtime.replication.replica_feed import Feed
from logd.storage import AppendTimes, LogView

#: Records of one partition in one frame for a near follower; a batch may exceed them.
CHUNK_BYTES: Final = MIB
#: Records of one frame; a batch may exceed them. From 2 MiB on, each copy of a frame costs a memory
#: mapping and its page faults.
FRAME_BYTES: Final = 2 * MIB - 128 * KIB
#: Partitions read from their logs at a time; those that tails ship come on top.
FRAME_READS_MAX: Final = 64


class _Read(NamedTuple):
    feed: Feed
    asked: ReplicaPosition
    view: LogView


#: Records, the offset behind them, the append time of the last batch, and earlier ones.
_Found = tuple[bytes, int, int, AppendTimes]


class FeedReads:
    """A queue of feeds whose records are to be read, and the one read that is under way."""

    def __init__(self, disk: Disk, on_done: Callable[[], None]) -> None:
        self._disk = disk
        self._on_done = on_done
        #: In the order in which they are read.
        self.waiting: dict[Feed, None] = {}
        self.under_way: asyncio.Future[list[_Found | LogdError]] | None = None
        self._reads: list[_Read] = []

    def begin(self, room: int, chunk_bytes: int, *, is_prompt: bool) -> None:
        """Read as much as `room` holds. `is_prompt`: the stream has not stood still."""
        # Less room than that is a pace or a limit, which also holds for a distant follower.
        if room > CHUNK_BYTES:
            room = max(room, chunk_bytes)
        reads = self._reads
        for feed in list(self.waiting):
            if len(reads) == FRAME_READS_MAX:
                break
            del self.waiting[feed]
            asked = feed.asked
            if (
                asked
                and feed.partition.led_epoch == asked.leader_epoch
                and feed.lacks_records(asked)
            ):
                feed.is_being_read = True
                reads.append(_Read(feed, asked, feed.partition.view))
        if reads:
            # What was written a moment ago is in the page cache.
            recent = is_prompt and all(read.feed.had_all for read in reads)
            work = partial(_read_until_full, reads, room, chunk_bytes)
            self.under_way = asyncio.ensure_future(self._disk.read(work, recent=recent))
            if not self.under_way.done():
                self.under_way.add_done_callback(lambda _: self._on_done())

    def chunks(self) -> list[ReplicaChunk]:
        """Those of a read that has ended. The partitions left over are the first of the next."""
        if self.under_way is None or not self.under_way.done():
            return []
        results, reads = self.under_way.result(), self._reads
        self.under_way, self._reads = None, []
        self.waiting = dict.fromkeys(read.feed for read in reads[len(results) :]) | self.waiting
        chunks = [chunk for chunk in map(_chunk, reads, results) if chunk is not None]
        for feed, _, _ in reads:
            feed.is_being_read = False
            feed.look()
        return chunks

    def close(self) -> None:
        self.waiting.clear()
        if self.under_way is not None:
            self.under_way.cancel()


def refusal_of(position: ReplicaPosition, error: LogdError) -> ReplicaChunk:
    return ReplicaChunk(position.partition, position.leader_epoch, error=error)


def _chunk(read: _Read, result: _Found | LogdError) -> ReplicaChunk | None:
    feed = read.feed
    if feed.asked is not read.asked:
        # Another position came while the disk was read.
        return None
    if isinstance(result, LogdError):
        feed.asked = None
        return _failed(read, result)
    return feed.chunk(*result)


def _failed(read: _Read, error: LogdError) -> ReplicaChunk:
    """Refuse the read. If no repair is in sight, tell the follower where it can go on."""
    if not isinstance(error, DataLossError):
        return refusal_of(read.asked, error)
    partition, offset = read.feed.partition, read.asked.end_offset
    view, refusal = partition.view, refusal_of(read.asked, partition.read_failed(error))
    ends = [one.end_offset for one in view.damage if one.overlaps(offset, offset + 1)]
    if not ends or partition.awaits_repair or (epoch := view.epoch_at(offset)) < 0:
        return refusal
    return refusal._replace(
        hole=Hole(offset, min(*ends, view.end_offset_for_epoch(epoch)[1]), epoch),
        high_watermark=partition.high_watermark,
        log_start_offset=view.start_offset,
        forgotten_end=partition.forgotten_end,
    )


def _read_until_full(reads: list[_Read], room: int, chunk_bytes: int) -> list[_Found | LogdError]:
    """Read one chunk of each, of at most `chunk_bytes` or one batch, until they fill `room`."""
    results: list[_Found | LogdError] = []
    for _, asked, view in reads:
        offset, bytes_max = asked.end_offset, min(chunk_bytes, room)
        try:
            found = view.read(offset, bytes_max=bytes_max, limit_offset=view.written_end_offset)
            # Of the last batch: a copy must not take what it has for older than it is.
            last_ms = view.append_time_at(found.next_offset - 1)
            earlier = view.earlier_append_times(offset, found.next_offset, last_ms)
            results.append((found.records, found.next_offset, last_ms, earlier))
            room -= len(found.records)
        except LogdError as error:
            results.append(error)
        if room < CHUNK_BYTES // 2:
            # A chunk that is cut short costs the follower a sync more.
            break
    return results
