"""A number for each of some jobs, in 3 to 16 bytes per job."""

from __future__ import annotations

from bisect import bisect_left
from collections.abc import Iterable, Sequence
from itertools import compress, takewhile
from typing import Final

from logd.queues.containers.sorted_pairs import BELOW_ALL, SortedPairs

#: Fewer offsets are not worth the test for a run.
_RUN_MIN: Final = 8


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
        lasts, values = self._lasts, self._get_run(offsets)
        start = end = base = 0
        seconds: Sequence[int] = ()
        for offset in offsets[len(values) :]:
            if not start <= offset < end and (index := bisect_left(lasts, offset)) < len(lasts):
                chunk = self.chunks[index]
                start = chunk.first_base + chunk.firsts[0]
                end, base, seconds = lasts[index] + 1, chunk.second_base, chunk.seconds
                if end - start != len(seconds):
                    break
            values.append(base + seconds[offset - start] if start <= offset < end else 0)
        return [*values, *map(self.get, offsets[len(values) :])]

    def _get_run(self, offsets: Sequence[int]) -> list[int]:
        """The values of the first offsets, as far as they are slices of chunks."""
        values: list[int] = []
        while len(offsets) - len(values) >= _RUN_MIN:
            index, row, is_known = self._find(offsets[len(values)], BELOW_ALL)
            if not (is_known and (size := self._run_size(index, row, offsets, len(values)))):
                break
            base, seconds = self.chunks[index].second_base, self.chunks[index].seconds
            values += [base + each for each in seconds[row : row + size]]
        return values

    def _run_size(self, index: int, row: int, offsets: Sequence[int], at: int) -> int:
        """How many rows equal the offsets from `at` on; 0 if either has a gap before one ends."""
        firsts, first = self.chunks[index].firsts, offsets[at]
        last = min(len(firsts) - row, len(offsets) - at) - 1
        if not firsts[row + last] - firsts[row] == last == offsets[at + last] - first:
            return 0
        return last + 1 if list(offsets[at : at + last]) == list(range(first, first + last)) else 0

    def between(self, start: int, end: int) -> dict[int, int]:
        return dict(takewhile(lambda pair: pair[0] < end, self.after((start, BELOW_ALL))))

    def discard(self, gone: Iterable[int]) -> None:
        """Neighbouring entries are removed together."""
        offsets, at = sorted(gone) if self.chunks else [], 0
        while at < len(offsets):
            index, row, is_known = self._find(offsets[at], BELOW_ALL)
            size = 1
            if is_known:
                base, firsts = self.chunks[index].first_base, self.chunks[index].firsts
                size_max = min(len(firsts) - row, len(offsets) - at)
                while size < size_max and base + firsts[row + size] == offsets[at + size]:
                    size += 1
                    if size == _RUN_MIN:
                        size = self._run_size(index, row, offsets, at) or size
                self._delete(index, row, size)
            at += size
