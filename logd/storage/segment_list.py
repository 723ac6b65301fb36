"""Which segments a partition log consists of."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate
from operator import attrgetter
from typing import NamedTuple

from logd.storage.segment import Segment

_base_offset = attrgetter("base_offset")


class SeenSegments(NamedTuple):
    """The segments of a view, with what spares a read from looking at each of them."""

    all: tuple[Segment, ...]
    #: Those that have aborted transactions, and the active one, which may get some.
    with_aborted: tuple[Segment, ...]
    #: For each segment, the size of all that precede it.
    bytes_before: tuple[int, ...]


class SegmentList:
    """The segments of one log in offset order, and their size. It touches no file.

    Only the writer changes it. `all` is replaced and never changed, so any thread may keep it.
    """

    __slots__ = ("_sealed_bytes", "active", "all", "seen")

    def __init__(self, segments: Sequence[Segment]) -> None:
        self.reset(segments)

    def reset(self, segments: Sequence[Segment]) -> None:
        """Consist of these segments, which are at least one."""
        sealed = segments[:-1]
        with_aborted = (*filter(attrgetter("aborted"), sealed), segments[-1])
        bytes_before = tuple(accumulate(map(attrgetter("size"), sealed), initial=0))
        self._publish(SeenSegments(tuple(segments), with_aborted, bytes_before))

    def _publish(self, seen: SeenSegments) -> None:
        self.all = seen.all
        #: The last segment, which takes the appends. The others are sealed.
        self.active = seen.all[-1]
        self._sealed_bytes = seen.bytes_before[-1]
        self.seen = seen

    @property
    def size_bytes(self) -> int:
        return self._sealed_bytes + self.active.size

    def count_below(self, offset: int) -> int:
        """How many sealed segments lie wholly below `offset`."""
        return max(bisect_right(self.all, offset, key=_base_offset) - 1, 0)

    def add(self, segment: Segment) -> None:
        """Make `segment` the active one, behind the one that was."""
        segments, with_aborted, bytes_before = self.seen
        if not self.active.aborted:
            with_aborted = with_aborted[:-1]
        bytes_before += (self.size_bytes,)
        self._publish(SeenSegments((*segments, segment), (*with_aborted, segment), bytes_before))

    def remove_oldest(self, count: int) -> tuple[Segment, ...]:
        """Remove and return the first `count` segments, which are sealed."""
        removed = self.all[:count]
        if removed:
            self.reset(self.all[count:])
        return removed

    def replace(self, sources: Sequence[Segment], segment: Segment) -> None:
        """Put `segment` in the place of adjacent sealed ones."""
        at = self.all.index(sources[0])
        self.reset((*self.all[:at], segment, *self.all[at + len(sources) :]))
