"""Evens out replicas, or leaderships, over nodes: the search behind `logd.reports.balance`.

Partitions are counted in nested sets, such as a topic and the whole cluster. A step goes from a
node to one that has at least two fewer of a set, and makes no smaller set less even. So the steps
come to an end.
"""

from __future__ import annotations

from abc import ABC, abstractmethod
from bisect import bisect_left
from collections import Counter, OrderedDict, defaultdict
from collections.abc import Hashable, Iterable, Mapping, Sequence
from dataclasses import dataclass
from itertools import permutations
from operator import attrgetter
from typing import Final

#: A step chooses among so many partitions, so its cost does not grow with the cluster.
_CANDIDATES: Final = 12
#: A trade has to even out this part of the larger replica's size, and of the mean size.
#: Else it is not worth the copy.
_TRADE_GAIN_MIN: Final = 0.25

_size = attrgetter("size")


@dataclass(eq=False, slots=True)
class Placement:
    """The nodes of one partition while a plan is made, preferred leader first."""

    topic: str
    partition: int
    size: int
    #: The number of replicas that it is to have.
    factor: int
    before: tuple[int, ...]
    nodes: list[int]


#: A set of partitions, by the nodes that they count for.
_Tally = defaultdict[int, OrderedDict[Placement, None]]


class _Spread(ABC):
    """The tallies of all sets, and the steps that make them even."""

    def __init__(self, placements: Sequence[Placement], nodes: Iterable[int]) -> None:
        self._nodes = sorted(nodes)
        self._all: _Tally = defaultdict(OrderedDict)
        sizes = Counter(name for each in placements for name in self._sets_of(each))
        tallies: dict[Hashable, _Tally] = {
            name: defaultdict(OrderedDict)
            for name in sorted(sizes, key=sizes.__getitem__)
            if 1 < sizes[name] < len(placements)
        }
        #: All tallies, and those of each partition: the smallest set first.
        self._tallies = [*tallies.values(), self._all]
        self._tallies_of = {
            each: [*(tallies[name] for name in self._sets_of(each) if name in tallies), self._all]
            for each in placements
        }

    @abstractmethod
    def _sets_of(self, each: Placement) -> Sequence[Hashable]:
        """The names of the partition's sets other than the cluster, each inside the next."""

    @abstractmethod
    def _may_move(self, each: Placement, source: int, target: int) -> bool:
        """Whether the partition itself allows the step."""

    def _are_linked(self, source: int, target: int) -> bool:
        """False saves a search: no partition allows a step between these nodes."""
        return True

    def _choose(self, candidates: list[Placement], source: int, target: int) -> Placement:
        return candidates[0]

    def _enter(self, each: Placement, node: int) -> None:
        for tally in self._tallies_of[each]:
            tally[node][each] = None

    def _move(self, each: Placement, source: int, target: int) -> None:
        for tally in self._tallies_of[each]:
            del tally[source][each]
        self._enter(each, target)

    def _counts(self, tally: _Tally) -> dict[int, int]:
        return {node: len(tally.get(node, ())) for node in self._nodes}

    def _even_out(self, tally: _Tally) -> bool:
        """Take steps from the fullest nodes to the emptiest. Returns whether there was one."""
        if max(map(len, tally.values()), default=0) < 2:
            return False
        counts, moved = self._counts(tally), False
        blocked: defaultdict[int, set[int]] = defaultdict(set)
        while self._step(tally, counts, blocked):
            moved = True
        return moved

    def _step(self, tally: _Tally, counts: dict[int, int], blocked: dict[int, set[int]]) -> bool:
        order = sorted(counts, key=lambda node: (counts[node], len(self._all[node])))
        for source in reversed(order):
            for target in order:
                if counts[source] - counts[target] < 2:
                    break
                if target in blocked[source]:
                    continue
                if candidates := self._candidates(tally, source, target):
                    self._move(self._choose(candidates, source, target), source, target)
                    counts[source] -= 1
                    counts[target] += 1
                    return True
                blocked[source].add(target)
        return False

    def _candidates(self, tally: _Tally, source: int, target: int) -> list[Placement]:
        if not self._are_linked(source, target):
            return []
        held, found = tally[source], []
        for looked_at in range(1, len(held) + 1):
            each = next(iter(held))
            # The next search begins with others, or those that cannot move would pile up in front.
            held.move_to_end(each)
            if self._may_move(each, source, target) and self._is_spare(each, source, target, tally):
                found.append(each)
            if found and looked_at >= _CANDIDATES:
                break
        return found

    def _is_spare(self, each: Placement, source: int, target: int, within: _Tally | None) -> bool:
        """Whether the source has more than the target of the partition's sets inside `within`."""
        for tally in self._tallies_of[each]:
            if tally is within:
                break
            if len(tally[source]) <= len(tally.get(target, ())):
                return False
        return True


