"""Evens out the numbers of partitions that the members of a group hold.

Members are numbered from 0, and a set of them is a bit mask. A question about all readers of a
topic is then one operation, however many they are.
"""

from __future__ import annotations

from bisect import insort
from collections.abc import Callable, Iterable, Iterator

from logd.model.ids import TopicPartitionId

Mask = int
#: A member's partitions by who may read them. The last of a list is the first to move.
Holdings = dict[Mask, list[TopicPartitionId]]
#: In a search: a giver, the readers of some of its partitions, and those first reached that way.
_Link = tuple[int, Mask, Mask]


def first_in(mask: Mask) -> int:
    return (mask & -mask).bit_length() - 1


def each_in(mask: Mask) -> Iterator[int]:
    while mask:
        yield first_in(mask)
        mask &= mask - 1


class Loads:
    """The number of partitions of each member, indexed by that number."""

    def __init__(self, loads: Iterable[int]) -> None:
        self.of = list(loads)
        self._members: dict[int, Mask] = {}
        for member, load in enumerate(self.of):
            self._members[load] = self._members.get(load, 0) | 1 << member
        self._levels = sorted(self._members)

    def lowest(self, among: Mask) -> tuple[int, Mask]:
        """The lowest load among some members, and those of them who have it."""
        return self._first(self._levels, among)

    def highest(self, among: Mask) -> tuple[int, Mask]:
        return self._first(reversed(self._levels), among)

    def _first(self, levels: Iterable[int], among: Mask) -> tuple[int, Mask]:
        for load in levels:
            if found := self._members[load] & among:
                return load, found
        raise ValueError("the set of members is empty")

    def add(self, member: int, count: int) -> None:
        members, bit, before = self._members, 1 << member, self.of[member]
        after = self.of[member] = before + count
        if members[before] == bit:
            del members[before]
            self._levels.remove(before)
        else:
            members[before] ^= bit
        if after in members:
            members[after] |= bit
        else:
            members[after] = bit
            insort(self._levels, after)


class Levelling:
    """Moves partitions, along chains of readers where need be, while that makes loads more even.

    A member gives one to a reader of the topic, which gives one of another topic to the next, until
    one gets it that had at least two fewer than the first. When there is no such chain the loads
    are as even as subscriptions allow.
    """

    def __init__(self, loads: Loads, holdings_of: Callable[[int], Holdings]) -> None:
        self._loads = loads
        self._holdings_of = holdings_of
        #: Only of the members that a search has come to.
        self._holdings: dict[int, Holdings] = {}
        #: All but those who lead to nobody with two fewer. These lead to each other only, so no
        #: chain from outside changes that.
        self._free: Mask = (1 << len(loads.of)) - 1
        #: Whom the last full search through each member reached. The next one ends at the lowest
        #: load among those, and does not look again for a member that is out of reach.
        self._reach = [self._free] * len(loads.of)

    def run(self) -> dict[int, Holdings]:
        """Return the new holdings of at least the members that gave or took."""
        loads = self._loads
        while self._free:
            most, donors = loads.highest(self._free)
            if most - loads.lowest(self._free)[0] < 2:
                break
            donor = donors.bit_length() - 1
            fewest, wanted = loads.lowest(self._reach[donor] & self._free)
            reached, links = self._search(donor, wanted if most - fewest > 1 else 0)
            fewest, takers = loads.lowest(reached)
            if most - fewest > 1:
                self._pass_on(links, first_in(takers))
            else:
                self._free &= ~reached
        return self._holdings

    def _of(self, member: int) -> Holdings:
        if member not in self._holdings:
            self._holdings[member] = self._holdings_of(member)
        return self._holdings[member]

    def _search(self, donor: int, wanted: Mask) -> tuple[Mask, list[_Link]]:
        """Search breadth first for whom the donor leads to, until one of `wanted` is found."""
        unseen = self._free ^ 1 << donor
        links: list[_Link] = []
        queue = [1 << donor]
        for givers in queue:
            for giver in each_in(givers):
                for readers in self._of(giver):
                    if fresh := readers & unseen:
                        unseen ^= fresh
                        links.append((giver, readers, fresh))
                        if fresh & wanted:
                            return self._free ^ unseen, links
                        queue.append(fresh)
        reached = self._free ^ unseen
        for member in each_in(reached):
            self._reach[member] = reached
        return reached, links

    def _pass_on(self, links: list[_Link], taker: int) -> None:
        self._loads.add(taker, 1)
        for giver, readers, fresh in reversed(links):
            if fresh >> taker & 1:
                holdings = self._holdings[giver]
                self._of(taker).setdefault(readers, []).append(holdings[readers].pop())
                if not holdings[readers]:
                    del holdings[readers]
                taker = giver
        self._loads.add(taker, -1)
