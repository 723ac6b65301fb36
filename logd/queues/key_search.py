"""Which jobs are next under `per_key`, `fair` and `rate_per_key`."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from heapq import heappop, heappush, merge
from itertools import groupby, islice
from operator import itemgetter
from typing import Final, TypeAlias

from logd.model.queue_config import QueueConfig
from logd.queues.key_lines import KeyLines
from logd.queues.waiting import SPACING, Waiting

#: The heads that one turn blocks or unblocks. The search goes on in the next turn.
HEADS_MAX: Final = 4_000

#: Rank, round, position and offset. Jobs start in this order.
_Candidate: TypeAlias = tuple[int, int, int, int]


class KeySearch:
    """A leader's search for the jobs that may start. It blocks the heads that may not."""

    def __init__(self, waiting: Waiting, config: QueueConfig) -> None:
        self._waiting = waiting
        self._uses_keys, self._fair = config.uses_keys, config.fair
        #: 0: no limit.
        self._per_key = max(config.per_key, 0)
        self._starts_max = config.rate_per_key.starts if config.rate_per_key else 0
        self._heads_left = HEADS_MAX

    def begin_turn(self) -> None:
        self._heads_left = HEADS_MAX

    @property
    def is_cut_short(self) -> bool:
        return not self._heads_left

    def startable(self, count: int) -> list[int]:
        """The next jobs, in order. The first of them may start together, or all."""
        lines = self._waiting.by_key
        if lines is None or not (self._uses_keys and lines.entries):
            return self._waiting.first(count)
        if lines.blocked_under != (self._per_key, self._starts_max):
            self._unblock_all(lines)
        if self.is_cut_short:
            return []
        if not (self._per_key or self._starts_max or self._has_keyless(lines)):
            current = lines.rounds[lines.ranks[0]].current
            if len(current) >= count:
                return list(islice(current, count))
            if chosen := self._whole_rounds(lines, count):
                return chosen
        return self._search(lines, count)

    def _whole_rounds(self, lines: KeyLines, count: int) -> list[int]:
        """What `_search` finds without limits, if a few lines of the first rank have it all."""
        rank, line_of = lines.ranks[0], self._waiting.line_of
        rounds = lines.rounds[rank]
        if len(rounds.next) >= count:
            return []
        active = [lines.offsets_of(line_of(head), rank) for head in rounds.current]
        joining = [lines.offsets_of(line_of(head), rank) for head in rounds.next]
        chosen = list(map(next, active))
        active += joining
        while active and len(chosen) < count:
            heads = {head: line for line in active if (head := next(line, -1)) >= 0}
            chosen += sorted(heads)
            active = list(heads.values())
        return chosen[:count] if len(chosen) >= count else []

    def _unblock_all(self, lines: KeyLines) -> None:
        for place in list(islice(lines.blocked, self._heads_left)):
            lines.unblock_place(place)
            self._heads_left -= 1
        if not lines.blocked:
            lines.blocked_under = self._per_key, self._starts_max

    def _has_keyless(self, lines: KeyLines) -> bool:
        return bool(lines.keyless or self._waiting.positions)

    def _candidates(self, lines: KeyLines) -> Iterator[_Candidate]:
        if self._has_keyless(lines):
            return iter(merge(self._heads(lines), self._keyless(lines)))
        return self._heads(lines)

    def _heads(self, lines: KeyLines) -> Iterator[_Candidate]:
        for rank in lines.ranks:
            both = lines.rounds[rank].current, lines.rounds[rank].next
            rounds: Iterable[Iterable[int]] = both if self._fair else [merge(*both)]
            for number, offsets in enumerate(rounds):
                for offset in offsets:
                    yield rank, number, offset * SPACING, offset

    def _keyless(self, lines: KeyLines) -> Iterator[_Candidate]:
        for rank, jobs in groupby(self._waiting.keyless(lines), itemgetter(0)):
            is_served = rank in lines.rounds and lines.rounds[rank].served_keyless
            for number, (_, position, offset) in enumerate(jobs, is_served):
                yield rank, number if self._fair else 0, position, offset

    def _search(self, lines: KeyLines, count: int) -> list[int]:
        chosen: list[int] = []
        blocked: list[tuple[int, int]] = []
        #: How many jobs of each line are chosen.
        taken: dict[int, int] = {}
        followers: list[_Candidate] = []
        for rank, number, _, offset in _merged(self._candidates(lines), followers):
            if line := self._waiting.line_of(offset):
                own, sibling = taken.get(line, 0), taken.get(line ^ 1, 0)
                room = self._room(line, sibling, count) - own
                if room <= 0:
                    # Chosen jobs may not be leased, so they are no reason to block a head.
                    if not (own or sibling):
                        blocked.append((rank, offset))
                    if len(blocked) == self._heads_left:
                        break
                    continue
                taken[line] = own + 1
                if room > 1 and (behind := lines.behind(line, rank, offset)):
                    later = (number + 1 if behind[0] == rank else 1) if self._fair else 0
                    heappush(followers, (behind[0], later, behind[1] * SPACING, behind[1]))
            chosen.append(offset)
            if len(chosen) == count:
                break
        for head in blocked:
            lines.block(*head)
        self._heads_left -= len(blocked)
        return chosen

    def _room(self, line: int, sibling: int, wanted: int) -> int:
        """How many jobs of a line may start beside `sibling` jobs of its key's other line."""
        (key, is_retry), room = divmod(line, 2), wanted
        if self._per_key and not is_retry:
            room = self._per_key - self._waiting.busy.get(key, 0)
        if self._starts_max:
            room = min(room, self._starts_max - self._waiting.key_starts.count(key) - sibling)
        return room


def _merged(ordered: Iterator[_Candidate], heap: list[_Candidate]) -> Iterator[_Candidate]:
    """Merge sorted candidates with a heap that grows meanwhile."""
    for candidate in ordered:
        while heap and heap[0] < candidate:
            yield heappop(heap)
        yield candidate
    while heap:
        yield heappop(heap)
