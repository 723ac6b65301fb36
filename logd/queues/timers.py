"""Delayed jobs, ordered by due time and offset, in 16 bytes per job."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterator, Set
from itertools import compress
from typing import Final

CHUNK_MAX: Final = 1024


class Timers:
    """The delayed jobs: a sorted list in chunks, so that an insertion moves one chunk at most."""

    def __init__(self, chunk_max: int = CHUNK_MAX) -> None:
        self._chunk_max = chunk_max
        #: Due times and offsets; none is empty.
        self.chunks: list[tuple[array[int], array[int]]] = []
        #: The last entry of each chunk.
        self._lasts: list[tuple[int, int]] = []
        self._size = 0

    def __len__(self) -> int:
        return self._size

    @property
    def next_due_ms(self) -> int | None:
        return self.chunks[0][0][0] if self.chunks else None

    def extend(self, dues: array[int], offsets: array[int]) -> None:
        """Append sorted entries that follow all others."""
        for start in range(0, len(dues), self._chunk_max):
            some = slice(start, start + self._chunk_max)
            chunk = dues[some], offsets[some]
            self.chunks.append(chunk)
            self._lasts.append((chunk[0][-1], chunk[1][-1]))
        self._size += len(dues)

    def add(self, due_ms: int, offset: int) -> None:
        entry, lasts = (due_ms, offset), self._lasts
        if lasts and entry < lasts[-1]:
            self._insert(bisect_left(lasts, entry), due_ms, offset)
        elif lasts and len(self.chunks[-1][0]) < self._chunk_max:
            dues, offsets = self.chunks[-1]
            dues.append(due_ms)
            offsets.append(offset)
            lasts[-1] = entry
            self._size += 1
        else:
            self.extend(array("q", [due_ms]), array("q", [offset]))

    def _insert(self, index: int, due_ms: int, offset: int) -> None:
        dues, offsets = self.chunks[index]
        at = bisect_right(dues, due_ms)
        if at and dues[at - 1] == due_ms:
            at = bisect_left(offsets, offset, bisect_left(dues, due_ms), at)
        dues.insert(at, due_ms)
        offsets.insert(at, offset)
        self._size += 1
        if len(dues) > self._chunk_max:
            half = len(dues) // 2
            self.chunks[index] = dues[half:], offsets[half:]
            self.chunks.insert(index, (dues[:half], offsets[:half]))
            self._lasts.insert(index, (dues[half - 1], offsets[half - 1]))

    def __contains__(self, entry: tuple[int, int]) -> bool:
        index = bisect_left(self._lasts, entry)
        if index == len(self.chunks):
            return False
        (dues, offsets), (due_ms, offset) = self.chunks[index], entry
        return offset in offsets[bisect_left(dues, due_ms) : bisect_right(dues, due_ms)]

    def remove(self, due_ms: int, offset: int) -> None:
        """Remove an entry that is there."""
        index = bisect_left(self._lasts, (due_ms, offset))
        dues, offsets = self.chunks[index]
        at = offsets.index(offset, bisect_left(dues, due_ms))
        del dues[at], offsets[at]
        self._size -= 1
        if dues:
            self._lasts[index] = dues[-1], offsets[-1]
        else:
            del self.chunks[index], self._lasts[index]

    @property
    def last_due_ms(self) -> int:
        return self._lasts[-1][0]

    def count_due(self, until_ms: int, at_most: int) -> int:
        count = 0
        for dues, _ in self.chunks:
            count += bisect_right(dues, until_ms)
            if count >= at_most or dues[-1] > until_ms:
                break
        return min(count, at_most)

    def pop(self, count: int) -> list[int]:
        """Remove the soonest jobs; raises IndexError if there are fewer."""
        taken: list[int] = []
        while left := count - len(taken):
            dues, offsets = self.chunks[0]
            taken += offsets[:left]
            del dues[:left], offsets[:left]
            if not dues:
                del self.chunks[0], self._lasts[0]
        self._size -= count
        return taken

    def discard(self, gone: Set[int]) -> None:
        """Looks at every entry."""
        chunks, self.chunks, self._lasts, self._size = self.chunks, [], [], 0
        chunks.reverse()
        while chunks:
            dues, offsets = chunks.pop()
            if not gone.isdisjoint(offsets):
                stay = [offset not in gone for offset in offsets]
                dues = array("q", compress(dues, stay))
                offsets = array("q", compress(offsets, stay))
            self.extend(dues, offsets)

    def dues_of(self, wanted: Set[int]) -> dict[int, int]:
        """Looks at every entry; the due times of those of the jobs that are delayed."""
        chunks = (chunk for chunk in self.chunks if not wanted.isdisjoint(chunk[1]))
        return {at: ms for chunk in chunks for ms, at in zip(*chunk, strict=True) if at in wanted}

    def due_ms_of(self, offset: int) -> int:
        """Looks at every entry; 0 if the job is not delayed."""
        found = (dues[offsets.index(offset)] for dues, offsets in self.chunks if offset in offsets)
        return next(found, 0)

    def after(self, entry: tuple[int, int]) -> Iterator[tuple[int, int]]:
        for dues, offsets in self.chunks[bisect_right(self._lasts, entry) :]:
            yield from (each for each in zip(dues, offsets, strict=True) if each > entry)
