"""A value of a few integers for each of some jobs, without a Python object for each."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, MutableMapping, Sequence
from itertools import chain, islice
from operator import itemgetter
from typing import Any, Final, TypeVar

from logd.queues.containers.offset_map import OffsetMap
from logd.queues.containers.sorted_pairs import BELOW_ALL, Pair, SortedPairs

V = TypeVar("V")

#: So many values stay Python objects, which are quicker to change.
RECENT_MAX: Final = 1_024
#: Roughly the memory of one of them.
RECENT_BYTES: Final = 200


class Column(OffsetMap):
    """A map from integers to integers, in which 0 is a value like any other."""

    __slots__ = ()

    def extend(self, offsets: Sequence[int], values: Sequence[int]) -> None:
        """Add ascending keys that are not in the map."""
        SortedPairs.extend(self, offsets, values)

    def has(self, key: int) -> bool:
        return self._find(key, BELOW_ALL)[2]

    def starting_at(self, key: int) -> Iterator[Pair]:
        return self.after((key, BELOW_ALL))

    def before(self, key: int) -> Iterator[Pair]:
        """The entries with lower keys, highest first."""
        start, row, _ = self._find(key, BELOW_ALL)
        for index in range(start, -1, -1):
            chunk = self.chunks[index]
            yield from map(chunk.pair, reversed(range(row if index == start else len(chunk))))


def joined(columns: Sequence[Column]) -> Iterator[tuple[int, ...]]:
    """A snapshot of columns that have the same keys: each key, followed by its values."""
    chunks = [map(itemgetter(0), each.columns()) for each in columns[:1]]
    chunks += [map(itemgetter(1), each.columns()) for each in columns]
    return zip(*map(chain.from_iterable, chunks), strict=True)


class OffsetRows(MutableMapping[int, V]):
    """A map from offsets to values that `row_of` turns into `width` integers, and `make` back.

    The latest values are in a dict, and the others in one column for each integer.
    No value is None.
    """

    __slots__ = ("_columns", "_make", "_recent", "_row_of", "width")

    def __init__(
        self, width: int, make: Callable[..., V], row_of: Callable[[V], Sequence[int]]
    ) -> None:
        self.width, self._make, self._row_of = width, make, row_of
        self._recent: dict[int, V] = {}
        #: Empty while no value is packed.
        self._columns: Sequence[Column] = ()

    def __len__(self) -> int:
        return len(self._recent) + (len(self._columns[0]) if self._columns else 0)

    @property
    def nbytes(self) -> int:
        return len(self._recent) * RECENT_BYTES + sum(each.nbytes for each in self._columns)

    def __iter__(self) -> Iterator[int]:
        return chain(map(itemgetter(0), joined(self._columns[:1])), list(self._recent))

    def __contains__(self, offset: Any) -> bool:
        return offset in self._recent or bool(self._columns and self._columns[0].has(offset))

    def has_any(self, offsets: Iterable[int]) -> bool:
        return bool(self) and any(map(self.__contains__, offsets))

    def get(self, offset: int, default: Any = None) -> Any:
        if self._columns and self._columns[0].has(offset):
            return self._make(*[each.get(offset) for each in self._columns])
        return self._recent.get(offset, default)

    def __getitem__(self, offset: int) -> V:
        value: V | None = self.get(offset)
        if value is None:
            raise KeyError(offset)
        return value

    def __setitem__(self, offset: int, value: V) -> None:
        if self._columns and self._columns[0].has(offset):
            self.discard([offset])
        self._recent[offset] = value
        if len(self._recent) > RECENT_MAX:
            self._pack(RECENT_MAX // 2)

    def __delitem__(self, offset: int) -> None:
        if offset not in self:
            raise KeyError(offset)
        self.discard([offset])

    def discard(self, offsets: Sequence[int]) -> None:
        if not (self._recent or self._columns):
            return
        for offset in offsets if self._recent else ():
            self._recent.pop(offset, None)
        for column in self._columns:
            column.discard(offsets)
            if not column.chunks:
                self._columns = ()

    def _pack(self, count: int) -> None:
        """Move the oldest values from the dict to the columns."""
        oldest = list(islice(self._recent, count))
        self.add_rows([(at, *self._row_of(self._recent.pop(at))) for at in oldest])

    def add_rows(self, rows: Iterable[tuple[int, ...]]) -> None:
        """Each is an offset that is not in the map, followed by the integers of its value."""
        rest = iter(rows)
        while some := sorted(islice(rest, RECENT_MAX)):
            self._columns = self._columns or [Column() for _ in range(self.width)]
            offsets, *values = zip(*some, strict=True)
            for column, numbers in zip(self._columns, values, strict=True):
                column.extend(offsets, numbers)

    # --- snapshots: taken at the call, and read later by any thread ---------------------------

    def rows(self) -> Iterator[tuple[int, ...]]:
        """As `add_rows` takes them."""
        self._pack(len(self._recent))
        return joined(self._columns)

    def dump(self) -> list[Iterator[bytes]]:
        """The frames of each column; no column if the map is empty."""
        self._pack(len(self._recent))
        return [column.dump() for column in self._columns]

    def load(self, columns: Sequence[Iterable[bytes]]) -> None:
        """Fill an empty map with what `dump` gave."""
        loaded = [Column() for _ in columns]
        for column, frames in zip(loaded, columns, strict=True):
            column.load(frames)
        self._columns = loaded if any(loaded) else ()


def offset_numbers() -> OffsetRows[int]:
    """An empty map from offsets to integers."""
    return OffsetRows(1, int, _row_of_number)


def _row_of_number(number: int) -> tuple[int]:
    return (number,)
