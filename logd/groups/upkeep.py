"""Decisions that no request asks for: what follows from changed topics and from silent members.

One event may concern thousands of groups. Each decision therefore has a budget, and leaves the rest
to the next tick. Work is counted in partitions to assign, each of which takes a few microseconds.
"""

from __future__ import annotations

from collections.abc import Container, Iterable, Mapping
from itertools import chain, islice
from typing import Final

from logd.groups.group import Group
from logd.groups.membership import Draft, remove, retarget, targets_of
from logd.groups.offset_table import Offsets
from logd.groups.records import Forgotten, GroupRecord
from logd.groups.subscriptions import Subscriptions
from logd.groups.watches import Watches
from logd.model.ids import TopicId

#: A tick begins no further group after so much work.
TICK_WORK: Final = 10_000
#: Small, because all machines of a node hear of changed topics in the same step of the loop.
PROMPT_WORK: Final = 500
PROMPT_TOMBSTONES: Final = 100
_GROUP_WORK: Final = 40
_MEMBER_WORK: Final = 10


class Upkeep:
    """The work that is waiting in the groups of one machine. It reads them and returns records."""

    def __init__(
        self,
        subscriptions: Subscriptions,
        groups: Mapping[str, Group],
        offsets: Offsets,
        watches: Watches,
    ) -> None:
        self._subscriptions = subscriptions
        self._groups = groups
        self._offsets = offsets
        self._watches = watches
        #: Groups whose targets may not fit the topics, in the order of their turns.
        self._affected: dict[str, None] = {}
        #: Groups with new targets that have not come back from the log.
        self._unlogged: set[str] = set()
        #: Topics that may have left offsets behind.
        self._deleted: list[TopicId] = []

    @property
    def is_due(self) -> bool:
        return bool(self._affected) or any(map(self._offsets.has_topic, self._deleted))

    def note(self, affected: Iterable[str], deleted: Iterable[TopicId] = ()) -> None:
        self._affected.update(dict.fromkeys(sorted({*affected, *self._unlogged})))
        self._deleted += deleted

    def logged(self, group_id: str) -> None:
        """The log has new targets of the group."""
        self._unlogged.discard(group_id)

    def tombstones(self, most: int) -> list[Forgotten]:
        """For some offsets of deleted topics."""
        left = filter(self._offsets.has_topic, self._deleted)
        self._deleted = list(filter(self._subscriptions.is_deleted, left))
        keys = chain.from_iterable(map(self._offsets.in_topic, self._deleted))
        return [Forgotten(key) for key in islice(keys, most)]

    def complete(self, classic: Container[str], now_ms: int) -> list[GroupRecord]:
        """Finish what an earlier coordinator left half done. No request may come before that."""
        records: list[GroupRecord] = []
        for group_id, group in sorted(self._groups.items()):
            if group.kept and group_id in classic:
                # A change of protocol was cut short, and the classic record counts.
                records += self.without(group, group.kept, now_ms)
            elif group.target_epoch != group.epoch:
                records += self.without(group, (), now_ms)
            elif group.kept:
                self._affected[group_id] = None
        return records

    def retarget_few(self, now_ms: int) -> list[GroupRecord]:
        """New targets for as many affected groups as fit into `PROMPT_WORK`."""
        records: list[GroupRecord] = []
        room = PROMPT_WORK
        while self._affected:
            group_id = next(iter(self._affected))
            if (room := room - self._work(group_id, room)) < 0:
                break
            records += self._retarget(group_id, now_ms)
        return records

    def tick(self, now_ms: int) -> list[GroupRecord]:
        """Remove members whose time is over, and go on with the affected groups."""
        records: list[GroupRecord] = []
        room = TICK_WORK
        for group_id, member_ids in self._watches.due(self._groups, now_ms).items():
            if room > 0:
                room -= self._work(group_id, room)
                records += self.without(self._groups[group_id], member_ids, now_ms)
            else:
                self._watches.put_back(self._groups[group_id], member_ids, now_ms)
        while self._affected and room > 0:
            group_id = next(iter(self._affected))
            room -= self._work(group_id, room)
            records += self._retarget(group_id, now_ms)
        return records

    def _work(self, group_id: str, room: int) -> int:
        """The cost of assigning the group's partitions. The count may end above `room`."""
        members = self._groups[group_id].kept if group_id in self._groups else {}
        work = _GROUP_WORK + _MEMBER_WORK * len(members)
        if work > room:
            return work
        names = frozenset[str]().union(*set(map(self._subscriptions.of, members.values())))
        topics = self._subscriptions.topics
        return work + sum(topics[name].partitions for name in names if name in topics)

    def without(self, group: Group, member_ids: Iterable[str], now_ms: int) -> list[GroupRecord]:
        self._affected.pop(group.group_id, None)
        draft = Draft(group)
        remove(draft, member_ids, self._subscriptions)
        return self._decided(draft, now_ms)

    def _retarget(self, group_id: str, now_ms: int) -> list[GroupRecord]:
        del self._affected[group_id]
        group = self._groups.get(group_id)
        if group is None or not group.kept:
            return []
        is_whole = group.target_epoch == group.epoch
        if is_whole and targets_of(group, self._subscriptions) == group.targets:
            return []
        draft = Draft(group)
        retarget(draft, self._subscriptions)
        return self._decided(draft, now_ms)

    def _decided(self, draft: Draft, now_ms: int) -> list[GroupRecord]:
        self._unlogged.add(draft.group.group_id)
        self._watches.owing_in(draft.group, now_ms)
        return list(draft.records)
