"""A sorted set of pairs of integers, on which the large containers of a queue are built."""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from struct import Struct
from typing import Final

from logd.queues.containers.packing import from_bytes, handed_over, narrowed, to_bytes

Pair = tuple[int, int]

CHUNK_MAX: Final = 1024
#: Below every number that a pair can hold.
BELOW_ALL: Final = -(2**63) - 1
#: The memory of a chunk's Python objects.
_CHUNK_BYTES: Final = 400
#: The base and the width of the first numbers, and of the second ones.
_HEADER: Final = Struct("<qBqB")


@dataclass(slots=True)
class Chunk:
    """Neighbouring pairs, as two arrays of distances from a base."""

    first_base: int
    firsts: array[int]
    second_base: int
    seconds: array[int]
    #: How many snapshots preceded this chunk. Any later one shares it.
    snapshots: int = 0

    @classmethod
    def of(cls, firsts: Sequence[int], seconds: Sequence[int]) -> Chunk:
        return cls(*narrowed(firsts), *narrowed(seconds))

    @classmethod
    def decode(cls, frame: bytes) -> Chunk:
        first_base, first_width, second_base, second_width = _HEADER.unpack_from(frame)
        size = (len(frame) - _HEADER.size) // (first_width + second_width)
        border = _HEADER.size + size * first_width
        firsts = from_bytes(frame[_HEADER.size : border], first_width)
        return cls(first_base, firsts, second_base, from_bytes(frame[border:], second_width))

    def encode(self) -> bytes:
        firsts, seconds = self.firsts, self.seconds
        header = _HEADER.pack(self.first_base, firsts.itemsize, self.second_base, seconds.itemsize)
        return header + to_bytes(firsts) + to_bytes(seconds)

    def __len__(self) -> int:
        return len(self.firsts)

    @property
    def nbytes(self) -> int:
        return len(self.firsts) * (self.firsts.itemsize + self.seconds.itemsize)

    def pair(self, row: int) -> Pair:
        return self.first_base + self.firsts[row], self.second_base + self.seconds[row]

    def columns(self) -> tuple[list[int], list[int]]:
        first, second = self.first_base, self.second_base
        return [first + each for each in self.firsts], [second + each for each in self.seconds]

    def copy(self, start: int = 0, end: int | None = None) -> Chunk:
        rows = slice(start, end)
        return Chunk(self.first_base, self.firsts[rows], self.second_base, self.seconds[rows])


