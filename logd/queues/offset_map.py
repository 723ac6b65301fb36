"""A number for each of some jobs, in 3 to 16 bytes per job."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import compress, takewhile

from logd.queues.sorted_pairs import BELOW_ALL, SortedPairs


class OffsetMap(SortedPairs):
    """A map from offsets to integers. The value 0 stands for no entry."""

    __slots__ = ()

    def extend(self, offsets: Sequence[int], values: Sequence[int]) -> None:
        """Set ascending offsets, but for values of 0. It is quick if they follow all others."""
        if offsets and self._lasts and offsets[0] <= self._lasts[-1]:
            for offset, value in compress(zip(offsets, values, strict=True), values):
                self.put(offset, value)
        elif any(values):
            super().extend(list(compress(offsets, values)), list(filter(None, values)))

    def put(self, offset: int, value: int) -> None:
        index, row, is_known = self._find(offset, BELOW_ALL)
        if is_known:
            self._delete(index, row, 1)
            if value:
                self.add(offset, value)
        elif value:
            self._insert(index, row, offset, value)

    def get(self, offset: int) -> int:
        lasts = self._lasts
        if not lasts or offset > lasts[-1]:
            return 0
        chunk = self.chunks[bisect_left(lasts, offset)]
        distance = offset - chunk.first_base
        row = bisect_left(chunk.firsts, distance)
        return chunk.second_base + chunk.seconds[row] if chunk.firsts[row] == distance else 0

    def get_all(self, offsets: Sequence[int]) -> list[int]:
        """As `get` for each. It needs no search where a chunk's offsets have no gaps."""
        lasts, values = self._lasts, []
        start = end = base = 0
        seconds: Sequence[int] = ()
        for offset in offsets:
            if not start <= offset < end and (index := bisect_left(lasts, offset)) < len(lasts):
                chunk = self.chunks[index]
                start = chunk.first_base + chunk.firsts[0]
                end, base, seconds = lasts[index] + 1, chunk.second_base, chunk.seconds
                if end - start != len(seconds):
                    break
            values.append(base + seconds[offset - start] if start <= offset < end else 0)
        return [*values, *map(self.get, offsets[len(values) :])]

    def between(self, start: int, end: int) -> dict[int, int]:
        return dict(takewhile(lambda pair: pair[0] < end, self.after((start, BELOW_ALL))))

    def discard(self, gone: Iterable[int]) -> None:
        """Neighbouring entries are removed together."""
        left = sorted(gone, reverse=True) if self.chunks else []
        while left:
            index, row, is_known = self._find(left.pop(), BELOW_ALL)
            if is_known:
                base, firsts = self.chunks[index].first_base, self.chunks[index].firsts
                end = row + 1
                while left and end < len(firsts) and base + firsts[end] == left[-1]:
                    left.pop()
                    end += 1
                self._delete(index, row, end - row)
