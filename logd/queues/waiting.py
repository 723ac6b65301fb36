"""The jobs that wait, and which of them are next: lowest rank first, then lowest offset.

A job may be put at the front or the back of its rank instead. It then has a *position*, on a scale
on which every other job stands at its offset times `SPACING`.

Once a job has a key, `key_lines` indexes the waiting jobs by key as well.
"""

from __future__ import annotations

from bisect import bisect_left, insort
from collections import Counter
from collections.abc import Iterable, Iterator, Sequence
from heapq import merge
from itertools import chain, compress, islice, repeat
from operator import add
from typing import Final

from logd.queues.containers.offset_map import OffsetMap
from logd.queues.containers.offset_rows import offset_numbers
from logd.queues.containers.offsets import OffsetSet
from logd.queues.containers.sorted_pairs import SortedPairs
from logd.queues.containers.wide_set import RemoveWide
from logd.queues.key_lines import KeyLines, place_of, rank_and_offset
from logd.queues.key_rate import KeyStarts

#: Precedes the rank and offset of every job. Ranks may be negative.
START: Final = (-(2**63), -1)
#: So many positions lie between two offsets.
SPACING: Final = 2**16
#: A cursor holds an offset, or a position plus this, which is above every offset.
_POSITIONED: Final = 2**62
_NO_JOBS: Final = OffsetSet()
#: An item of a dict, with its two integers.
_ITEM_BYTES: Final = 110


