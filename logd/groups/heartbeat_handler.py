"""Decides on heartbeats: a member joins its group, stays in it, or leaves it."""

from __future__ import annotations

from collections.abc import Mapping

from logd_wire.errors import (
    InvalidRequestError,
)

from logd.groups.classic.conversion import to_mixed
from logd.groups.classic.group import ClassicGroup
from logd.groups.classic.groups import ClassicGroups
from logd.groups.group import Group
from logd.groups.heartbeats import (
    check_heartbeat,
    check_instance,
    described_anew,
    joining_member,
    unreleased,
)
from logd.groups.membership import (
    Draft,
    describe_anew,
    join,
    remove,
    take_place,
)
from logd.groups.reconcile import NOTHING, advanced, gone_for_now
from logd.groups.records import (
    ClassicKey,
    CurrentMember,
    Forgotten,
    MemberKept,
    MemberState,
)
from logd.groups.refusals import fenced, full, unknown_member
from logd.groups.requests import (
    JOINING,
    LEAVING,
    LEAVING_STATIC,
    Decision,
    Heartbeat,
    HeartbeatReply,
)
from logd.groups.settings import GroupSettings
from logd.groups.subscriptions import Subscriptions
from logd.groups.watches import Watches


class HeartbeatHandler:
    """Turns heartbeats into records and replies; one for all groups.

    It reads the groups and never changes them: only the replay of its records does. It does start
    and renew the members' timers.
    """

    def __init__(
        self,
        settings: GroupSettings,
        subscriptions: Subscriptions,
        groups: Mapping[str, Group],
        watches: Watches,
        classic: ClassicGroups,
    ) -> None:
        self._settings = settings
        self._subscriptions = subscriptions
        self._groups = groups
        self._watches = watches
        self._classic = classic

    def handle(self, request: Heartbeat, now_ms: int) -> Decision[HeartbeatReply]:
        """Decide on one heartbeat; raises as `Groups.heartbeat`."""
        check_heartbeat(request, self._settings, self._subscriptions)
        if request.member_epoch == JOINING:
            return self._join(request, now_ms)
        if request.member_epoch in {LEAVING, LEAVING_STATIC}:
            return self._leave(request, now_ms)
        return self._stay(request, now_ms)

    def _stay(self, request: Heartbeat, now_ms: int) -> Decision[HeartbeatReply]:
        group, member, current = self._find(request)
        if group is None or member is None or current is None:
            raise unknown_member(request.member_id)
        if request.member_epoch != current.epoch:
            if request.member_epoch != current.previous_epoch or current.epoch == LEAVING_STATIC:
                raise fenced(request.member_id, request.member_epoch)
            # The answer did not reach it, or this is a late copy: it is told again, and what it
            # says does not count.
            self._check_hears(request, now_ms)
            self._watches.hear(request.group_id, request.member_id, now_ms)
            return Decision((), self._reply(request, member, current))
        self._watches.hear(request.group_id, request.member_id, now_ms)
        if current.state is MemberState.UNREVOKED:
            self._watches.told(member, now_ms)
        described = described_anew(member, request)
        if described.session_timeout_ms < member.session_timeout_ms:
            self._watches.begin(described, now_ms, heard=True)
        if described is not member:
            draft = Draft(group)
            describe_anew(draft, described, request.owned, self._subscriptions)
            return self._decided(request, group, draft, now_ms)
        target = group.targets.get(member.member_id, NOTHING)
        epoch = group.highest_epoch + 1
        step = advanced(current, target, group.owners, owned=request.owned, epoch=epoch)
        if step is None:
            return Decision((), self._reply(request, member, current))
        self._watches.stepped(request.group_id, request.member_id)
        self._watches.owing(member, step, target, now_ms)
        return Decision((step,), self._reply(request, member, step))

    def _join(self, request: Heartbeat, now_ms: int) -> Decision[HeartbeatReply]:
        group, before, current = self._find(request, joining=True)
        group = group or Group(request.group_id)
        member = joining_member(request, self._settings)
        if before is not None and current is not None and current.epoch != LEAVING_STATIC:
            return self._join_again(request, group, member, now_ms)
        if (classic := self._classic.groups.get(request.group_id)) is not None:
            return self._join_classic(request, Draft(group), classic, member, now_ms)
        draft = self._admitted(group, member)
        self._watches.begin(member, now_ms, heard=True)
        return self._decided(request, group, draft, now_ms)

    def _join_classic(
        self,
        request: Heartbeat,
        mixed: Draft,
        classic: ClassicGroup,
        member: MemberKept,
        now_ms: int,
    ) -> Decision[HeartbeatReply]:
        """The first member of this protocol makes a classic group mixed."""
        to_mixed(mixed, classic, self._subscriptions.topics)
        _check_not_classic(mixed.group, member.member_id)
        draft = self._admitted(mixed.group, member)
        self._classic.dissolve(request.group_id, now_ms)
        for member_id, seat in classic.seats.items():
            self._watches.begin(mixed.group.kept[member_id], seat.heard_ms, heard=True)
        self._watches.begin(member, now_ms, heard=True)
        joining = self._decided(request, mixed.group, draft, now_ms)
        ended = Forgotten(ClassicKey(request.group_id))
        return Decision((*mixed.records, ended, *joining.records), joining.reply)

    def _admitted(self, group: Group, member: MemberKept) -> Draft:
        draft = Draft(group)
        old_id = group.instances.get(member.instance_id) if member.instance_id else None
        if old_id is not None and old_id != member.member_id:
            self._check_released(group, old_id)
            take_place(draft, member, old_id, self._subscriptions)
        else:
            self._check_room(group, member)
            join(draft, member, self._subscriptions)
        return draft

    def _join_again(
        self, request: Heartbeat, group: Group, member: MemberKept, now_ms: int
    ) -> Decision[HeartbeatReply]:
        """A member joins that is in the group: it did not hear the answer, or it gave up waiting
        and everything it held, or this is a late copy. What it may hold stays its own, in a new
        epoch: what it said and committed before counts no longer."""
        check_instance(group, request)
        self._check_hears(request, now_ms)
        self._watches.begin(member, now_ms, heard=True)
        draft = Draft(group)
        describe_anew(draft, member, None, self._subscriptions)
        return self._decided(request, group, draft, now_ms)

    def _check_hears(self, request: Heartbeat, now_ms: int) -> None:
        if self._watches.is_deaf(request.group_id, request.member_id, now_ms):
            raise fenced(request.member_id, request.member_epoch)

    def _check_released(self, group: Group, old_id: str) -> None:
        if group.is_classic(old_id):
            # A static classic member stops without a word.
            return
        old = group.current.get(old_id)
        if old is not None and old.epoch != LEAVING_STATIC:
            member = group.kept[old_id]
            raise unreleased(member.instance_id, member.session_timeout_ms)

    def _check_room(self, group: Group, member: MemberKept) -> None:
        if member.member_id not in group.kept and len(group.kept) >= self._settings.members_max:
            raise full(group.group_id, len(group.kept))

    def _leave(self, request: Heartbeat, now_ms: int) -> Decision[HeartbeatReply]:
        """Leaving again, or leaving what one is not in, changes nothing."""
        group, member, current = self._find(request)
        session_ms = self._settings.session_timeout_ms_default
        reply = HeartbeatReply(request.member_id, request.member_epoch, 0, session_ms)
        if group is None or member is None:
            return Decision((), reply)
        if request.member_epoch == LEAVING or current is None:
            draft = Draft(group)
            remove(draft, (request.member_id,), self._subscriptions)
            self._watches.owing_in(draft.group, now_ms)
            return Decision(tuple(draft.records), reply)
        if not member.instance_id:
            raise InvalidRequestError(
                f"member {member.member_id!r} has no instance id, and cannot come back",
                hint="it leaves with epoch -1",
            )
        if current.epoch == LEAVING_STATIC:
            return Decision((), reply)
        target = group.targets.get(member.member_id, NOTHING)
        self._watches.hear(request.group_id, request.member_id, now_ms)
        gone = gone_for_now(current, target)
        self._watches.owing(member, gone, target, now_ms)
        return Decision((gone,), reply)

    def _find(
        self, request: Heartbeat, *, joining: bool = False
    ) -> tuple[Group | None, MemberKept | None, CurrentMember | None]:
        group = self._groups.get(request.group_id)
        if group is None:
            return None, None, None
        _check_not_classic(group, request.member_id)
        if request.instance_id is not None and not joining:
            check_instance(group, request)
        member_id = request.member_id
        return group, group.kept.get(member_id), group.current.get(member_id)

    def _decided(
        self, request: Heartbeat, group: Group, draft: Draft, now_ms: int
    ) -> Decision[HeartbeatReply]:
        member_id = request.member_id
        member, current = draft.group.kept[member_id], draft.group.current[member_id]
        self._watches.stepped(request.group_id, member_id)
        self._watches.owing_in(draft.group, now_ms)
        return Decision(tuple(draft.records), self._reply(request, member, current))

    def _reply(
        self, request: Heartbeat, member: MemberKept, current: CurrentMember
    ) -> HeartbeatReply:
        session_ms = member.session_timeout_ms
        return HeartbeatReply(
            member.member_id,
            current.epoch,
            self._settings.heartbeat_interval_ms(session_ms),
            session_ms,
            current.assigned if _may_lack_assignment(request, current) else None,
        )


def _may_lack_assignment(request: Heartbeat, current: CurrentMember) -> bool:
    if request.member_epoch != current.epoch:
        return True
    if not request.as_given:
        return False
    # Kafka's clients may take an epoch and set its assignment aside. They then describe themselves
    # again, or own less than they were given.
    is_described = request.topics is not None or request.pattern is not None
    return is_described or (request.owned is not None and not current.assigned <= request.owned)


def _check_not_classic(group: Group, member_id: str) -> None:
    if group.is_classic(member_id):
        raise InvalidRequestError(
            f"{member_id!r} is a classic member of group {group.group_id!r}",
            hint="join with another member id",
        )
