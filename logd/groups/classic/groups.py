"""The classic groups of one partition of `__consumer_offsets`: admission, records and timers."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Final

from logd_wire.errors import ErrorCode, InvalidGroupError, LogdError, RebalanceError

from logd.groups.assignors import UNIFORM
from logd.groups.classic.consumers import assigned
from logd.groups.classic.group import ClassicGroup, Seat, size_of
from logd.groups.classic.requests import Answers, Join, Joined, MemberReply, Sender, Sync
from logd.groups.group import Group
from logd.groups.records import (
    ClassicKept,
    ClassicKey,
    ClassicMember,
    Forgotten,
    GroupEpoch,
    GroupRecord,
    MemberKept,
    TargetEpoch,
)
from logd.groups.refusals import full, not_empty, unknown_member
from logd.groups.requests import Decision
from logd.groups.settings import GroupSettings
from logd.model.reserves import count_for, has_room

#: Memory that a member takes beyond its bytes.
_SEAT_BYTES: Final = 1_024
#: After a failover, the sessions of all abandoned groups end at once. The rest wait for a tick.
_TICKED_GROUPS_MAX: Final = 500


class ClassicGroups:
    """A group is here while it has members. `others` are the empty and the node-assigned ones."""

    def __init__(self, settings: GroupSettings, others: Mapping[str, Group]) -> None:
        self._settings = settings
        self._others = others
        self.groups: dict[str, ClassicGroup] = {}
        self._kept: dict[str, ClassicKept] = {}
        #: Group and member ids that were handed out and have not joined yet, oldest first.
        self._promised: dict[tuple[str, str], None] = {}
        self._answers: Answers = []
        self._sizes: dict[str, int] = {}
        self.size = 0
        self.sizes_by_prefix: Counter[str] = Counter()
        self._deadlines: dict[str, int] = {}
        #: Never later than a group is due; None: there is no group.
        self.deadline_ms: int | None = None

    def apply(self, record: ClassicKept) -> None:
        self._kept[record.group_id] = record

    def forget(self, key: ClassicKey) -> None:
        self._kept.pop(key.group_id, None)

    def loaded(self, now_ms: int) -> None:
        """Resume the stored generations, with a new session for every member."""
        for kept in self._kept.values():
            self._settle(ClassicGroup(kept, self._answers, now_ms))

    def take_answers(self) -> Answers:
        """The answers that are due. They may be given once all decisions so far are committed."""
        answers = self._answers.copy()
        self._answers.clear()
        return answers

    def answer(self, ticket: int, answer: MemberReply) -> None:
        self._answers.append((ticket, answer))

    def check_empty(self, group_id: str) -> None:
        """Raise GroupNotEmptyError if the group has classic members."""
        if (group := self.groups.get(group_id)) is not None:
            raise not_empty(group_id, len(group.seats), "classic Kafka member")

    def reads(self, group_id: str, topics: frozenset[str]) -> frozenset[str]:
        """Those of `topics` that members may be reading."""
        if (group := self.groups.get(group_id)) is None:
            return frozenset()
        read = (group.topics_of(seat.member) for seat in group.seats.values())
        return frozenset[str]().union(*(topics if each is None else topics & each for each in read))

    def readers(self, topic: str) -> list[str]:
        """The groups that subscribe to a topic."""
        return [group_id for group_id, group in self.groups.items() if group.subscribes_to(topic)]

    def holds(self, group_id: str, topics: set[str]) -> bool:
        """Whether a member's assignment names one of `topics`."""
        group = self.groups.get(group_id)
        return group is not None and any(
            topics.intersection(assigned(group.protocol_type, seat.member.assignment))
            for seat in group.seats.values()
        )

    # --- events ------------------------------------------------------------------------------

    def join(self, request: Join, fresh_id: str, ticket: int, now_ms: int) -> Decision[None]:
        """A member without id gets `fresh_id`. Raises RebalanceError and InvalidGroupError."""
        said = request.member
        group = self.groups.get(request.group_id) or self._new_group(request, now_ms)
        old = group.seat_of(said.member_id, said.instance_id)
        member = self.identify(request, fresh_id, None if old is None else old.member)
        group.check_protocols(request, old)
        self._check_room(group, member, old)
        records = self._renamed(group, member)
        if self.promises_id(request, fresh_id, ticket):
            return Decision((), None)
        group.join(replace(request, member=member), old, ticket, now_ms)
        self._settle(group)
        return Decision(records, None)

    def sync(self, request: Sync, ticket: int, now_ms: int) -> Decision[None]:
        """Raises RebalanceError and InvalidGroupError."""
        group = self._group_of(request.sender)
        if size := sum(len(assignment) for _, assignment in request.assignments):
            before = sum(len(seat.member.assignment) for seat in group.seats.values())
            limit = self._settings.classic_assignments_bytes_max
            self._check_bytes(group.group_id, "assignments", size, size - before, limit)
        kept = group.sync(request, ticket, now_ms)
        self._settle(group)
        return Decision(() if kept is None else (kept,), None)

    def heartbeat(self, sender: Sender, now_ms: int) -> Decision[None]:
        """Raises RebalanceError if the member has to join again."""
        self._group_of(sender).heartbeat(sender, now_ms)
        return Decision((), None)

    def hear(self, group_id: str, member_id: str, now_ms: int) -> None:
        """Renew the session of a member whose commit was accepted."""
        if (group := self.groups.get(group_id)) is not None and member_id in group.seats:
            group.seats[member_id].heard_ms = now_ms

    def leave(
        self, group_id: str, members: Iterable[tuple[str, str]], now_ms: int
    ) -> Decision[list[LogdError | None]]:
        """Remove members, each named by member id and instance id; None or a refusal for each."""
        group = self.groups.get(group_id)
        outcomes: list[LogdError | None] = []
        leaving: dict[str, Seat] = {}
        for member_id, instance_id in members:
            try:
                seat = None if group is None else group.seat_of(member_id, instance_id)
            except RebalanceError as error:
                outcomes.append(error)
                continue
            outcomes.append(unknown_member(member_id) if seat is None else None)
            if seat is not None:
                leaving[seat.member.member_id] = seat
        if group is None or not leaving:
            return Decision((), outcomes)
        group.remove(leaving.values(), now_ms)
        return Decision(self._settle(group), outcomes)

    def remove_all(self, group_id: str, now_ms: int) -> tuple[GroupRecord, ...]:
        """End a group's generation. The removal of only some members would not be stored."""
        group = self.groups[group_id]
        group.remove(group.seats.values(), now_ms)
        return self._settle(group)

    def rebalance(self, group_id: str, now_ms: int) -> None:
        """Have a group assign its partitions again."""
        self.groups[group_id].rebalance(now_ms)
        self._settle(self.groups[group_id])

    def rebalance_all(self, now_ms: int) -> Decision[None]:
        records: list[GroupRecord] = []
        for group in [each for each in self.groups.values() if each.seats]:
            group.rebalance(now_ms)
            records += self._settle(group)
        return Decision(tuple(records), None)

    def tick(self, now_ms: int) -> list[GroupRecord]:
        records: list[GroupRecord] = []
        due = [each for each, due_ms in self._deadlines.items() if due_ms <= now_ms]
        for group_id in due[:_TICKED_GROUPS_MAX]:
            self.groups[group_id].tick(now_ms)
            records += self._settle(self.groups[group_id])
        self.deadline_ms = min(self._deadlines.values(), default=None)
        return records

    # --- changes of protocol -----------------------------------------------------------------

    def dissolve(self, group_id: str, now_ms: int) -> None:
        """Drop a group that has become mixed."""
        self.groups.pop(group_id).dissolve(now_ms)
        self._grow(group_id, -self._sizes.pop(group_id))
        del self._deadlines[group_id]

    def adopt(self, kept: ClassicKept, now_ms: int) -> None:
        """Take in a group that was mixed; raises InvalidGroupError if it is too large."""
        self.check_member_bytes(kept.group_id, sum(map(size_of, kept.members)))
        size = sum(len(each.assignment) for each in kept.members)
        limit = self._settings.classic_assignments_bytes_max
        self._check_bytes(kept.group_id, "assignments", size, size, limit)
        self._settle(ClassicGroup(kept, self._answers, now_ms))

    # --- records -----------------------------------------------------------------------------

    def _settle(self, group: ClassicGroup) -> tuple[GroupRecord, ...]:
        """Account for a changed group; returns the records that end it if it is empty."""
        group_id = group.group_id
        size = sum(seat.size + len(seat.member.assignment) for seat in group.seats.values())
        size += _SEAT_BYTES * len(group.seats)
        self._grow(group_id, size - self._sizes.pop(group_id, 0))
        if group.seats:
            self.groups[group_id], self._sizes[group_id] = group, size
            due_ms = self._deadlines[group_id] = group.deadline_ms()
            self.deadline_ms = min(due_ms, self.deadline_ms or due_ms)
            return ()
        del self.groups[group_id], self._deadlines[group_id]
        epoch = group.generation + 1
        return (
            GroupEpoch(group_id, epoch, UNIFORM),
            TargetEpoch(group_id, epoch),
            Forgotten(ClassicKey(group_id)),
        )

    def _grow(self, group_id: str, growth: int) -> None:
        self.size += growth
        count_for(self.sizes_by_prefix, group_id, growth)

    def _renamed(self, group: ClassicGroup, new: ClassicMember) -> tuple[GroupRecord, ...]:
        """The stored generation with the new id of a static member. It is written during a
        rebalance too, or the next coordinator would fence the member, which ends its process."""
        kept = self._kept.get(group.group_id)
        if kept is None or not new.instance_id:
            return ()
        old = next((each for each in kept.members if each.instance_id == new.instance_id), new)
        if old.member_id == new.member_id:
            return ()
        new = replace(new, protocols=old.protocols, assignment=old.assignment)
        members = tuple(new if each is old else each for each in kept.members)
        self.check_member_bytes(group.group_id, sum(map(size_of, members)))
        leader_id = new.member_id if kept.leader_id == old.member_id else kept.leader_id
        return (replace(kept, leader_id=leader_id, members=members),)

    # --- admission ---------------------------------------------------------------------------

    def identify(
        self, request: Join, fresh_id: str, old: ClassicMember | MemberKept | None
    ) -> ClassicMember:
        """The member that joins in place of `old`, with its ids; raises as `join`."""
        said = request.member
        self._check_session(said.session_timeout_ms)
        is_promised = (request.group_id, said.member_id) in self._promised
        if said.member_id and old is None and not is_promised:
            raise unknown_member(said.member_id)
        instance_id = said.instance_id if old is None else old.instance_id
        return replace(said, member_id=said.member_id or fresh_id, instance_id=instance_id)

    def promises_id(self, request: Join, fresh_id: str, ticket: int) -> bool:
        """Answer a Join that only fetches an id. Any other uses its promised id up."""
        said = request.member
        if said.member_id or said.instance_id or not request.takes_id_first:
            self._promised.pop((request.group_id, said.member_id), None)
            return False
        self._promised[request.group_id, fresh_id] = None
        if len(self._promised) > self._settings.promised_ids_max:
            del self._promised[next(iter(self._promised))]
        self.answer(ticket, Joined(fresh_id))
        return True

    def check_member_bytes(self, group_id: str, size: int) -> None:
        """Raise InvalidGroupError unless members of this size fit into a record."""
        self._check_bytes(group_id, "members", size, 0, self._settings.classic_members_bytes_max)

    def _group_of(self, sender: Sender) -> ClassicGroup:
        if (group := self.groups.get(sender.group_id)) is None:
            raise unknown_member(sender.member_id)
        return group

    def _new_group(self, request: Join, now_ms: int) -> ClassicGroup:
        other = self._others.get(request.group_id) or Group(request.group_id)
        empty = ClassicKept(other.group_id, other.highest_epoch, request.protocol_type, "", "", ())
        return ClassicGroup(empty, self._answers, now_ms)

    def _check_session(self, session_ms: int) -> None:
        low, high = self._settings.session_timeout_ms_min, self._settings.session_timeout_ms_max
        if not low <= session_ms <= high:
            raise InvalidGroupError(
                f"session.timeout.ms is {session_ms}",
                hint=f"this node takes {low} to {high}",
                code=ErrorCode.INVALID_SESSION_TIMEOUT,
            )

    def _check_room(self, group: ClassicGroup, member: ClassicMember, old: Seat | None) -> None:
        if old is None and len(group.seats) >= self._settings.members_max:
            raise full(group.group_id, len(group.seats))
        growth = size_of(member) - (0 if old is None else old.size)
        size = growth + sum(seat.size for seat in group.seats.values())
        self._check_bytes(
            group.group_id, "members", size, growth, self._settings.classic_members_bytes_max
        )

    def _check_bytes(self, group_id: str, what: str, size: int, growth: int, limit: int) -> None:
        subject = f"the {what} of group {group_id!r}"
        if size <= limit and growth > 0:
            subject = f"{group_id!r} and the classic groups that share its partition"
            size, limit = self.size + growth, self._settings.classic_bytes_max
            if has_room(
                group_id, growth, used=self.size, limit=limit, holdings=lambda: self.sizes_by_prefix
            ):
                return
        if size > limit:
            raise InvalidGroupError(
                f"{subject} need {size} bytes, and the limit is {limit}",
                hint="use fewer members, topics or assignors, or group.protocol=consumer",
                code=ErrorCode.GROUP_FULL,
            )
