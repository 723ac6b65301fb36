"""Decides on the requests of classic members, in classic groups and in mixed ones.

In a mixed group the node assigns, and a classic member's generation is its member epoch:

    Heartbeat   REBALANCE_IN_PROGRESS if the member has partitions to give up or to take
    Join        says what the member still holds, and takes its next step; there is no barrier
    Sync        tells what the member may hold

Once only classic members are left, each joins into the group's epoch. The Sync that finds them
all there makes the group classic, with that epoch as its generation.
"""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from dataclasses import replace

from logd_wire.errors import ErrorCode, InvalidGroupError, LogdError, RebalanceError

from logd.groups.classic.consumers import CONSUMER, subscribed
from logd.groups.classic.conversion import assignment_of, claimed, member_record, to_classic
from logd.groups.classic.group import size_of
from logd.groups.classic.groups import ClassicGroups
from logd.groups.classic.requests import Join, Joined, Sender, Sync, Synced
from logd.groups.group import Group
from logd.groups.heartbeats import unreleased
from logd.groups.membership import Draft, join, redescribe, remove, take_place
from logd.groups.reconcile import NOTHING, advanced, joined, rejoined
from logd.groups.records import CurrentMember, MemberKept, MemberState, Partitions
from logd.groups.refusals import full, illegal_generation, rebalancing, replaced, unknown_member
from logd.groups.requests import LEAVING_STATIC, Decision
from logd.groups.settings import GroupSettings
from logd.groups.subscriptions import Subscriptions
from logd.groups.watches import Watches


class ClassicHandler:
    """Serves the classic members of mixed groups, and passes the others on to `ClassicGroups`."""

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

    def join(self, request: Join, fresh_id: str, ticket: int, now_ms: int) -> Decision[None]:
        """As `ClassicGroups.join`."""
        if (group := self._node_assigned(request.group_id)) is None:
            return self._classic.join(request, fresh_id, ticket, now_ms)
        old = _named(group, request.member.member_id, request.member.instance_id)
        said = self._classic.identify(request, fresh_id, old)
        self._classic.check_member_bytes(group.group_id, size_of(said))
        member = member_record(group.group_id, said, filter(request.may_read, _topics(request)))
        self._check_admits(group, member, old)
        if self._classic.promises_id(request, fresh_id, ticket):
            return Decision((), None)
        draft = Draft(group)
        if old is None:
            join(draft, member, self._subscriptions)
        elif old.member_id != member.member_id:
            take_place(draft, member, old.member_id, self._subscriptions)
        else:
            redescribe(draft, member, self._subscriptions)
        step = _step(draft.group, member.member_id, claimed(said, self._subscriptions.topics))
        draft.add(step)
        self._watch(member, group.current.get(member.member_id), draft.group, now_ms)
        self._classic.answer(ticket, Joined(member.member_id, step.epoch, member.protocols[0]))
        return Decision(tuple(draft.records), None)

    def sync(self, request: Sync, ticket: int, now_ms: int) -> Decision[None]:
        """As `ClassicGroups.sync`. A mixed group ignores the assignments of a former leader."""
        if (group := self._node_assigned(request.sender.group_id)) is None:
            return self._classic.sync(request, ticket, now_ms)
        member, current = classic_member(group, request.sender)
        protocol = request.protocol or member.protocols[0]
        if request.protocol_type not in {None, CONSUMER} or protocol not in member.protocols:
            raise _inconsistent(group.group_id, "syncs with a protocol that it did not join with")
        self._watches.hear(group.group_id, member.member_id, now_ms)
        is_outdated = not current.revoking and _has_to_join(group, current)
        if is_outdated or request.sender.generation != current.epoch:
            raise rebalancing()
        decision = self._make_classic(group, now_ms) if _has_gathered(group) else Decision((), None)
        assignment = assignment_of(current, self._subscriptions)
        self._classic.answer(ticket, Synced(CONSUMER, protocol, assignment))
        return decision

    def heartbeat(self, sender: Sender, now_ms: int) -> Decision[None]:
        """Raises RebalanceError if the member has to join again."""
        if (group := self._node_assigned(sender.group_id)) is None:
            return self._classic.heartbeat(sender, now_ms)
        member, current = classic_member(group, sender)
        self._watches.hear(group.group_id, member.member_id, now_ms)
        if _has_to_join(group, current):
            self._watches.told(member, now_ms)
            raise rebalancing()
        if sender.generation != current.epoch:
            raise rebalancing()
        return Decision((), None)

    def hear(self, group_id: str, member_id: str, now_ms: int) -> None:
        """Renew the session of a classic member whose commit was accepted."""
        if (group := self._node_assigned(group_id)) is None:
            self._classic.hear(group_id, member_id, now_ms)
        elif group.is_classic(member_id):
            self._watches.hear(group_id, member_id, now_ms)

    def leave(
        self, group_id: str, members: Iterable[tuple[str, str]], now_ms: int
    ) -> Decision[list[LogdError | None]]:
        """As `ClassicGroups.leave`. Of the other members, it removes only absent static ones."""
        if (group := self._node_assigned(group_id)) is None:
            return self._classic.leave(group_id, members, now_ms)
        outcomes: list[LogdError | None] = []
        leaving = []
        for member_id, instance_id in members:
            try:
                member = _named(group, member_id, instance_id)
            except RebalanceError as error:
                outcomes.append(error)
                continue
            if member is None or not _is_replaceable(group, member):
                outcomes.append(unknown_member(member_id))
            else:
                outcomes.append(None)
                leaving.append(member.member_id)
        if not leaving:
            return Decision((), outcomes)
        draft = Draft(group)
        remove(draft, leaving, self._subscriptions)
        self._watches.owing_in(draft.group, now_ms)
        return Decision(tuple(draft.records), outcomes)

    def _node_assigned(self, group_id: str) -> Group | None:
        group = self._groups.get(group_id)
        return group if group is not None and group.kept else None

    def _check_admits(self, group: Group, member: MemberKept, old: MemberKept | None) -> None:
        if old is None:
            if len(group.kept) >= self._settings.members_max:
                raise full(group.group_id, len(group.kept))
        elif old.member_id == member.member_id and not old.protocols:
            raise unknown_member(member.member_id)
        elif not _is_replaceable(group, old):
            raise unreleased(old.instance_id, old.session_timeout_ms)
        # The classic members need a common assignor when they are left alone.
        others = (each.protocols for each in group.kept.values() if each is not old)
        if not set(member.protocols).intersection(*filter(None, others)):
            offered = list(member.protocols)
            raise _inconsistent(group.group_id, f"offers only {offered}, which others lack")

    def _watch(
        self, member: MemberKept, before: CurrentMember | None, group: Group, now_ms: int
    ) -> None:
        """Set the timers after a join. One that gives nothing up gains no time."""
        revoking = group.current[member.member_id].revoking
        self._watches.begin(member, now_ms, heard=True)
        if before is None or before.revoking.isdisjoint(revoking):
            self._watches.stepped(member.group_id, member.member_id)
        self._watches.owing_in(group, now_ms)
        if revoking:
            self._watches.told(member, now_ms)

    def _make_classic(self, group: Group, now_ms: int) -> Decision[None]:
        kept = to_classic(group, self._subscriptions)
        self._classic.adopt(kept, now_ms)
        draft = Draft(group)
        remove(draft, group.kept, self._subscriptions)
        return Decision((kept, *draft.records), None)


