"""Reads batches for a window, and finds which of their offsets hold records for its group."""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterator
from functools import partial
from struct import Struct
from typing import Final, NamedTuple

from logd_wire import iter_keys, read_header
from logd_wire.batch import CONTROL_BIT, LENGTH_PREFIX_BYTES
from logd_wire.isolation import AbortedBatches

from logd.groups.share.window import Found
from logd.runtime.readers.shared_reads import SharedReads
from logd.runtime.readers.visible_batches import read_visible
from logd.runtime.replicas.partition import Partition
from logd.runtime.replicas.tier_reads import ReadView
from logd.storage.no_wait import THIS_THREAD, WouldWait

#: Of a batch's header: the base offset, the length, the low byte of the attributes, the last
#: offset's delta, and the number of records.
_HEADER: Final = Struct(">qi10xBi30xi")


class Place(NamedTuple):
    """Where to read, with the log or a block of its tier, and their readable end at one moment."""

    partition: Partition
    view: ReadView
    offset: int
    end: int
    read_committed: bool

    @classmethod
    def at(cls, partition: Partition, offset: int, *, read_committed: bool) -> Place:
        end = max(partition.readable_end(read_committed), partition.start_offset)
        view, end = partition.view_at(offset, end)
        return cls(partition, view, offset, end, read_committed)


class Batches(NamedTuple):
    """Whole batches, and what they hold."""

    data: bytes
    found: Found
    #: Where each batch begins in `data`, and where the last one ends.
    positions: list[int]

    def holding(self, first: int, end: int) -> bytes:
        """The batches that have the offsets from `first` to below `end`."""
        borders, positions = self.found.borders, self.positions
        return self.data[
            positions[bisect_right(borders, first)] : positions[bisect_left(borders, end) + 1]
        ]


def read_batches(reads: SharedReads, place: Place, bytes_max: int) -> Batches | None:
    """Read on any thread. Raises LogdError.

    None: the log has nothing to give yet, which says nothing about its offsets. Nor does an
    OffsetOutOfRangeError, because the tier may have them: only `Partition.start_offset` does.
    """
    partition, view, offset, end, read_committed = place
    (data, next_offset), _ = read_visible(
        partial(reads.read, partition, view), offset, bytes_max, end
    )
    if not data:
        return None
    transactions = view.aborted(offset, next_offset) if read_committed else ()
    aborted = AbortedBatches(transactions) if transactions else None
    spans: list[tuple[int, int]] = []
    borders, positions, at = [], [0], 0
    while at < len(data):
        base, size, attributes, delta, count = _HEADER.unpack_from(data, at)
        if not (attributes & CONTROL_BIT or (aborted and aborted.holds(read_header(data, at)))):
            for first, stop in _records(data, at) if count <= delta else ((base, base + count),):
                joins = spans and spans[-1][1] == first
                spans.append((spans.pop()[0] if joins else first, stop))
        at += size + LENGTH_PREFIX_BYTES
        borders.append(base + delta + 1)
        positions.append(at)
    return Batches(data, Found(offset, next_offset, spans, borders), positions)


def _records(data: bytes, position: int) -> Iterator[tuple[int, int]]:
    """Those that compaction has left in a batch."""
    if not THIS_THREAD.may_wait:
        # Decompressing is too slow for the event loop.
        raise WouldWait
    return ((offset, offset + 1) for offset, _, _ in iter_keys(data, position, verify=False))
