"""The jobs that wait, and which of them are next: lowest rank first, then lowest offset.

A job may be put at the front or the back of its rank instead. It then has a *position*, on a scale
on which every other job stands at its offset times `_SPACING`.

A job whose key is busy is parked in a list of that key, so that the next search skips it. Parking
is not logged and changes no order: each job of the key that ends puts one parked job back.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from heapq import merge
from itertools import chain, islice
from typing import Final

from logd.queues.offset_map import OffsetMap
from logd.queues.offsets import OffsetSet
from logd.queues.timers import Timers

PARKED_MAX: Final = 100_000
#: Precedes the rank and offset of every job. Ranks may be negative.
START: Final = (-(2**63), -1)
#: So many positions lie between two offsets.
_SPACING: Final = 2**16
#: A cursor holds an offset, or a position plus this, which is above every offset.
_POSITIONED: Final = 2**62
_NO_JOBS: Final = OffsetSet()


class Waiting:
    """The waiting jobs, in one set of offsets for each rank.

    `ranks`, `keys` and `sizes` cover every job that is not gone.
    """

    def __init__(self, parked_max: int = PARKED_MAX) -> None:
        self._parked_max = parked_max
        self.ranks, self.keys, self.sizes = OffsetMap(), OffsetMap(), OffsetMap()
        #: Of the jobs that are not parked.
        self.size_bytes = 0
        self.by_rank: dict[int, OffsetSet] = {}
        #: By rank, the jobs that have a position, sorted by it. They are not in `by_rank`.
        self._lines: dict[int, Timers] = {}
        self.positions: dict[int, int] = {}
        #: The ranks that have a set or a line.
        self._order: list[int] = []
        self._in_sets = 0
        #: The key of each job that occupies it: from its first lease until it ends.
        self.started: dict[int, int] = {}
        self._busy: dict[int, int] = {}
        #: The rank of each parked job.
        self.parked: dict[int, int] = {}
        #: By key: rank and offset of its parked jobs, sorted.
        self._behind: dict[int, list[tuple[int, int]]] = {}

    def __len__(self) -> int:
        return self._in_sets + len(self.positions) + len(self.parked)

    def __contains__(self, offset: int) -> bool:
        is_in_set = offset in self.by_rank.get(self.ranks.get(offset), ())
        return is_in_set or offset in self.parked or offset in self.positions

    def _by_rank(self, offsets: Sequence[int]) -> Iterable[tuple[int, Sequence[int]]]:
        if not self.ranks.offsets:
            return [(0, offsets)] if offsets else []
        groups: dict[int, list[int]] = {}
        for offset in offsets:
            groups.setdefault(self.ranks.get(offset), []).append(offset)
        return groups.items()

    def add_rank(self, rank: int, ranked: OffsetSet) -> None:
        self._open(rank)
        self.by_rank[rank] = ranked
        self._in_sets += len(ranked)
        if self.sizes.offsets:
            self.size_bytes += self._size_of(ranked)

    def _open(self, rank: int) -> None:
        if rank not in self.by_rank and rank not in self._lines:
            insort(self._order, rank)

    def _close(self, rank: int) -> None:
        if rank not in self.by_rank and rank not in self._lines:
            del self._order[bisect_left(self._order, rank)]

    def _size_of(self, offsets: Iterable[int]) -> int:
        return sum(map(self.sizes.get, offsets))

    def add(self, offsets: Sequence[int]) -> None:
        for rank, some in self._by_rank(offsets):
            if rank not in self.by_rank:
                self._open(rank)
                self.by_rank[rank] = OffsetSet()
            self.by_rank[rank].update(some)
        self._in_sets += len(offsets)
        if self.sizes.offsets:
            self.size_bytes += self._size_of(offsets)

    def add_at(self, offset: int, position: int) -> None:
        rank = self.ranks.get(offset)
        self._open(rank)
        self._lines.setdefault(rank, Timers()).add(position, offset)
        self.positions[offset] = position
        self.size_bytes += self.sizes.get(offset)

    def add_to_front(self, offset: int) -> None:
        line = self._lines.get(self.ranks.get(offset))
        self.add_at(offset, min(line.next_due_ms or 0, 0) - 1 if line else -1)

    def add_to_back(self, offset: int, newest: int) -> None:
        """`newest` is the highest offset of any job, so later arrivals come behind this job."""
        line = self._lines.get(self.ranks.get(offset))
        self.add_at(offset, max(line.last_due_ms if line else 0, newest * _SPACING) + 1)

    def _remove_positioned(self, offset: int) -> None:
        rank = self.ranks.get(offset)
        self._lines[rank].remove(self.positions.pop(offset), offset)
        self.size_bytes -= self.sizes.get(offset)
        if not self._lines[rank]:
            del self._lines[rank]
            self._close(rank)

    def remove(self, offsets: Sequence[int]) -> None:
        """Raises KeyError for a job that does not wait."""
        if self.positions:
            positioned = [offset for offset in offsets if offset in self.positions]
            offsets = [offset for offset in offsets if offset not in self.positions]
            for offset in positioned:
                self._remove_positioned(offset)
        if self.parked:
            for offset in offsets:
                if offset in self.parked:
                    self._unpark(self.keys.get(offset), offset)
        for rank, some in self._by_rank(offsets):
            ranked = self.by_rank[rank]
            ranked.remove(some)
            if not ranked:
                del self.by_rank[rank]
                self._close(rank)
        self._in_sets -= len(offsets)
        if self.sizes.offsets:
            self.size_bytes -= self._size_of(offsets)

    def _unparked(self) -> Iterator[int]:
        if not self._lines:
            return chain.from_iterable(map(self.by_rank.__getitem__, self._order))
        return (offset for rank in self._order for _, offset in self._of_rank(rank, START[0]))

    def _of_rank(self, rank: int, behind: int) -> Iterator[tuple[int, int]]:
        """Position and offset of the jobs of a rank that stand behind a position, in order."""
        ranked = self.by_rank.get(rank, _NO_JOBS).starting_at(max(behind // _SPACING + 1, 0))
        in_set = ((offset * _SPACING, offset) for offset in ranked)
        line = self._lines.get(rank)
        return iter(merge(in_set, line.after((behind + 1, -1)))) if line else in_set

    def first(self, count: int) -> list[int]:
        """The first jobs that are not parked."""
        return list(islice(self._unparked(), count))

    def after(self, cursor: tuple[int, int]) -> Iterator[tuple[int, int]]:
        """Rank and offset of all jobs behind a cursor, in order."""
        first, place = cursor
        start = first, place - _POSITIONED if place > _POSITIONED // 2 else place * _SPACING
        unparked = (
            (rank, *each)
            for rank in self._order[bisect_left(self._order, first) :]
            for each in self._of_rank(rank, start[1] if rank == first else START[0])
        )
        parked = ((rank, at * _SPACING, at) for each in self._behind.values() for rank, at in each)
        found = merge(unparked, sorted(each for each in parked if each[:2] > start))
        return ((rank, offset) for rank, _, offset in found)

    def cursor_of(self, rank: int, offset: int) -> tuple[int, int]:
        position = self.positions.get(offset)
        return rank, offset if position is None else position + _POSITIONED

    def count_by_priority(self, priorities: Iterable[int]) -> list[int]:
        """Negative ranks, which AMQP's priorities have, count as 0."""
        others = Counter(max(rank, 0) for rank in self.parked.values())
        ahead = self._order[: bisect_left(self._order, 0)]
        others[0] += sum(map(self._count, ahead))
        return [self._count(each) + others[each] for each in priorities]

    def _count(self, rank: int) -> int:
        return len(self.by_rank.get(rank, ())) + len(self._lines.get(rank, ()))

    def oldest(self) -> int | None:
        heads = (next(iter(ranked)) for ranked in self.by_rank.values())
        # Of the jobs with a position, the next of each rank stands for all.
        firsts = (line.first()[1] for line in self._lines.values())
        return min(chain(heads, firsts, self.parked), default=None)

    # --- keys --------------------------------------------------------------------------------

    def startable(self, count: int, per_key: int) -> list[int]:
        """The first jobs that may start together."""
        if per_key < 0 or not self.keys:
            return self.first(count)
        chosen: list[int] = []
        blocked: list[int] = []
        added: Counter[int] = Counter()
        for offset in self._unparked():
            key = self.keys.get(offset)
            if not key or offset in self.started:
                chosen.append(offset)
            elif self._busy.get(key, 0) + added[key] < per_key:
                chosen.append(offset)
                added[key] += 1
            elif len(self.parked) + len(blocked) < self._parked_max:
                blocked.append(offset)
            else:
                # The jobs that the others wait for may be further back.
                chosen = chosen or [each for each in self.started if each in self][:count]
                break
            if len(chosen) == count:
                break
        self._park(blocked)
        return chosen

    def start(self, offsets: Iterable[int]) -> None:
        for offset in offsets if self.keys.offsets else ():
            if offset not in self.started and (key := self.keys.get(offset)):
                self.started[offset] = key
                self._busy[key] = self._busy.get(key, 0) + 1

    def end(self, offsets: Iterable[int]) -> None:
        """These jobs do not wait, and will not again."""
        for offset in offsets if self.keys.offsets else ():
            key = self.keys.get(offset)
            if self.started.pop(offset, 0):
                self._busy[key] -= 1
                if not self._busy[key]:
                    del self._busy[key]
            if behind := self._behind.get(key):
                self._unpark(key, behind[0][1])

    def _park(self, offsets: Sequence[int]) -> None:
        self.remove(offsets)
        for offset in offsets:
            rank = self.parked[offset] = self.ranks.get(offset)
            insort(self._behind.setdefault(self.keys.get(offset), []), (rank, offset))

    def _unpark(self, key: int, offset: int) -> None:
        behind = self._behind[key]
        del behind[bisect_left(behind, (self.parked.pop(offset), offset))]
        if not behind:
            del self._behind[key]
        self.add([offset])

    def unpark_all(self) -> None:
        parked, self.parked, self._behind = self.parked, {}, {}
        self.add(sorted(parked))