class ReplicaSpread(_Spread):
    """The replicas on nodes in racks. No step leaves a partition less even over the racks."""

    def __init__(self, placements: Sequence[Placement], racks: Mapping[int, str]) -> None:
        super().__init__(placements, racks)
        self._racks = racks
        self._rack_count = len(set(racks.values()))
        self._fills_racks = all(each.factor == self._rack_count for each in placements)
        self._bytes = dict.fromkeys(self._nodes, 0)
        for each in placements:
            for node in each.nodes:
                self._enter(each, node)

    def _sets_of(self, each: Placement) -> Sequence[Hashable]:
        # Leaders can be even only if each replication factor is: a sole replica has to lead.
        return (each.topic, each.factor), each.factor

    def _enter(self, each: Placement, node: int) -> None:
        super()._enter(each, node)
        self._bytes[node] += each.size

    def _move(self, each: Placement, source: int, target: int) -> None:
        super()._move(each, source, target)
        self._bytes[source] -= each.size
        each.nodes[each.nodes.index(source)] = target

    def _are_linked(self, source: int, target: int) -> bool:
        return not self._fills_racks or self._racks[source] == self._racks[target]

    def _may_move(self, each: Placement, source: int, target: int) -> bool:
        if target in each.nodes:
            return False
        racks = self._racks
        if racks[source] == racks[target]:
            return True
        used = [racks[node] for node in each.nodes]
        return used.count(racks[target]) < used.count(racks[source])

    def _choose(self, candidates: list[Placement], source: int, target: int) -> Placement:
        """The one that adds the fewest copies to the plan, then the one that evens out bytes."""
        more = max(len(self._all[source]) - len(self._all[target]), 2)
        size = (self._bytes[source] - self._bytes[target]) / more
        return min(
            candidates,
            key=lambda each: (
                (source in each.before) - (target in each.before),
                abs(each.size - size),
            ),
        )

    def complete(self, each: Placement) -> None:
        """Give a partition the replicas that it lacks, and as many racks as it can have."""
        racks, smallest = self._racks, self._tallies_of[each][0]
        used = [racks[node] for node in each.nodes]

        def load(node: int) -> tuple[int, ...]:
            in_rack, in_set = used.count(racks[node]), len(smallest.get(node, ()))
            return in_rack, in_set, len(self._all[node]), self._bytes[node]

        def emptiest() -> int:
            return min((node for node in self._nodes if node not in each.nodes), key=load)

        while len(each.nodes) < each.factor:
            each.nodes.append(target := emptiest())
            used.append(racks[target])
            self._enter(each, target)
        while self._rack_count > 1 and len(set(used)) < len(used) < len(racks):
            source, target = max(each.nodes, key=load), emptiest()
            if used.count(racks[source]) - used.count(racks[target]) < 2:
                break
            used[each.nodes.index(source)] = racks[target]
            self._move(each, source, target)

    def even_counts(self) -> None:
        while sum(map(self._even_out, self._tallies)):
            pass

    def even_bytes(self, tolerance: float) -> bool:
        """Trade large replicas for small ones between nodes that differ by more than `tolerance`
        bytes. Returns whether there was a trade."""
        held, traded = self._bytes, False
        pairs = sorted(permutations(held, 2), key=lambda pair: held[pair[1]] - held[pair[0]])
        for heavy, light in pairs:
            # Where counts differ, racks force a node to hold more.
            is_alike = len(self._all[heavy]) - len(self._all[light]) < 2
            if (
                is_alike
                and self._are_linked(heavy, light)
                and held[heavy] - held[light] > tolerance
            ):
                traded |= self._trade(heavy, light, tolerance)
        return traded

    def _trade(self, heavy: int, light: int, tolerance: float) -> bool:
        mean_size = self._bytes[heavy] / len(self._all[heavy])
        worthwhile = self._movable(heavy, light, _TRADE_GAIN_MIN * mean_size)
        if not worthwhile:
            return False
        offers, traded = self._offers(light, heavy), False
        for large in reversed(worthwhile):
            gap = self._bytes[heavy] - self._bytes[light]
            if gap <= tolerance:
                break
            for small in self._returns_for(large, offers, heavy, light):
                shift = large.size - (small.size if small else 0)
                if min(shift, gap - shift) > _TRADE_GAIN_MIN * max(large.size, mean_size):
                    self._move(large, heavy, light)
                    if small:
                        self._move(small, light, heavy)
                    traded = True
                    break
        return traded

    def _offers(self, source: int, target: int) -> Mapping[int, list[Placement]]:
        """What `source` can give for a replica of each set, by the `id` of the set's tally."""
        offers = defaultdict(list)
        for each in self._movable(source, target):
            for tally in self._tallies_of[each]:
                if self._is_spare(each, source, target, tally):
                    offers[id(tally)].append(each)
        return offers

    def _movable(self, source: int, target: int, size_min: float = 0) -> list[Placement]:
        """The smallest first."""
        held = (each for each in self._all[source] if each.size >= size_min)
        found = (each for each in held if self._may_move(each, source, target))
        return sorted(found, key=attrgetter("size", "topic", "partition"))

    def _returns_for(
        self, large: Placement, offers: Mapping[int, list[Placement]], heavy: int, light: int
    ) -> Iterable[Placement | None]:
        """What the light node could give for `large` so that counts stay even; None: nothing."""
        if self._is_spare(large, heavy, light, None):
            yield None
        best_size = large.size - (self._bytes[heavy] - self._bytes[light]) / 2
        for tally in self._tallies_of[large]:
            if not self._is_spare(large, heavy, light, tally):
                return
            offered = offers[id(tally)]
            at = bisect_left(offered, best_size, key=_size)
            for index in (at, at - 1):
                while 0 <= index < len(offered):
                    small = offered[index]
                    if light in small.nodes and self._is_spare(small, light, heavy, tally):
                        yield small
                        break
                    del offered[index]


