"""Who shall read which partition: pure functions of members, topics and what is held already.

`uniform` gives every member as many partitions as any other, as far as subscriptions allow, and
moves as few as that takes: with equal subscriptions the least possible number. Among members that
have equally few it prefers one in a rack of the partition's replicas; it moves nothing for that.

`range` gives every member a run of neighbouring partitions of each topic, the same run of topics
with equally many partitions, in the order of instance ids or else member ids.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from itertools import chain
from types import MappingProxyType
from typing import Final, NamedTuple

from logd.groups.levelling import Holdings, Levelling, Loads, Mask, each_in, first_in
from logd.groups.reconcile import NOTHING
from logd.groups.records import Partitions
from logd.groups.subscriptions import Topics
from logd.model.ids import TopicPartitionId


class Subscriber(NamedTuple):
    """A member as assignors see it."""

    #: Names; those that do not exist are passed over.
    topics: frozenset[str]
    #: Empty: a dynamic member.
    instance_id: str = ""
    #: Empty: none.
    rack: str = ""


Subscribers = Mapping[str, Subscriber]
#: Who holds a partition, or was to have it.
Held = Mapping[TopicPartitionId, str]
Targets = dict[str, Partitions]
#: The targets so far. They count before `Held`.
Earlier = Mapping[str, Partitions]
_NO_TARGETS: Final[Earlier] = MappingProxyType({})


def range_(
    members: Subscribers, topics: Topics, held: Held, earlier: Earlier = _NO_TARGETS
) -> Targets:
    """Runs of neighbouring partitions; see the module. `held` and `earlier` do not count."""
    ids = sorted(members, key=lambda each: (members[each].instance_id or each, each))
    given: list[list[TopicPartitionId]] = [[] for _ in ids]
    for name, readers in _readers(map(members.__getitem__, ids), topics).items():
        partitions = topics[name].ids
        share, more = divmod(len(partitions), readers.bit_count())
        start = 0
        for index, member in zip(range(len(partitions)), each_in(readers), strict=False):
            end = start + share + (index < more)
            given[member] += partitions[start:end]
            start = end
    return dict(zip(ids, map(frozenset, given), strict=True))


def uniform(
    members: Subscribers, topics: Topics, held: Held, earlier: Earlier = _NO_TARGETS
) -> Targets:
    """As many for each as for any other, and few moves; see the module."""
    return _Uniform(members, topics).assign(held, earlier)


def _readers(members: Iterable[Subscriber], topics: Topics) -> dict[str, Mask]:
    """Who reads each topic that has partitions. Equal subscriptions are looked at once."""
    alike: dict[frozenset[str], Mask] = {}
    for number, member in enumerate(members):
        alike[member.topics] = alike.get(member.topics, 0) | 1 << number
    found = dict.fromkeys(sorted(frozenset[str]().union(*alike)), 0)
    for names, readers in alike.items():
        for name in names:
            found[name] |= readers
    return {name: found[name] for name in found if name in topics and topics[name].partitions}


class _Uniform:
    """One run of `uniform`. It handles a target that stays as a whole, without a loop over it."""

    def __init__(self, members: Subscribers, topics: Topics) -> None:
        self._ids = sorted(members)
        self._members = [members[each] for each in self._ids]
        readers = _readers(self._members, topics)
        # Topics with few readers come first, because they leave the least choice.
        names = sorted(readers, key=lambda name: readers[name].bit_count())
        self._views = {topics[name].topic_id: topics[name] for name in names}
        self._readers = {topics[name].topic_id: readers[name] for name in names}
        self._ranks = {topic_id: rank for rank, topic_id in enumerate(self._views)}
        #: By member: what it had and may keep, and what it gets that was nobody's.
        self._kept: list[Partitions] = []
        self._given: dict[int, list[TopicPartitionId]] = {}

    def assign(self, held: Held, earlier: Earlier) -> Targets:
        loose = self._keep_held(self._keep_targets(earlier), held)
        loads = Loads(map(len, self._kept))
        for partition in self._give_in_racks(loose, loads):
            self._give(partition, loads.lowest(self._readers[partition.topic_id])[1], loads)
        levelled = Levelling(loads, self._holdings_of).run()
        targets = dict(zip(self._ids, self._kept, strict=True))
        for member, given in self._given.items():
            targets[self._ids[member]] = self._kept[member].union(given)
        for member, holdings in levelled.items():
            targets[self._ids[member]] = frozenset(chain.from_iterable(holdings.values()))
        return targets

    def _keep_targets(self, earlier: Earlier) -> list[TopicPartitionId]:
        """Let members keep what they still read of their targets; returns the other partitions."""
        readers = self._readers
        loose = set(chain.from_iterable(view.ids for view in self._views.values()))
        reading_all: Mask = -1
        for each_topic in readers.values():
            reading_all &= each_topic
        for member, member_id in enumerate(self._ids):
            kept, bit = earlier.get(member_id, NOTHING), 1 << member
            if not kept <= loose:
                kept &= loose
            if not reading_all & bit:
                kept = frozenset([each for each in kept if readers[each.topic_id] & bit])
            loose -= kept
            self._kept.append(kept)
        return sorted(loose, key=lambda each: self._ranks[each.topic_id] << 32 | each.partition)

    def _keep_held(self, loose: list[TopicPartitionId], held: Held) -> list[TopicPartitionId]:
        """Leave partitions with the readers that hold them; returns the others."""
        numbers = {member_id: number for number, member_id in enumerate(self._ids)}
        kept: dict[int, list[TopicPartitionId]] = {}
        left = []
        for partition in loose:
            holder = numbers.get(held.get(partition, ""))
            if holder is not None and self._readers[partition.topic_id] >> holder & 1:
                kept.setdefault(holder, []).append(partition)
            else:
                left.append(partition)
        for member, partitions in kept.items():
            self._kept[member] = self._kept[member].union(partitions)
        return left

    def _give_in_racks(self, loose: list[TopicPartitionId], loads: Loads) -> list[TopicPartitionId]:
        """Give partitions to readers in their racks, up to an even share; returns the others."""
        in_rack: dict[str, Mask] = {}
        for number, member in enumerate(self._members):
            if member.rack:
                in_rack[member.rack] = in_rack.get(member.rack, 0) | 1 << number
        if not in_rack:
            return loose
        share = (sum(loads.of) + len(loose)) // len(self._members)
        left = []
        for partition in loose:
            topic_id, number = partition
            racks, near = self._views[topic_id].racks, 0
            for rack in racks[number] if number < len(racks) else ():
                near |= in_rack.get(rack, 0)
            near &= self._readers[topic_id]
            load, takers = loads.lowest(near) if near else (share, 0)
            if load < share:
                self._give(partition, takers, loads)
            else:
                left.append(partition)
        return left

    def _give(self, partition: TopicPartitionId, takers: Mask, loads: Loads) -> None:
        taker = first_in(takers)
        self._given.setdefault(taker, []).append(partition)
        loads.add(taker, 1)

    def _holdings_of(self, member: int) -> Holdings:
        """What the member has just been given comes last, because it moves for nothing."""
        ranks = self._ranks
        kept = sorted(self._kept[member], key=lambda at: at.partition - (ranks[at.topic_id] << 32))
        holdings: Holdings = {}
        for partition in chain(kept, self._given.get(member, ())):
            holdings.setdefault(self._readers[partition.topic_id], []).append(partition)
        return holdings


UNIFORM: Final = "uniform"
RANGE: Final = "range"
ASSIGNORS: Final[Mapping[str, Callable[[Subscribers, Topics, Held, Earlier], Targets]]] = {
    UNIFORM: uniform,
    RANGE: range_,
}


def preferred_assignor(wanted: Iterable[str]) -> str:
    """The assignor that most members want; among equals `uniform`."""
    votes = Counter(wanted)
    return max(ASSIGNORS, key=lambda name: (votes[name], name == UNIFORM))
