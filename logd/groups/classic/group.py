"""The states of one classic group. A method that raises has changed nothing."""

from __future__ import annotations

from collections import Counter
from collections.abc import Iterable
from dataclasses import dataclass, replace
from enum import Enum
from typing import Final

from logd_wire.errors import ErrorCode, InvalidGroupError

from logd.groups.classic.consumers import assigned, owned, subscribed
from logd.groups.classic.requests import Answers, Join, Joined, MemberReply, Sender, Sync, Synced
from logd.groups.records import ClassicKept, ClassicMember
from logd.groups.refusals import illegal_generation, rebalancing, replaced, unknown_member
from logd.model.ids import TopicId

#: A new group waits for more members: briefly after the first, longer after each further one.
FIRST_WAIT_MS: Final = 100
FURTHER_WAIT_MS: Final = 500
GATHERING_MS_MAX: Final = 3_000
_MEMBER_OVERHEAD_BYTES: Final = 48
_PROTOCOL_OVERHEAD_BYTES: Final = 16


class GroupPhase(Enum):
    """The values are what descriptions show."""

    JOINING = "reconciling"
    SYNCING = "assigning"
    STABLE = "stable"


@dataclass(slots=True)
class Seat:
    """A member, and what the coordinator remembers of it."""

    member: ClassicMember
    #: `size_of(member)`.
    size: int
    heard_ms: int
    #: Of its waiting Join or Sync, according to the phase. The session does not run meanwhile.
    ticket: int | None = None


def size_of(member: ClassicMember) -> int:
    """More than the bytes that a member takes in the record, without its assignment."""
    texts = member.member_id + member.instance_id + member.client_id + member.client_host
    protocols = sum(
        _PROTOCOL_OVERHEAD_BYTES + len(name.encode()) + len(metadata)
        for name, metadata in member.protocols
    )
    return _MEMBER_OVERHEAD_BYTES + len(texts.encode()) + protocols