class Waiting:
    """The waiting jobs, in one set of offsets for each rank.

    `ranks`, `keys` and `sizes` cover every job that is not gone.
    """

    def __init__(self, remove_wide: RemoveWide) -> None:
        self._remove_wide = remove_wide
        self.ranks, self.keys, self.sizes = OffsetMap(), OffsetMap(), OffsetMap()
        self.size_bytes = 0
        self.by_rank: dict[int, OffsetSet] = {}
        #: By rank, the jobs that have a position, sorted by it. They are not in `by_rank`.
        self.positioned: dict[int, SortedPairs] = {}
        self.positions = offset_numbers()
        #: The ranks that have jobs.
        self._order: list[int] = []
        self._in_sets = 0
        #: The key of each job that occupies it: from its first lease until it ends.
        self.started: dict[int, int] = {}
        self._busy: dict[int, int] | None = None
        #: None in a queue without keys.
        self.by_key: KeyLines | None = None
        self.key_starts = KeyStarts()

    def __len__(self) -> int:
        return self._in_sets + (len(self.positions) if self.positioned else 0)

    def __contains__(self, offset: int) -> bool:
        is_in_set = offset in self.by_rank.get(self.ranks.get(offset), ())
        return is_in_set or offset in self.positions

    @property
    def nbytes(self) -> int:
        """The memory for keys and positions, without `ranks`, `keys`, `sizes` and bitmaps."""
        items = len(self.started) + len(self._busy or ())
        index = self.by_key.entries.nbytes if self.by_key else 0
        # `positioned` holds the same pairs again.
        return items * _ITEM_BYTES + 2 * self.positions.nbytes + index + self.key_starts.nbytes

    def _by_rank(self, offsets: Sequence[int]) -> Iterable[tuple[int, Sequence[int]]]:
        if not self.ranks.chunks:
            return [(0, offsets)] if offsets else []
        groups: dict[int, list[int]] = {}
        for offset in offsets:
            groups.setdefault(self.ranks.get(offset), []).append(offset)
        return groups.items()

    def add_rank(self, rank: int, ranked: OffsetSet) -> None:
        self._open(rank)
        self.by_rank[rank] = ranked
        self._in_sets += len(ranked)
        if self.sizes.chunks:
            self.size_bytes += self._size_of(ranked)

    def add_positioned(self, rank: int, placed: SortedPairs) -> None:
        """Begin a rank's jobs with positions. `positions` has them already."""
        self._open(rank)
        self.positioned[rank] = placed
        if self.sizes.chunks:
            self.size_bytes += self._size_of(offset for _, offset in placed.after(START))

    def _open(self, rank: int) -> None:
        if rank not in self.by_rank and rank not in self.positioned:
            insort(self._order, rank)

    def _close(self, rank: int) -> None:
        if rank not in self.by_rank and rank not in self.positioned:
            del self._order[bisect_left(self._order, rank)]

    def _size_of(self, offsets: Iterable[int]) -> int:
        return sum(map(self.sizes.get, offsets))

    def add(self, offsets: Sequence[int]) -> None:
        by_key = self._index()
        for rank, some in self._by_rank(offsets):
            if by_key:
                by_key.add(rank, self._with_lines(some))
            if rank not in self.by_rank:
                self._open(rank)
                self.by_rank[rank] = OffsetSet()
            self.by_rank[rank].update(some)
        self._in_sets += len(offsets)
        if self.sizes.chunks:
            self.size_bytes += self._size_of(offsets)

    def add_at(self, offset: int, position: int) -> None:
        rank = self.ranks.get(offset)
        if (by_key := self._index()) and self.keys.get(offset):
            by_key.add(rank, self._with_lines([offset]))
        if rank not in self.positioned:
            self.add_positioned(rank, SortedPairs())
        self.positioned[rank].add(position, offset)
        self.positions[offset] = position
        self.size_bytes += self.sizes.get(offset)

    def add_to_front(self, offset: int) -> None:
        placed = self.positioned.get(self.ranks.get(offset))
        self.add_at(offset, min(placed.first()[0], 0) - 1 if placed else -1)

    def add_to_back(self, offset: int, newest: int) -> None:
        """`newest` is the highest offset of any job, so later arrivals come behind this job."""
        placed = self.positioned.get(self.ranks.get(offset))
        self.add_at(offset, max(placed.last()[0] if placed else 0, newest * SPACING) + 1)

    def _remove_positioned(self, offset: int, position: int) -> None:
        rank = self.ranks.get(offset)
        self.positioned[rank].remove(position, offset)
        self.size_bytes -= self.sizes.get(offset)
        if not self.positioned[rank]:
            del self.positioned[rank]
            self._close(rank)

    def remove(self, offsets: Sequence[int]) -> None:
        """Raises KeyError for a job that does not wait."""
        self._remove_from_ranks(offsets)
        if self.by_key:
            for rank, some in self._by_rank(offsets):
                self.by_key.remove(rank, self._with_lines(some))

    def lease(self, offsets: Sequence[int]) -> None:
        """Remove jobs that start in this order. Raises KeyError for a job that does not wait."""
        # Keys that take turns break up the runs of offsets that a bitmap removes at once.
        self._remove_from_ranks(sorted(offsets) if self.by_key else offsets)
        if self.by_key:
            for rank, some in self._by_rank(offsets):
                self.by_key.serve(rank, some, self.start(some), self._remove_wide)

    def _remove_from_ranks(self, offsets: Sequence[int]) -> None:
        if self.positioned:
            positions = {offset: self.positions.get(offset) for offset in offsets}
            self.positions.discard(offsets)
            offsets = [offset for offset in offsets if positions[offset] is None]
            for offset, position in positions.items():
                if position is not None:
                    self._remove_positioned(offset, position)
        for rank, some in self._by_rank(offsets):
            ranked = self.by_rank[rank]
            ranked.remove(some)
            if not ranked:
                del self.by_rank[rank]
                self._close(rank)
        self._in_sets -= len(offsets)
        if self.sizes.chunks:
            self.size_bytes -= self._size_of(offsets)

    def _in_order(self) -> Iterator[int]:
        if not self.positioned:
            return chain.from_iterable(map(self.by_rank.__getitem__, self._order))
        return (offset for rank in self._order for _, offset in self._of_rank(rank, START[0]))

    def _of_rank(self, rank: int, behind: int) -> Iterator[tuple[int, int]]:
        """Position and offset of the jobs of a rank that stand behind a position, in order."""
        ranked = self.by_rank.get(rank, _NO_JOBS).starting_at(max(behind // SPACING + 1, 0))
        in_set = ((offset * SPACING, offset) for offset in ranked)
        placed = self.positioned.get(rank)
        return iter(merge(in_set, placed.after((behind + 1, -1)))) if placed else in_set

    def first(self, count: int) -> list[int]:
        return list(islice(self._in_order(), count))

    def after(self, cursor: tuple[int, int]) -> Iterator[tuple[int, int]]:
        """Rank and offset of all jobs behind a cursor, in order."""
        first, place = cursor
        position = place - _POSITIONED if place > _POSITIONED // 2 else place * SPACING
        return (
            (rank, offset)
            for rank in self._order[bisect_left(self._order, first) :]
            for _, offset in self._of_rank(rank, position if rank == first else START[0])
        )

    def cursor_of(self, rank: int, offset: int) -> tuple[int, int]:
        position = self.positions.get(offset)
        return rank, offset if position is None else position + _POSITIONED

    def count_by_priority(self, priorities: Iterable[int]) -> list[int]:
        """Negative ranks, which AMQP's priorities have, count as 0."""
        ahead = sum(map(self._count, self._order[: bisect_left(self._order, 0)]))
        return [self._count(each) + (0 if each else ahead) for each in priorities]

    def _count(self, rank: int) -> int:
        return len(self.by_rank.get(rank, ())) + len(self.positioned.get(rank, ()))

    def oldest(self) -> int | None:
        heads = (next(iter(ranked)) for ranked in self.by_rank.values())
        # Of the jobs with a position, the next of each rank stands for all.
        firsts = (placed.first()[1] for placed in self.positioned.values())
        return min(chain(heads, firsts), default=None)

    # --- keys --------------------------------------------------------------------------------

    def _index(self) -> KeyLines | None:
        """The index for jobs that are about to wait. It begins with the first key."""
        if self.by_key is None:
            if self.keys.chunks:
                self.by_key = KeyLines()
                for rank, ranked in self.by_rank.items():
                    self.by_key.keyless.extend_shifted(ranked, place_of(rank, 0))
        elif not (self.keys or self):
            self.by_key = None
        return self.by_key

    def rebuild_index(self) -> None:
        """For a checkpoint that has keys and no index. It looks at every job."""
        self.by_key = KeyLines()
        for rank, ranked in self.by_rank.items():
            self.by_key.add(rank, self._with_lines(ranked))
        for offset in filter(self.keys.get, self.positions):
            self.by_key.add(self.ranks.get(offset), self._with_lines([offset]))

    def line_of(self, offset: int) -> int:
        """The job's line in `by_key`; 0 without a key."""
        return 2 * self.keys.get(offset) + (offset in self.started)

    def _with_lines(self, offsets: Iterable[int]) -> Iterator[tuple[int, int]]:
        return ((offset, self.line_of(offset)) for offset in offsets)

    def keyless(self, by_key: KeyLines) -> Iterator[tuple[int, int, int]]:
        """Rank, position and offset of the jobs without a key, in order."""
        in_sets = ((rank, at * SPACING, at) for rank, at in map(rank_and_offset, by_key.keyless))
        positioned = (
            (rank, position, offset)
            for rank in sorted(self.positioned)
            for position, offset in self.positioned[rank].after(START)
            if not self.keys.get(offset)
        )
        return iter(merge(in_sets, positioned)) if self.positioned else in_sets

    def busiest_keys(self, count: int) -> list[tuple[int, int]]:
        """For the keys with the most waiting jobs: their number, and the offset of one.

        The numbers are exact. In a deep queue, the keys are chosen from a sample of the jobs.
        """
        return self.by_key.busiest(count) if self.by_key else []

    @property
    def busy(self) -> dict[int, int]:
        """How many jobs occupy each key. Only `per_key` asks, so counting begins at first use."""
        if self._busy is None:
            self._busy = dict(Counter(self.started.values()))
        return self._busy

    def start(self, offsets: Sequence[int]) -> list[int]:
        """Let the jobs occupy their keys. Returns the lines in which they have waited."""
        started, busy, keys = self.started, self._busy, self.keys.get_all(offsets)
        if started.keys().isdisjoint(offsets):
            lines = list(map(add, keys, keys))
        else:
            lines = [2 * key + (at in started) for at, key in zip(offsets, keys, strict=True)]
        if busy is not None:
            for offset, key in zip(offsets, keys, strict=True):
                if key and offset not in started:
                    busy[key] = busy.get(key, 0) + 1
        started.update(compress(zip(offsets, keys, strict=True), keys))
        return lines

    def end(self, offsets: Iterable[int]) -> None:
        """These jobs do not wait, and occupy their keys no longer."""
        if not self.started:
            return
        keys = list(filter(None, map(self.started.pop, offsets, repeat(0))))
        if (busy := self._busy) is not None:
            for key in keys:
                if left := busy.pop(key) - 1:
                    busy[key] = left
        if self.by_key and self.by_key.blocked:
            for key in keys:
                self.by_key.unblock(2 * key)

    def unblock(self, keys: Iterable[int]) -> None:
        """The rate lets these keys start a job again."""
        if self.by_key and self.by_key.blocked:
            for key in keys:
                self.by_key.unblock(2 * key)
                self.by_key.unblock(2 * key + 1)
