"""Groups in words that operators read."""

from __future__ import annotations

from collections.abc import Iterator

from logd.groups.classic import consumers
from logd.groups.classic.group import ClassicGroup, GroupPhase, Seat
from logd.groups.group import Group
from logd.groups.reconcile import NOTHING
from logd.groups.records import CurrentMember, MemberKept, MemberState
from logd.groups.requests import (
    LEAVING_STATIC,
    GroupDescription,
    GroupListing,
    MemberDescription,
)
from logd.groups.subscriptions import Topics
from logd.groups.watches import Watches
from logd.model.ids import TopicPartitionId


def state_of(group: Group) -> str:
    """`empty`, `assigning`, `reconciling` or `stable`."""
    if not group.kept:
        return "empty"
    if group.target_epoch != group.epoch:
        return "assigning"
    arrived = all(_arrived(group, current) for current in group.current.values())
    return "stable" if arrived else "reconciling"


def _arrived(group: Group, current: CurrentMember) -> bool:
    """Whether the member has all that it shall have; one that went for now waits for nothing."""
    if current.epoch == LEAVING_STATIC:
        return True
    target = group.targets.get(current.member_id, NOTHING)
    return current.state is MemberState.STABLE and current.assigned == target


def listed(group: Group | ClassicGroup) -> GroupListing:
    if isinstance(group, ClassicGroup):
        state, members = group.phase.value, len(group.seats)
        return GroupListing(group.group_id, state, members, group.generation, group.protocol_type)
    return GroupListing(group.group_id, state_of(group), len(group.kept), group.epoch)


def described(group: Group, watches: Watches, now_ms: int) -> GroupDescription:
    members = (group.kept[member_id] for member_id in sorted(group.kept))
    return GroupDescription(
        group_id=group.group_id,
        state=state_of(group),
        group_epoch=group.epoch,
        assignment_epoch=group.target_epoch,
        assignor=group.assignor,
        members=tuple(_member(group, member, watches, now_ms) for member in members),
    )


def _member(group: Group, member: MemberKept, watches: Watches, now_ms: int) -> MemberDescription:
    current = group.current.get(member.member_id)
    watch = watches.of(group.group_id, member.member_id)
    return MemberDescription(
        member_id=member.member_id,
        instance_id=member.instance_id or None,
        rack=member.rack,
        client_id=member.client_id,
        client_host=member.client_host,
        member_epoch=0 if current is None else current.epoch,
        state=MemberState.UNRELEASED.value if current is None else current.state.value,
        topics=member.topics,
        pattern=member.pattern,
        assigned=NOTHING if current is None else current.assigned,
        revoking=NOTHING if current is None else current.revoking,
        target=group.targets.get(member.member_id, NOTHING),
        session_timeout_ms=member.session_timeout_ms,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        silent_ms=-1 if watch is None or not watch.heard else now_ms - watch.heard_ms,
        is_classic=bool(member.protocols),
    )


def classic_described(group: ClassicGroup, topics: Topics, now_ms: int) -> GroupDescription:
    """The generation stands for every epoch, and the protocol for the assignor."""
    seats = (group.seats[member_id] for member_id in sorted(group.seats))
    return GroupDescription(
        group_id=group.group_id,
        state=group.phase.value,
        group_epoch=group.generation,
        assignment_epoch=group.generation,
        assignor=group.protocol,
        members=tuple(_classic_member(group, seat, topics, now_ms) for seat in seats),
        protocol_type=group.protocol_type,
    )


def classic_owners(group: ClassicGroup, topics: Topics) -> Iterator[tuple[TopicPartitionId, str]]:
    """Who got each partition in the assignment that is the last at this call."""
    protocol_type = group.protocol_type
    given = [(member_id, seat.member.assignment) for member_id, seat in group.seats.items()]
    return (
        (each, member_id)
        for member_id, assignment in given
        for each in _held(protocol_type, assignment, topics)
    )


def _held(protocol_type: str, assignment: bytes, topics: Topics) -> Iterator[TopicPartitionId]:
    return consumers.existing(consumers.assigned(protocol_type, assignment), topics)


def _classic_member(
    group: ClassicGroup, seat: Seat, topics: Topics, now_ms: int
) -> MemberDescription:
    member = seat.member
    held = frozenset(_held(group.protocol_type, member.assignment, topics))
    state = MemberState.UNREVOKED if seat.ticket is None else MemberState.UNRELEASED
    return MemberDescription(
        member_id=member.member_id,
        instance_id=member.instance_id or None,
        rack="",
        client_id=member.client_id,
        client_host=member.client_host,
        member_epoch=group.generation,
        state=(MemberState.STABLE if group.phase is GroupPhase.STABLE else state).value,
        topics=tuple(sorted(group.topics_of(member) or ())),
        pattern="",
        assigned=held,
        revoking=NOTHING,
        target=held,
        session_timeout_ms=member.session_timeout_ms,
        rebalance_timeout_ms=member.rebalance_timeout_ms,
        silent_ms=max(now_ms - seat.heard_ms, 0),
        metadata=member.metadata_for(group.protocol),
        assignment=member.assignment,
        is_classic=True,
    )