def classic_member(group: Group, sender: Sender) -> tuple[MemberKept, CurrentMember]:
    """A classic member that names its epoch or the one before; raises RebalanceError."""
    member = _named(group, sender.member_id, sender.instance_id)
    current = group.current.get(sender.member_id)
    if member is None or current is None or not member.protocols:
        raise unknown_member(sender.member_id)
    if sender.generation not in {current.epoch, current.previous_epoch}:
        raise illegal_generation(current.epoch, sender.generation)
    return member, current


def _named(group: Group, member_id: str, instance_id: str) -> MemberKept | None:
    """The member under these ids, one of which may be empty; raises InstanceIdError."""
    holder = group.instances.get(instance_id) if instance_id else member_id
    if holder is None:
        return None
    if member_id not in {"", holder}:
        raise replaced(instance_id)
    return group.kept.get(holder)


def _is_replaceable(group: Group, member: MemberKept) -> bool:
    current = group.current.get(member.member_id)
    return bool(member.protocols) or current is None or current.epoch == LEAVING_STATIC


def _topics(request: Join) -> frozenset[str]:
    topics = subscribed(request.protocol_type, request.member.protocols[0][1])
    if topics is None:
        what = f"of the protocol type {request.protocol_type!r} sends no consumer's subscription"
        raise _inconsistent(request.group_id, what)
    return topics


def _step(group: Group, member_id: str, owned: Partitions) -> CurrentMember:
    current = group.current.get(member_id) or joined(group.group_id, member_id)
    target = group.targets.get(member_id, NOTHING)
    step = rejoined(current, target, group.owners, owned=owned, epoch=group.highest_epoch + 1)
    if not _is_all_classic(group):
        return step
    # A classic group does not check who owns what is committed. So a member gets the future
    # generation only when it has nothing left to give up.
    return replace(step, epoch=current.epoch if step.revoking else group.epoch)


def _has_to_join(group: Group, current: CurrentMember) -> bool:
    if current.revoking:
        return True
    if _is_all_classic(group):
        return current.epoch != group.epoch
    target = group.targets.get(current.member_id, NOTHING)
    step = advanced(current, target, group.owners, owned=None, epoch=0)
    # A join stops an eager member, which is not worth it merely to begin waiting.
    return step is not None and (
        step.assigned != current.assigned or step.state is MemberState.STABLE
    )


def _is_all_classic(group: Group) -> bool:
    return all(member.protocols for member in group.kept.values())


def _has_gathered(group: Group) -> bool:
    """Whether all members are classic, and share the group's epoch."""
    steps = map(group.current.get, group.kept)
    return _is_all_classic(group) and all(each and each.epoch == group.epoch for each in steps)


def _inconsistent(group_id: str, what: str) -> InvalidGroupError:
    return InvalidGroupError(
        f"the node assigns the partitions of group {group_id!r}, and a classic member {what}",
        hint="use consumers with a common partition.assignment.strategy, or another group",
        code=ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
    )