class ClassicGroup:
    """Resumes the generation `kept`, and appends the answers that are due to `answers`."""

    def __init__(self, kept: ClassicKept, answers: Answers, now_ms: int) -> None:
        self.group_id = kept.group_id
        self.protocol_type = kept.protocol_type
        self.protocol = kept.protocol
        self.generation = kept.generation
        #: An earlier coordinator may have begun later generations than this, and stored none.
        self._resumed_generation = kept.generation if kept.members else None
        self.phase = GroupPhase.STABLE
        self.seats = {each.member_id: Seat(each, size_of(each), now_ms) for each in kept.members}
        #: New topics whose deleted namesakes were assigned in this generation.
        self.recreated: set[TopicId] = set()
        self._instances = {m.instance_id: m.member_id for m in kept.members if m.instance_id}
        #: How many members support each protocol.
        self._support = Counter(name for each in kept.members for name, _ in each.protocols)
        self._leader_id = kept.leader_id
        self._answers = answers
        self._phase_ends_ms = now_ms
        #: The latest end of the wait for a new group's members; None: that wait is over.
        self._gathers_until_ms = None if kept.members else now_ms + GATHERING_MS_MAX
        if kept.members and not kept.leader_id:
            # The node assigned this generation, while the group was mixed.
            self._enter(GroupPhase.JOINING, now_ms)

    # --- checks ------------------------------------------------------------------------------

    def seat_of(self, member_id: str, instance_id: str) -> Seat | None:
        """The seat under these ids, one of which may be empty; raises InstanceIdError."""
        if not instance_id:
            return self.seats.get(member_id)
        holder = self._instances.get(instance_id)
        if holder is not None and member_id not in {"", holder}:
            raise replaced(instance_id)
        return None if holder is None else self.seats[holder]

    def current(self, sender: Sender) -> Seat:
        """The seat of a member that knows the generation; raises RebalanceError."""
        seat = self.seat_of(sender.member_id, sender.instance_id)
        if seat is None or not sender.member_id:
            raise unknown_member(sender.member_id)
        if sender.generation != self.generation:
            raise illegal_generation(self.generation, sender.generation)
        return seat

    def _current_or_ahead(self, sender: Sender) -> Seat:
        """As `current`, but a member of a generation that was never stored only has to join again.

        It got no assignment there. ILLEGAL_GENERATION would make it drop its partitions.
        """
        is_ahead = sender.generation > self.generation == self._resumed_generation
        seat = self.current(sender._replace(generation=self.generation) if is_ahead else sender)
        if is_ahead:
            raise rebalancing()
        return seat

    def check_commit(self, sender: Sender) -> None:
        """Members commit while JOINING too, before they give their partitions up."""
        self._current_or_ahead(sender)
        if self.phase is GroupPhase.SYNCING:
            raise rebalancing()

    def check_protocols(self, request: Join, seat: Seat | None) -> None:
        """Raise InvalidGroupError unless the member has a protocol that all others have."""
        before = {} if seat is None else dict(seat.member.protocols)
        others = len(self.seats) - (seat is not None)
        names = [name for name, _ in request.member.protocols]
        if request.protocol_type != self.protocol_type or not any(
            self._support[name] - (name in before) == others for name in names
        ):
            raise self._inconsistent(request.protocol_type, names)

    def _inconsistent(self, protocol_type: str | None, names: list[str]) -> InvalidGroupError:
        common = [name for name, count in self._support.items() if count == len(self.seats)]
        return InvalidGroupError(
            f"group {self.group_id!r} uses the {self.protocol_type!r} protocols {common}, and a"
            f" member offers the {protocol_type!r} protocols {names}",
            hint="give all members a common partition.assignment.strategy",
            code=ErrorCode.INCONSISTENT_GROUP_PROTOCOL,
        )

    # --- events ------------------------------------------------------------------------------

    def join(self, request: Join, old: Seat | None, ticket: int, now_ms: int) -> None:
        """Seat a member that passed `check_protocols`, in place of `old`."""
        member, leader_before = request.member, self._leader_id
        if old is not None:
            member = replace(member, assignment=old.member.assignment)
            is_same = old.member.member_id == member.member_id
            self._unseat(old, rebalancing() if is_same else replaced(member.instance_id), now_ms)
            if old.member.member_id == self._leader_id:
                self._leader_id = member.member_id
        seat = self._seat(member, now_ms)
        if old is None or not self._keeps_generation(old.member, member):
            self.rebalance(now_ms)
            seat.ticket = ticket
            if old is None and self._gathers_until_ms is not None:
                wait_ms = FURTHER_WAIT_MS if len(self.seats) > 1 else FIRST_WAIT_MS
                self._phase_ends_ms = min(now_ms + wait_ms, self._gathers_until_ms)
            self._proceed_if_all_joined(now_ms)
        elif leader_before == self._leader_id or request.can_skip_assignment:
            skip = leader_before != self._leader_id
            self._answers.append((ticket, self._joined(member, self._leader_id, skip=skip)))
        else:
            # A restarted leader must not assign, so an older client is not told that it leads.
            self._answers.append((ticket, self._joined(member, leader_before)))

    def _keeps_generation(self, old: ClassicMember, new: ClassicMember) -> bool:
        if self.phase is GroupPhase.JOINING:
            return False
        if old.member_id == new.member_id:
            # The leader of a stable group joins in order to assign again.
            reassigns = self.phase is GroupPhase.STABLE and new.member_id == self._leader_id
            return old.protocols == new.protocols and not reassigns
        # The metadata of a restarted member differ anyway, because they list what it owns.
        return (
            self.phase is GroupPhase.STABLE
            and self._vote() == self.protocol
            and self.topics_of(old) == self.topics_of(new)
            and not self._owes_second_round(old)
        )

    def _owes_second_round(self, member: ClassicMember) -> bool:
        """Whether a cooperative leader has left partitions unassigned until this member rejoins."""
        claimed = owned(member.metadata_for(self.protocol))
        left = {(name, number) for name in claimed for number in claimed[name]}
        for each in (member, *self._members()):
            if not left:
                break
            given = assigned(self.protocol_type, each.assignment)
            left -= {(name, number) for name in given for number in given[name]}
        return bool(left)

    def sync(self, request: Sync, ticket: int, now_ms: int) -> ClassicKept | None:
        """Returns the record of the generation if this request completes it."""
        seat = self._current_or_ahead(request.sender)
        same_type = request.protocol_type in {None, self.protocol_type}
        if not same_type or request.protocol not in {None, self.protocol}:
            raise self._inconsistent(request.protocol_type, [request.protocol or ""])
        if self.phase is GroupPhase.JOINING:
            raise rebalancing()
        self._answer(seat, rebalancing(), now_ms)
        seat.ticket = ticket
        if self.phase is GroupPhase.STABLE:
            self._answer_sync(seat, now_ms)
        elif seat.member.member_id == self._leader_id:
            return self._assign(dict(request.assignments), now_ms)
        return None

    def heartbeat(self, sender: Sender, now_ms: int) -> None:
        """Renew the session. REBALANCE_IN_PROGRESS, raised after that, tells the member to join."""
        self._current_or_ahead(sender).heard_ms = now_ms
        if self.phase is GroupPhase.JOINING:
            raise rebalancing()

    def remove(self, seats: Iterable[Seat], now_ms: int) -> None:
        for seat in list(seats):
            self._unseat(seat, unknown_member(seat.member.member_id), now_ms)
        if self.seats:
            self.rebalance(now_ms)
            self._proceed_if_all_joined(now_ms)

    def dissolve(self, now_ms: int) -> None:
        """The group becomes mixed: answer those who wait. Not every client retries a refused
        Join, and a new member learns its id from the answer."""
        for member_id, seat in self.seats.items():
            joined = Joined(member_id, max(self.generation, 1), seat.member.protocols[0][0])
            self._answer(
                seat, joined if self.phase is GroupPhase.JOINING else rebalancing(), now_ms
            )

    def tick(self, now_ms: int) -> None:
        """Remove members whose time is over, and end a phase whose time is."""
        is_late = self.phase is not GroupPhase.STABLE and now_ms >= self._phase_ends_ms
        ends_joining = is_late and self.phase is GroupPhase.JOINING
        gone = [
            seat
            for seat in self._silent()
            if seat.heard_ms + seat.member.session_timeout_ms <= now_ms
            # A static member that misses a rebalance stays until its session ends.
            or (is_late and not (ends_joining and seat.member.instance_id))
        ]
        if gone:
            self.remove(gone, now_ms)
        if ends_joining and self.seats and self.phase is GroupPhase.JOINING:
            self._begin_generation(now_ms)

    def deadline_ms(self) -> int:
        """When `tick` is due. Heartbeats only postpone it."""
        ends = [seat.heard_ms + seat.member.session_timeout_ms for seat in self._silent()]
        return min(ends if self.phase is GroupPhase.STABLE else [*ends, self._phase_ends_ms])

    def subscribes_to(self, topic: str) -> bool:
        # The search in the bytes spares most members the parsing.
        name = topic.encode()
        return any(
            name in member.metadata_for(self.protocol) and topic in (self.topics_of(member) or ())
            for member in self._members()
        )

    def topics_of(self, member: ClassicMember) -> frozenset[str] | None:
        """The topics that a member reads; None: unknown."""
        return subscribed(self.protocol_type, member.metadata_for(self.protocol))

    # --- transitions -------------------------------------------------------------------------

    def _enter(self, phase: GroupPhase, now_ms: int) -> None:
        self.phase = phase
        self._phase_ends_ms = now_ms + max(each.rebalance_timeout_ms for each in self._members())

    def rebalance(self, now_ms: int) -> None:
        if self.phase is not GroupPhase.JOINING:
            for seat in self.seats.values():
                self._answer(seat, rebalancing(), now_ms)
            self._enter(GroupPhase.JOINING, now_ms)

    def _proceed_if_all_joined(self, now_ms: int) -> None:
        if self._gathers_until_ms is None and not self._silent():
            self._begin_generation(now_ms)

    def _begin_generation(self, now_ms: int) -> None:
        joined = [member_id for member_id, seat in self.seats.items() if seat.ticket is not None]
        if not joined:
            # Only absent static members are left, and none of them can assign.
            self._enter(GroupPhase.JOINING, now_ms)
            return
        if self._leader_id not in joined:
            self._leader_id = joined[0]
        self.generation += 1
        self.recreated.clear()
        self.protocol = self._vote()
        self._gathers_until_ms = None
        self._enter(GroupPhase.SYNCING, now_ms)
        for seat in self.seats.values():
            self._answer(seat, self._joined(seat.member, self._leader_id), now_ms)

    def _vote(self) -> str:
        """Of the protocols that all support, the first choice of most. A tie changes nothing."""
        votes = Counter(
            next(name for name, _ in each.protocols if self._support[name] == len(self.seats))
            for each in self._members()
        )
        return max(votes, key=lambda name: (votes[name], name == self.protocol))

    def _assign(self, assignments: dict[str, bytes], now_ms: int) -> ClassicKept:
        self.phase = GroupPhase.STABLE
        for member_id, seat in self.seats.items():
            seat.member = replace(seat.member, assignment=assignments.get(member_id, b""))
            self._answer_sync(seat, now_ms)
        return ClassicKept(
            self.group_id,
            self.generation,
            self.protocol_type,
            self.protocol,
            self._leader_id,
            self._members(),
        )

    # --- seats and answers -------------------------------------------------------------------

    def _members(self) -> tuple[ClassicMember, ...]:
        return tuple(seat.member for seat in self.seats.values())

    def _silent(self) -> list[Seat]:
        return [seat for seat in self.seats.values() if seat.ticket is None]

    def _seat(self, member: ClassicMember, now_ms: int) -> Seat:
        seat = self.seats[member.member_id] = Seat(member, size_of(member), now_ms)
        self._support.update(name for name, _ in member.protocols)
        if member.instance_id:
            self._instances[member.instance_id] = member.member_id
        return seat

    def _unseat(self, seat: Seat, answer: MemberReply, now_ms: int) -> None:
        self._answer(seat, answer, now_ms)
        del self.seats[seat.member.member_id]
        self._support -= Counter(name for name, _ in seat.member.protocols)
        self._instances.pop(seat.member.instance_id, None)

    def _joined(self, member: ClassicMember, leader_id: str, *, skip: bool = False) -> Joined:
        members = self._members() if member.member_id == leader_id else ()
        return Joined(member.member_id, self.generation, self.protocol, leader_id, members, skip)

    def _answer_sync(self, seat: Seat, now_ms: int) -> None:
        synced = Synced(self.protocol_type, self.protocol, seat.member.assignment)
        self._answer(seat, synced, now_ms)

    def _answer(self, seat: Seat, answer: MemberReply, now_ms: int) -> None:
        if seat.ticket is not None:
            self._answers.append((seat.ticket, answer))
            seat.ticket, seat.heard_ms = None, now_ms
