"""A number for each of some jobs, in 16 bytes per job."""

from __future__ import annotations

from array import array
from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import compress


class OffsetMap:
    """A map from offsets to integers, as two sorted arrays.

    `extend` takes offsets in ascending order, and is quick if they follow all others.
    The value 0 stands for no entry.
    """

    __slots__ = ("_removed", "offsets", "values")

    def __init__(self, offsets: Iterable[int] = (), values: Iterable[int] = ()) -> None:
        self.offsets, self.values = array("q", offsets), array("q", values)
        self._removed = self.values.count(0)

    def __len__(self) -> int:
        return len(self.offsets) - self._removed

    def extend(self, offsets: Sequence[int], values: Sequence[int]) -> None:
        if offsets and self.offsets and offsets[0] <= self.offsets[-1]:
            for offset, value in compress(zip(offsets, values, strict=True), values):
                self.put(offset, value)
            return
        self.offsets.extend(compress(offsets, values))
        self.values.extend(filter(None, values))

    def put(self, offset: int, value: int) -> None:
        """Set any offset. A new one moves the entries behind it."""
        offsets, values = self.offsets, self.values
        at = bisect_left(offsets, offset)
        if at < len(offsets) and offsets[at] == offset:
            self._removed += (not value) - (not values[at])
            values[at] = value
        elif value:
            offsets.insert(at, offset)
            values.insert(at, value)

    def get(self, offset: int) -> int:
        offsets = self.offsets
        at = bisect_left(offsets, offset)
        return self.values[at] if at < len(offsets) and offsets[at] == offset else 0

    def between(self, start: int, end: int) -> dict[int, int]:
        found = range(bisect_left(self.offsets, start), bisect_left(self.offsets, end))
        return {self.offsets[at]: self.values[at] for at in found if self.values[at]}

    def discard(self, gone: Iterable[int]) -> None:
        offsets, values = self.offsets, self.values
        if not offsets:
            return
        for offset in gone:
            at = bisect_left(offsets, offset)
            if at < len(offsets) and offsets[at] == offset and values[at]:
                values[at] = 0
                self._removed += 1
        if 2 * self._removed > len(offsets):
            self.offsets, self.values, self._removed = array("q"), array("q"), 0
            self.extend(offsets, values)
