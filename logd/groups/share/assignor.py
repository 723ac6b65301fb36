"""Which members of a share group read which partitions."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence

from logd.groups.records import Partitions
from logd.groups.share_records import ShareMemberKept
from logd.groups.subscriptions import Topics
from logd.model.ids import TopicId, TopicPartitionId


def assign(
    members: Mapping[str, ShareMemberKept], topics: Topics, before: Mapping[str, Partitions]
) -> dict[str, Partitions]:
    """Give each member a partition of each of its topics, and each partition equally many members.

    As in Kafka, a partition is shared only as far as that takes. Members keep as much as they can
    of their targets `before`, or without one, of what they were told.
    """
    readers: defaultdict[str, list[str]] = defaultdict(list)
    had: defaultdict[tuple[str, TopicId], list[int]] = defaultdict(list)
    for member_id, member in sorted(members.items()):
        for name in member.topics:
            readers[name].append(member_id)
        for topic_id, number in before.get(member_id, member.assigned):
            had[member_id, topic_id].append(number)
    assigned: dict[str, list[TopicPartitionId]] = {member_id: [] for member_id in members}
    extras: Counter[str] = Counter()
    for name, member_ids in sorted(readers.items()):
        if (topic := topics.get(name)) is None or not topic.partitions:
            continue
        count, sharing = topic.partitions, -(-len(member_ids) // topic.partitions)
        held = {it: sorted(had.get((it, topic.topic_id), ())) for it in member_ids}
        # What does not divide evenly goes to those that got the least of it in other topics.
        each, rest = divmod(count * sharing, len(member_ids))
        member_ids.sort(key=lambda it: (extras[it], len(held[it]) <= each))
        extras.update(member_ids[:rest])
        quotas = {it: each + (rank < rest) for rank, it in enumerate(member_ids)}
        for member_id, numbers in _dealt(held, quotas, count, sharing).items():
            assigned[member_id] += (topic.ids[number] for number in numbers)
    return {member_id: frozenset(each) for member_id, each in assigned.items()}


def _dealt(
    held: Mapping[str, Sequence[int]], quotas: Mapping[str, int], count: int, sharing: int
) -> dict[str, set[int]]:
    """Each member gets its quota of `count` partitions, and each partition `sharing` members."""
    room = [sharing] * count
    parts: dict[str, set[int]] = {member_id: set() for member_id in quotas}
    for member_id, part in parts.items():
        for number in held[member_id]:
            if len(part) < quotas[member_id] and number < count and room[number]:
                part.add(number)
                room[number] -= 1
    # In rounds, so that neighbours in this list are different partitions.
    free = [number for turn in range(sharing) for number in range(count) if room[number] > turn]
    for member_id, part in parts.items():
        while len(part) < quotas[member_id]:
            number = free.pop()
            if number in part:
                # It cannot have a partition twice, so another member trades one for it.
                other = next(it for it in parts.values() if number not in it and it - part)
                other.add(number)
                other.remove(number := min(other - part))
            part.add(number)
    return parts
