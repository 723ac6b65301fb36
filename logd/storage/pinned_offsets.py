"""The offsets of a queue's log that retention, trimming and cleaning must keep."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Sequence
from typing import NamedTuple


class PinnedOffsets(NamedTuple):
    """The offsets that a queue still needs. The default holds all, for an unknown log.

    A queue never needs an offset again once it has let go of it, so an outdated set is safe.
    """

    #: Ascending: where a needed run starts, where it ends, and so on. The last may have no end.
    edges: Sequence[int] = (0,)
    #: The end of the log that was read to find them.
    as_of: int = 0

    @classmethod
    def of(cls, runs: Iterable[tuple[int, int]], from_offset: int, as_of: int) -> PinnedOffsets:
        """Ascending half-open `runs`, and everything at or above `from_offset`."""
        edges = array("q")
        for start, end in runs:
            if start < from_offset:
                edges.extend((start, min(end, from_offset)))
        edges.append(from_offset)
        return cls(edges, as_of)

    @property
    def first(self) -> int:
        return self.edges[0]

    def has(self, offset: int) -> bool:
        return bisect_right(self.edges, offset) % 2 == 1

    def edges_within(self, start: int, end: int) -> list[int]:
        """The edges of the runs cut to `[start, end)`."""
        low, high = bisect_right(self.edges, start), bisect_left(self.edges, end)
        return [*[start] * (low % 2), *self.edges[low:high], *[end] * (high % 2)]

    def count_within(self, start: int, end: int) -> int:
        edges = self.edges_within(start, end)
        return sum(edges[1::2]) - sum(edges[::2])
