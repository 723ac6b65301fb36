"""The objects that make up the tier of one partition, found in a listing of its folder.

Each name has the id of its parent, and the metadata has that of the last object. What is not on
this chain is an orphan: an upload that was never committed. A *replacement* is on no chain of
parents. It takes the place of whatever has its offsets.
"""

from __future__ import annotations

from array import array
from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator
from itertools import islice
from operator import attrgetter

from logd_wire.batch import INT64_MAX
from logd_wire.time_range import TimeRange

from logd.storage.tier_objects import TierObject, object_named


class _Part(TierObject):
    """What a replacement leaves of an object, with its share of the size."""

    of: TierObject

    @property
    def whole(self) -> TierObject:
        return self.of


def _part(whole: TierObject, base_offset: int, end_offset: int) -> _Part:
    share = whole.size * (end_offset - base_offset) // (whole.end_offset - whole.base_offset)
    size = whole.size and max(share, 1)
    part = _Part._make(whole._replace(base_offset=base_offset, end_offset=end_offset, size=size))
    part.of = whole
    return part


class _Rows:
    """Objects in the order of their ends, in 72 bytes each."""

    def __init__(self) -> None:
        self._columns = tuple(array("q") for _ in TierObject._fields)
        _, self._ends, self._lowest, self._highest, _, self._ids, *rest = self._columns
        _, self._sizes, self._revisions = rest

    def __len__(self) -> int:
        return len(self._ends)

    def __iter__(self) -> Iterator[TierObject]:
        return map(self._row, range(len(self)))

    def since(self, offset: int) -> Iterator[TierObject]:
        """Those that end above `offset`. No change may come in between."""
        return map(self._row, range(bisect_right(self._ends, offset), len(self._ends)))

    def _row(self, at: int) -> TierObject:
        return TierObject._make(column[at] for column in self._columns)

    def _insert(self, at: int, added: TierObject) -> None:
        for column, value in zip(self._columns, added, strict=True):
            column.insert(at, value)

    def _place_of(self, object_id: int, end_offset: int) -> int | None:
        places = range(bisect_left(self._ends, end_offset), bisect_right(self._ends, end_offset))
        return next((at for at in places if self._ids[at] == object_id), None)

    def find(self, object_id: int, end_offset: int) -> TierObject | None:
        at = self._place_of(object_id, end_offset)
        return None if at is None else self._row(at)


class Listing(_Rows):
    """All objects that one or more listings of a folder have shown."""

    def __init__(self) -> None:
        super().__init__()
        #: By id. They are not among the rows.
        self.replacements: dict[int, TierObject] = {}
        #: By `content_id`, those that have a later revision. They are not among the rows either.
        self.outdated: dict[int, TierObject] = {}

    def add(self, page: Iterable[tuple[str, int]], end_offset: int = INT64_MAX) -> None:
        """Take the keys and sizes of objects up to an end, except those that no node has made."""
        for key, size in page:
            named = object_named(key.rpartition("/")[2], size)
            if named is None or named.end_offset > end_offset:
                continue
            if named.is_replacement:
                known = self.replacements.get(named.object_id, named)
                self.replacements[named.object_id] = self._later(known, named)
            elif (at := self._place_of(named.object_id, named.end_offset)) is None:
                self._insert(bisect_right(self._ends, named.end_offset), named)
            else:
                latest = self._later(self._row(at), named)
                for column, value in zip(self._columns, latest, strict=True):
                    column[at] = value

    def _later(self, known: TierObject, added: TierObject) -> TierObject:
        earlier, later = (added, known) if added.revision < known.revision else (known, added)
        if earlier.revision < later.revision:
            self.outdated[earlier.content_id] = earlier
        return later

    def latest(self, named: TierObject) -> TierObject | None:
        """The highest revision of an object."""
        return self.replacements.get(named.object_id) or self.find(
            named.object_id, named.end_offset
        )

    def last_until(self, end_offset: int) -> TierObject | None:
        """The object with the highest end up to this one."""
        at = bisect_right(self._ends, end_offset)
        return self._row(at - 1) if at else None