class LeaderSpread(_Spread):
    """The preferred leaders, each chosen among the replicas of its partition."""

    def __init__(self, placements: Sequence[Placement], nodes: Iterable[int]) -> None:
        super().__init__(placements, nodes)
        self.leaders = {each: each.nodes[0] for each in placements}
        for each, leader in self.leaders.items():
            self._enter(each, leader)

    def _sets_of(self, each: Placement) -> Sequence[Hashable]:
        return (each.topic,)

    def _may_move(self, each: Placement, source: int, target: int) -> bool:
        return target in each.nodes

    def _move(self, each: Placement, source: int, target: int) -> None:
        super()._move(each, source, target)
        self.leaders[each] = target

    def improve(self) -> bool:
        """Change `leaders`. Returns whether the cluster is more even, or else its topics are."""
        before = self._unevenness()
        for tally in self._tallies:
            self._even_out(tally)
            while self._pass_on(tally, spare=True) or self._pass_on(tally, spare=False):
                pass
        return self._unevenness() < before

    def _unevenness(self) -> tuple[int, int]:
        squares = [sum(len(held) ** 2 for held in tally.values()) for tally in self._tallies]
        return squares[-1], sum(squares)

    def _pass_on(self, tally: _Tally, *, spare: bool) -> bool:
        """Shift leaderships along a chain of nodes, of which the ends share no partition.

        `spare`: only those that leave their topics as even as they are.
        """
        counts = self._counts(tally)
        least = min(counts.values())
        reached: set[int] = set()
        for first in sorted(counts, key=counts.__getitem__, reverse=True):
            if counts[first] - least < 2 or first in reached:
                continue
            reached.add(first)
            chains: list[tuple[int, list[tuple[list[Placement], int, int]]]] = [(first, [])]
            for node, chain in chains:
                if (wanted := (counts[first] - counts[node]) // 2) > 0:
                    self._shift(chain, wanted)
                    return True
                links = self._links(tally, node, reached, spare=spare)
                reached.update(links)
                chains += [(to, [*chain, (links[to], node, to)]) for to in sorted(links)]
        return False

    def _links(
        self, tally: _Tally, source: int, reached: set[int], *, spare: bool
    ) -> dict[int, list[Placement]]:
        """What `source` can hand to each node that the search has not reached."""
        links = defaultdict(list)
        for each in tally[source]:
            for node in each.nodes:
                if node not in reached and (not spare or self._is_spare(each, source, node, tally)):
                    links[node].append(each)
        return links

    def _shift(self, chain: list[tuple[list[Placement], int, int]], wanted: int) -> None:
        count = min(wanted, *(len(link) for link, _, _ in chain))
        for link, source, target in chain:
            for index in range(count):
                # Neighbours in the list are of one topic, which should not give them all.
                self._move(link[index * len(link) // count], source, target)
