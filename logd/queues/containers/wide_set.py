"""A sorted set of 128-bit numbers, in 16 bytes for each.

Unlike `SortedPairs`, it returns the neighbours with each change, and does not narrow its chunks.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Callable, Iterable, Iterator
from typing import Final, TypeAlias

from logd.queues.containers.packing import from_bytes, handed_over, to_bytes

_Chunk: TypeAlias = "tuple[array[int], array[int]]"
#: `logd.native.pure_wide.remove_wide` or its compiled twin. The runtime passes it in, because
#: choosing between them reads the environment.
RemoveWide: TypeAlias = Callable[
    [Iterable[int], int, tuple[list[_Chunk], list[int], bytearray], int, Callable[[int], int]],
    list[int],
]

CHUNK_MAX: Final = 512
#: Stands for a number that does not exist.
NONE: Final = -1
_LOW: Final = 2**64 - 1
#: An array keeps the memory of single deletions, so a chunk is copied after so many.
_SHRINK_EVERY: Final = 128


class WideSet:
    """A sorted set of numbers from 0 to 2**128 - 1. It must not change while it is iterated."""

    def __init__(self) -> None:
        #: The high and the low halves of the numbers. No chunk is empty.
        self._chunks: list[_Chunk] = []
        self._lasts: list[int] = []
        #: For each chunk, whether a dump may still read it. It is then copied before a change.
        self._shared = bytearray()
        self.size = 0

    def __len__(self) -> int:
        return self.size

    @property
    def nbytes(self) -> int:
        return 17 * self.size + 300 * len(self._chunks)

    @property
    def last(self) -> int:
        return self._lasts[-1] if self._lasts else NONE

    def _find(self, number: int) -> tuple[int, int]:
        """The chunk, and the index in it, of the first number that is not lower."""
        index = bisect_left(self._lasts, number)
        if index == len(self._lasts):
            return index, 0
        highs, lows = self._chunks[index]
        high, low = number >> 64, number & _LOW
        at = bisect_left(highs, high)
        if lows[at] < low and highs[at] == high:
            at = bisect_left(lows, low, at, bisect_right(highs, high, at))
        return index, at

    def _copy(self, index: int) -> _Chunk:
        highs, lows = self._chunks[index]
        self._chunks[index], self._shared[index] = (highs[:], lows[:]), False
        return self._chunks[index]

    def _insert_chunk(self, index: int, highs: array[int], lows: array[int]) -> None:
        self._chunks.insert(index, (highs, lows))
        self._lasts.insert(index, highs[-1] << 64 | lows[-1])
        self._shared.insert(index, False)

    def add(self, number: int) -> tuple[int, int]:
        """Add a new number. Returns its neighbours, the lower one first."""
        lasts = self._lasts
        self.size += 1
        if not lasts:
            self._insert_chunk(0, array("Q", [number >> 64]), array("Q", [number & _LOW]))
            return NONE, NONE
        index, at = self._find(number)
        is_last = index == len(lasts)
        index -= is_last
        highs, lows = self._copy(index) if self._shared[index] else self._chunks[index]
        if is_last:
            at, above, lasts[index] = len(highs), NONE, number
        else:
            above = highs[at] << 64 | lows[at]
        below = highs[at - 1] << 64 | lows[at - 1] if at else lasts[index - 1] if index else NONE
        highs.insert(at, number >> 64)
        lows.insert(at, number & _LOW)
        if len(highs) > CHUNK_MAX:
            half = len(highs) // 2
            self._chunks[index] = highs[half:], lows[half:]
            self._insert_chunk(index, highs[:half], lows[:half])
        return below, above

    def remove(self, number: int) -> tuple[int, int]:
        """Remove a number that is there. Returns its neighbours, the lower one first."""
        lasts = self._lasts
        index, at = self._find(number)
        highs, lows = self._chunks[index]
        if self._shared[index] or not len(highs) % _SHRINK_EVERY:
            highs, lows = self._copy(index)
        below = highs[at - 1] << 64 | lows[at - 1] if at else lasts[index - 1] if index else NONE
        del highs[at], lows[at]
        self.size -= 1
        if at < len(highs):
            return below, highs[at] << 64 | lows[at]
        if at:
            lasts[index] = below
        else:
            del self._chunks[index], lasts[index], self._shared[index]
        return below, self.first_from(number)

    def remove_all(
        self, numbers: Iterable[int], group_shift: int, remove_wide: RemoveWide
    ) -> list[int]:
        """Remove numbers in order. Returns the gap from each to the next of its group, or 0.

        The group of a number is `number >> group_shift`, with a shift from 64 to 127.
        """

        def remove_one(number: int) -> int:
            _, above = self.remove(number)
            return 0 if (above ^ number) >> group_shift else above - number

        size, parts = self.size, (self._chunks, self._lasts, self._shared)
        gaps = remove_wide(numbers, group_shift, parts, _SHRINK_EVERY, remove_one)
        self.size = size - len(gaps)
        return gaps

    def starting_at(self, start: int) -> Iterator[int]:
        first, skipped = self._find(start)
        for index in range(first, len(self._chunks)):
            highs, lows = self._chunks[index]
            for at in range(skipped if index == first else 0, len(highs)):
                yield highs[at] << 64 | lows[at]

    def first_from(self, start: int) -> int:
        index, at = self._find(start)
        if index == len(self._chunks):
            return NONE
        highs, lows = self._chunks[index]
        return highs[at] << 64 | lows[at]

    def count(self, start: int, end: int) -> int:
        """How many numbers are at least `start` and below `end`."""
        (first, skipped), (last, rest) = self._find(start), self._find(end)
        whole = sum(len(highs) for highs, _ in self._chunks[first:last]) if first < last else 0
        return whole - skipped + rest

    def sample(self, at_most: int) -> Iterator[int]:
        """Evenly spaced numbers; all, if there are no more than `at_most`."""
        stride, at = max(-(-self.size // at_most), 1), 0
        for highs, lows in self._chunks:
            while at < len(highs):
                yield highs[at] << 64 | lows[at]
                at += stride
            at -= len(highs)

    def dump(self) -> Iterator[bytes]:
        """A frame for each chunk as it is at the call. Any thread may take them later."""
        self._shared = bytearray([True]) * len(self._chunks)
        return (to_bytes(highs + lows) for highs, lows in handed_over(self._chunks))

    def load(self, frames: Iterable[bytes]) -> None:
        """Fill an empty set with what `dump` gave."""
        for index, frame in enumerate(frames):
            halves = array("Q", from_bytes(frame, 8).tobytes())
            size = len(halves) // 2
            self._insert_chunk(index, halves[:size], halves[size:])
            self.size += size
