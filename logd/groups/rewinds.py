"""What groups do when a restore or a recovery takes logs back in time. See decision 151.

A member reads its group's offsets only when it gets a partition. So a member with a position in the
lost history is removed: its commits are refused, and it joins again.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import replace

from logd_wire.commit_metadata import application_metadata

from logd.groups.classic.groups import ClassicGroups
from logd.groups.group import Group
from logd.groups.offset_table import Offsets
from logd.groups.offsets import Ends
from logd.groups.pending import PendingOffsets
from logd.groups.records import GroupRecord, OffsetCommitted
from logd.groups.subscriptions import Subscriptions, Topics
from logd.groups.upkeep import Upkeep
from logd.model.ids import TopicPartitionId


class Rewinds:
    """The decisions of one machine that follow a restore or a recovery."""

    def __init__(
        self,
        subscriptions: Subscriptions,
        groups: Mapping[str, Group],
        classic: ClassicGroups,
        upkeep: Upkeep,
    ) -> None:
        self._subscriptions = subscriptions
        self._groups = groups
        self._classic = classic
        self._upkeep = upkeep
        #: When the beginning of a topic's restore last removed members.
        self.removed_ms: int | None = None

    def topics_changed(
        self, before: Topics, changed: Iterable[str], now_ms: int
    ) -> list[GroupRecord]:
        """Follow the restores that begin or end. A topic has no partitions in between."""
        topics = self._subscriptions.topics
        begun = set()
        for name in filter(topics.__contains__, changed):
            if not topics[name].partitions:
                begun.add(name)
            elif name in before and not before[name].partitions:
                self._classic.rebalance_readers(name, now_ms)
        records: list[GroupRecord] = []
        for group_id in sorted({*self._groups, *self._classic.groups}) if begun else ():
            records += self.remove_holders(group_id, begun, now_ms)
        if records:
            self.removed_ms = now_ms
        return records

    def remove_holders(self, group_id: str, names: set[str], now_ms: int) -> list[GroupRecord]:
        """Remove the members that may still hold partitions of deleted topics with these names."""
        if self._classic.holds(group_id, names):
            return list(self._classic.remove_all(group_id, now_ms))
        if (group := self._groups.get(group_id)) is None:
            return []
        is_deleted, read_by = self._subscriptions.is_deleted, self._subscriptions.of
        holders = {owner for at, owner in group.owners.items() if is_deleted(at.topic_id)}
        stale = [
            each for each in group.kept if each in holders and names & read_by(group.kept[each])
        ]
        return self._upkeep.without(group, stale, now_ms) if stale else []

    def remove_all(self, now_ms: int) -> list[GroupRecord]:
        """Remove the members of all groups."""
        records: list[GroupRecord] = []
        for _, group in sorted(self._groups.items()):
            if group.kept:
                records += self._upkeep.without(group, group.kept, now_ms)
        for group_id in sorted(self._classic.groups):
            records += self._classic.remove_all(group_id, now_ms)
        return records


def rewound(offsets: Offsets, pending: PendingOffsets, ends: Ends) -> Iterator[GroupRecord]:
    """The records that move committed and pending offsets beyond `ends` back to them."""
    for group_id in offsets.group_ids():
        for partition in offsets.partitions(group_id):
            if (stored := offsets.get(group_id, partition)) and (moved := _moved(stored, ends)):
                yield moved
    for group_id in pending.group_ids():
        for each in pending.of(group_id):
            if moved := _moved(each.offset, ends):
                yield replace(each, offset=moved)


def _moved(stored: OffsetCommitted, ends: Ends) -> OffsetCommitted | None:
    end = ends.get(TopicPartitionId(stored.topic_id, stored.partition), stored.offset)
    if stored.offset <= end:
        return None
    metadata = application_metadata(stored.metadata)
    return replace(stored, offset=end, leader_epoch=-1, metadata=metadata)