class SortedPairs:
    """A sorted set of pairs of 64-bit integers, in chunks of arrays.

    A change touches one or two chunks. A snapshot shares the chunks, and each is copied before its
    next change. The set must not change while `after` is iterated.
    """

    __slots__ = ("_bytes", "_chunk_max", "_lasts", "_size", "_snapshots", "chunks")

    def __init__(self, chunk_max: int = CHUNK_MAX) -> None:
        self._chunk_max = chunk_max
        #: None is empty, so this is also the quickest test for an empty set.
        self.chunks: list[Chunk] = []
        #: The first number of each chunk's last pair.
        self._lasts: list[int] = []
        self._size = self._bytes = self._snapshots = 0

    def __len__(self) -> int:
        return self._size

    @property
    def nbytes(self) -> int:
        """With an eighth for the spare room of arrays that grow."""
        return self._bytes * 9 // 8 + len(self.chunks) * _CHUNK_BYTES

    # --- reading -----------------------------------------------------------------------------

    def _find(self, first: int, second: int) -> tuple[int, int, bool]:
        """The chunk and row where a pair belongs, and whether any pair has its first number."""
        lasts = self._lasts
        index = bisect_left(lasts, first)
        if index == len(lasts):
            return index - 1, len(self.chunks[-1].firsts) if lasts else 0, False
        chunk = self.chunks[index]
        distance = first - chunk.first_base
        row = bisect_left(chunk.firsts, distance)
        if chunk.firsts[row] != distance:
            return index, row, False
        if chunk.second_base + chunk.seconds[row] >= second:
            return index, row, True
        if lasts[index] == first:
            end = min(bisect_right(lasts, first, index), len(lasts) - 1)
            index = bisect_left(self.chunks, (first, second), index, end, key=_last_pair)
            chunk = self.chunks[index]
            distance = first - chunk.first_base
            row = bisect_left(chunk.firsts, distance)
        end = bisect_right(chunk.firsts, distance, row)
        return index, bisect_left(chunk.seconds, second - chunk.second_base, row, end), True

    def __contains__(self, pair: Pair) -> bool:
        return next(self.after((pair[0], pair[1] - 1)), None) == pair

    def first(self) -> Pair:
        """Raises IndexError if the set is empty, as `last` does."""
        return self.chunks[0].pair(0)

    def last(self) -> Pair:
        return self.chunks[-1].pair(-1)

    def after(self, pair: Pair) -> Iterator[Pair]:
        start, row, _ = self._find(pair[0], pair[1] + 1)
        for index in range(max(start, 0), len(self.chunks)):
            chunk = self.chunks[index]
            yield from map(chunk.pair, range(row, len(chunk.firsts)))
            row = 0

    def seconds_of(self, first: int) -> Iterator[int]:
        if not self._find(first, BELOW_ALL)[2]:
            return
        for found, second in self.after((first, BELOW_ALL)):
            if found != first:
                return
            yield second

    def count_until(self, first: int, at_most: int) -> int:
        """How many pairs begin with this number or a lower one."""
        count = 0
        for chunk in self.chunks:
            rows = bisect_right(chunk.firsts, first - chunk.first_base)
            count += rows
            if count >= at_most or rows < len(chunk.firsts):
                break
        return min(count, at_most)

    # --- changing ----------------------------------------------------------------------------

    def add(self, first: int, second: int) -> bool:
        """Add a pair that is not in the set; returns whether another has its first number."""
        index, row, is_known = self._find(first, second)
        self._insert(index, row, first, second)
        return is_known

    def add_distinct(self, pairs: Iterable[Pair]) -> list[Pair]:
        """Add each pair whose first number is not in the set yet, and return the others.

        The usual case, inside a chunk with room, is inlined: calls would double its time.
        """
        chunks, lasts, others = self.chunks, self._lasts, []
        for first, second in pairs:
            index = bisect_left(lasts, first)
            if index == len(lasts):
                self.add(first, second)
                continue
            chunk = chunks[index]
            firsts, distance = chunk.firsts, first - chunk.first_base
            row = bisect_left(firsts, distance)
            if firsts[row] == distance:
                others.append((first, second))
            elif row and chunk.snapshots == self._snapshots and len(firsts) < self._chunk_max:
                try:
                    chunk.seconds.insert(row, second - chunk.second_base)
                except OverflowError:
                    self._repack(index, row, [first], [second])
                else:
                    firsts.insert(row, distance)
                    self._size += 1
                    self._bytes += firsts.itemsize + chunk.seconds.itemsize
            else:
                self._insert(index, row, first, second)
        return others

    def extend(self, firsts: Sequence[int], seconds: Sequence[int]) -> None:
        """Add sorted pairs that are not in the set. It is quick if they follow all others."""
        chunks, most = self.chunks, self._chunk_max
        if firsts and chunks and (firsts[0], seconds[0]) < self.last():
            for first, second in self.add_distinct(zip(firsts, seconds, strict=True)):
                self.add(first, second)
            return
        room = max(most - len(chunks[-1]), 0) if chunks else 0
        if room and firsts:
            self._fill_last(firsts[:room], seconds[:room])
        for at in range(room, len(firsts), most):
            self._splice(len(chunks), 0, Chunk.of(firsts[at : at + most], seconds[at : at + most]))

    def remove(self, first: int, second: int) -> None:
        """Raises KeyError for a pair that is not in the set."""
        index, row, is_known = self._find(first, second)
        chunk = self.chunks[index] if is_known else None
        if chunk is None or row == len(chunk.firsts) or chunk.pair(row) != (first, second):
            raise KeyError((first, second))
        self._delete(index, row, 1)

    def remove_all(self, pairs: Iterable[Pair]) -> None:
        """Remove pairs that are in the set. The usual case is inlined, as in `add_distinct`."""
        chunks, lasts, small = self.chunks, self._lasts, self._chunk_max // 4
        for first, second in pairs:
            index = bisect_left(lasts, first)
            chunk = chunks[index]
            firsts, seconds = chunk.firsts, chunk.seconds
            row = bisect_left(firsts, first - chunk.first_base)
            if chunk.second_base + seconds[row] != second:
                self.remove(first, second)
            elif chunk.snapshots == self._snapshots and row < len(firsts) - 1 > small:
                del firsts[row], seconds[row]
                self._size -= 1
                self._bytes -= firsts.itemsize + seconds.itemsize
            else:
                self._delete(index, row, 1)

    def pop(self, count: int) -> list[int]:
        """Remove the lowest pairs, and return their second numbers. Raises IndexError."""
        taken: list[int] = []
        while left := count - len(taken):
            base, some = self.chunks[0].second_base, self.chunks[0].seconds[:left]
            taken += [base + each for each in some]
            self._delete(0, 0, len(some))
        return taken

    def _writable(self, index: int) -> Chunk:
        chunk = self.chunks[index]
        if chunk.snapshots != self._snapshots:
            chunk = self.chunks[index] = chunk.copy()
            chunk.snapshots = self._snapshots
        return chunk

    def _splice(self, index: int, count: int, *new: Chunk) -> None:
        """Replace `count` chunks."""
        for chunk in self.chunks[index : index + count]:
            self._size -= len(chunk.firsts)
            self._bytes -= chunk.nbytes
        for chunk in new:
            chunk.snapshots = self._snapshots
            self._size += len(chunk.firsts)
            self._bytes += chunk.nbytes
        self.chunks[index : index + count] = new
        self._lasts[index : index + count] = [each.first_base + each.firsts[-1] for each in new]

    def _repack(self, index: int, row: int, firsts: Sequence[int], seconds: Sequence[int]) -> None:
        """Insert pairs into a chunk, and choose its bases and widths again."""
        columns = self.chunks[index].columns()
        columns[0][row:row], columns[1][row:row] = firsts, seconds
        self._splice(index, 1, Chunk.of(*columns))

    def _fill_last(self, firsts: Sequence[int], seconds: Sequence[int]) -> None:
        chunk = self._writable(-1)
        size = len(chunk.firsts)
        try:
            chunk.firsts.fromlist([each - chunk.first_base for each in firsts])
            chunk.seconds.fromlist([each - chunk.second_base for each in seconds])
        except OverflowError:
            del chunk.firsts[size:]
            self._repack(len(self.chunks) - 1, size, firsts, seconds)
        else:
            self._size += len(firsts)
            self._bytes += len(firsts) * (chunk.firsts.itemsize + chunk.seconds.itemsize)
            self._lasts[-1] = firsts[-1]

    def _insert(self, index: int, row: int, first: int, second: int) -> None:
        if index < 0 or row == self._chunk_max == len(self.chunks[index]):
            self._splice(index + 1, 0, Chunk(first, array("b", [0]), second, array("b", [0])))
            return
        chunk = self._writable(index)
        firsts, seconds = chunk.firsts, chunk.seconds
        size = len(firsts)
        try:
            firsts.insert(row, first - chunk.first_base)
            seconds.insert(row, second - chunk.second_base)
        except OverflowError:
            if len(firsts) > size:
                del firsts[row]
            self._repack(index, row, [first], [second])
        else:
            self._size += 1
            self._bytes += firsts.itemsize + seconds.itemsize
            if row == size:
                self._lasts[index] = first
        if size >= self._chunk_max:
            self._split(index)

    def _split(self, index: int) -> None:
        whole = self.chunks[index]
        halves = [whole.copy(0, len(whole) // 2), whole.copy(len(whole) // 2)]
        # Narrowing takes time, so it is tried only where it can save most.
        if whole.firsts.typecode == "q":
            halves = [Chunk.of(*half.columns()) for half in halves]
        self._splice(index, 1, *halves)

    def _delete(self, index: int, row: int, count: int) -> None:
        left = len(self.chunks[index].firsts) - count
        if not left:
            self._splice(index, 1)
            return
        chunk = self._writable(index)
        del chunk.firsts[row : row + count], chunk.seconds[row : row + count]
        self._size -= count
        self._bytes -= count * (chunk.firsts.itemsize + chunk.seconds.itemsize)
        if row == left:
            self._lasts[index] = chunk.first_base + chunk.firsts[-1]
        if index and 4 * left <= self._chunk_max:
            before = len(self.chunks[index - 1].firsts)
            if 2 * before <= self._chunk_max:
                self._splice(index, 1)
                self._repack(index - 1, before, *chunk.columns())

    # --- snapshots: taken at the call, and read later by any thread ---------------------------

    def _snapshot(self) -> Iterator[Chunk]:
        self._snapshots += 1
        return handed_over(self.chunks)

    def columns(self) -> Iterator[tuple[list[int], list[int]]]:
        """The first and the second numbers of each chunk."""
        return map(Chunk.columns, self._snapshot())

    def dump(self) -> Iterator[bytes]:
        return map(Chunk.encode, self._snapshot())

    def load(self, frames: Iterable[bytes]) -> None:
        """Fill an empty set with what `dump` gave."""
        for frame in frames:
            self._splice(len(self.chunks), 0, Chunk.decode(frame))


def _last_pair(chunk: Chunk) -> Pair:
    return chunk.pair(-1)