class Chain(_Rows):
    """Objects without a gap, oldest first. One of size 0 stands for a loss.

    `is_exact` says that every link was found, so that any other object is an orphan.
    """

    def __init__(self, end_offset: int) -> None:
        super().__init__()
        self.end_offset = end_offset
        self.is_exact = True
        #: By end.
        self._parts: dict[int, _Part] = {}

    def _row(self, at: int) -> TierObject:
        return self._parts.get(self._ends[at]) or super()._row(at)

    def replace(self, new: TierObject) -> None:
        """Let an object have its offsets, of which the chain has at least the last."""
        first = bisect_right(self._ends, new.base_offset)
        last = bisect_left(self._ends, new.end_offset)
        head, tail, rows = self._row(first), self._row(last), [new]
        if head.base_offset < new.base_offset:
            rows.insert(0, _part(head.whole, head.base_offset, new.base_offset))
        if new.end_offset < tail.end_offset:
            rows.append(_part(tail.whole, new.end_offset, tail.end_offset))
        for end_offset in self._ends[first : last + 1]:
            self._parts.pop(end_offset, None)
        for column in self._columns:
            del column[first : last + 1]
        for at, row in enumerate(rows, first):
            self._insert(at, row)
            if isinstance(row, _Part):
                self._parts[row.end_offset] = row

    def append(self, added: TierObject) -> None:
        self._insert(len(self), added)
        self.end_offset = added.end_offset

    def trim(self, start: int) -> None:
        """Forget the objects that end at or below `start`, which may lie beyond the end."""
        count = bisect_right(self._ends, start)
        for column in self._columns:
            del column[:count]
        self.end_offset = max(self.end_offset, start)

    def at(self, offset: int) -> TierObject:
        """The object that has `offset`, which lies below the end."""
        return self._row(bisect_right(self._ends, offset))

    def size_from(self, offset: int) -> int:
        return sum(self._sizes[bisect_right(self._ends, offset) :])

    def first_within(self, offset: int, times: TimeRange) -> TierObject | None:
        """The first object from `offset` on that may have a record of these times."""
        first = bisect_right(self._ends, offset)
        since_ms, until_ms = times
        extremes = islice(zip(self._lowest, self._highest, strict=True), first, None)
        for at, (lowest_ms, highest_ms) in enumerate(extremes, first):
            # A lowest time of 0 also stands for negative ones.
            if highest_ms >= since_ms and (lowest_ms < until_ms or not lowest_ms):
                return self._row(at)
        return None

    def max_time(self, offset: int, *, with_revised: bool = True) -> int:
        """The largest timestamp of the objects from `offset` on that are there; -1: none."""
        first = bisect_right(self._ends, offset)
        rows = zip(self._highest[first:], self._sizes[first:], self._revisions[first:], strict=True)
        times = (ms for ms, size, revision in rows if size and (with_revised or not revision))
        return max(times, default=-1)

    def revised_since(self, offset: int, time_ms: int) -> list[TierObject]:
        """The revised objects from `offset` on whose names have a later time, the last first."""
        places = reversed(range(bisect_right(self._ends, offset), len(self)))
        return [
            self._row(at) for at in places if self._revisions[at] and self._highest[at] > time_ms
        ]

    def append_time_at(self, offset: int) -> int:
        """About when the record at `offset` was appended, from the names alone."""
        at = bisect_right(self._ends, offset)
        found = self._row(at)
        earlier_ms = found.append_ms - (found.highest_ms - found.lowest_ms)
        if at:
            earlier_ms = max(earlier_ms, min(self._row(at - 1).append_ms, found.append_ms))
        elif not found.lowest_ms:
            earlier_ms = found.append_ms
        share = (offset - found.base_offset) / (found.end_offset - found.base_offset)
        return max(earlier_ms + round((found.append_ms - earlier_ms) * share), 0)

    def losses(self) -> list[TierObject]:
        return [self._row(at) for at, size in enumerate(self._sizes) if not size]


def chain_of(objects: Listing, offsets: range, last_id: int, now_ms: int) -> Chain:
    """What readers use: the linked objects, and over them the replacements, the latest on top."""
    chain = linked(objects, offsets, last_id, now_ms)
    for each in sorted(objects.replacements.values(), key=attrgetter("append_ms", "object_id")):
        if each.size and each.end_offset - 1 in offsets:
            chain.replace(each)
    return chain


def linked(objects: Listing, offsets: range, last_id: int, now_ms: int) -> Chain:
    """Follow the parents back from the last object until `offsets` are covered.

    Behind a missing link the chain resumes at the highest end. Any leader's upload holds committed
    records only, so an orphan may stand in for a lost object.
    """
    chain, end, wanted_id, append_ms = Chain(offsets.stop), offsets.stop, last_id, now_ms
    while end > offsets.start:
        link = objects.find(wanted_id, end)
        if link is None:
            chain.is_exact, link = False, objects.last_until(end)
        if link is None or link.end_offset < end:
            base = max(link.end_offset if link else 0, offsets.start)
            # A loss expires with the object behind it, and may have records of any time.
            link = TierObject(base, end, 0, INT64_MAX, append_ms, wanted_id, 0, 0)
        chain._insert(len(chain), link)
        end, wanted_id, append_ms = link.base_offset, link.parent_id, link.append_ms
    for column in chain._columns:
        column.reverse()
    return chain
