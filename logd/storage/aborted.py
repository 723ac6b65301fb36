"""The aborted transactions of a segment, and the search for those that a read touches.

    <20 digits>.aborted   {producer id i64 · first offset i64 · marker offset i64 · stable end i64}

An entry belongs to the segment that holds its marker, and is made from that marker alone. It is
thus the same on every replica, and it goes when its marker goes.
"""

from __future__ import annotations

import struct
from array import array
from bisect import bisect_left
from collections.abc import Iterator
from typing import Final, NamedTuple

from logd.storage.sidecar import decode_sidecar

ABORTED_SUFFIX: Final = ".aborted"
ABORTED_MAGIC: Final = b"logd-ab\0"
_ENTRY: Final = struct.Struct(">qqqq")
#: A search skips blocks of so many entries.
_SMALL_BLOCK: Final = 32
_LARGE_BLOCK: Final = 2048


class AbortedTransaction(NamedTuple):
    """The transactional batches of this producer between the two offsets are aborted."""

    producer_id: int
    first_offset: int
    marker_offset: int


class AbortedIndex:
    """The entries of one segment as parallel arrays, ascending by marker.

    Readers may search while the writer appends: it appends to `_markers` last, and never removes.
    """

    __slots__ = ("_firsts", "_large", "_markers", "_producers", "_small", "_stable_ends")

    def __init__(self, payload: bytes = b"") -> None:
        """`payload`: what `encode` returned."""
        self._producers = array("q")
        self._firsts = array("q")
        self._stable_ends = array("q")
        self._markers = array("q")
        # The least first offset in each full block.
        self._small = array("q")
        self._large = array("q")
        for entry in _ENTRY.iter_unpack(payload):
            self.add(*entry)

    def __len__(self) -> int:
        return len(self._markers)

    def __iter__(self) -> Iterator[tuple[int, int, int, int]]:
        return zip(self._producers, self._firsts, self._markers, self._stable_ends, strict=True)

    def add(self, producer_id: int, first_offset: int, marker_offset: int, stable_end: int) -> None:
        """Add the entry of a marker behind all others."""
        self._producers.append(producer_id)
        self._firsts.append(first_offset)
        self._stable_ends.append(stable_end)
        count = len(self._firsts)
        if not count % _SMALL_BLOCK:
            self._small.append(min(self._firsts[-_SMALL_BLOCK:]))
            if not count % _LARGE_BLOCK:
                self._large.append(min(self._small[-_LARGE_BLOCK // _SMALL_BLOCK :]))
        self._markers.append(marker_offset)

    def collect(self, start: int, end: int, found: list[AbortedTransaction]) -> bool:
        """Add those that overlap `[start, end)` to `found`; return whether no later segment can.

        The search ends at a stable end that has reached `end`. One long transaction puts that far
        away, so blocks in which nothing begins below `end` are skipped.
        """
        firsts, markers, stable_ends = self._firsts, self._markers, self._stable_ends
        count = len(markers)
        at = bisect_left(markers, start, 0, count)
        while at < count:
            if firsts[at] < end:
                found.append(AbortedTransaction(self._producers[at], firsts[at], markers[at]))
            if stable_ends[at] >= end:
                return True
            at += 1
            if not at % _SMALL_BLOCK:
                at = self._skip(at, count, end)
        return count > 0 and stable_ends[count - 1] >= end

    def _skip(self, at: int, count: int, end: int) -> int:
        """Return the first block from `at` on that is not full, or has a first offset below."""
        small, large = self._small, self._large
        while at + _SMALL_BLOCK <= count and small[at // _SMALL_BLOCK] >= end:
            at += _SMALL_BLOCK
            if not at % _LARGE_BLOCK:
                while at + _LARGE_BLOCK <= count and large[at // _LARGE_BLOCK] >= end:
                    at += _LARGE_BLOCK
        return at

    def encode(self) -> bytes:
        """Return the payload of the file."""
        return b"".join(_ENTRY.pack(*entry) for entry in self)


def payload_bytes(entries: int) -> int:
    """Return the size of a payload with so many entries."""
    return entries * _ENTRY.size


def decode_aborted(data: bytes, base_offset: int) -> list[dict[str, int]] | None:
    """Return the entries in the bytes of an `.aborted` file; None: damaged."""
    payload = decode_sidecar(
        data, ABORTED_MAGIC, identity=None, base_offset=base_offset, covered=None
    )
    if payload is None or len(payload) % _ENTRY.size:
        return None
    names = (*AbortedTransaction._fields, "stable_end")
    return [dict(zip(names, entry, strict=True)) for entry in _ENTRY.iter_unpack(payload)]
