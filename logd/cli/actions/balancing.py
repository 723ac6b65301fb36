"""What `logd cluster balance` does: add voters, move replicas, and transfer leaderships.

It stores nothing. Every run plans from the cluster as it is, so a second one resumes the first.
"""

from __future__ import annotations

import time
from collections import deque
from collections.abc import Sequence
from contextlib import suppress
from itertools import islice
from typing import TYPE_CHECKING, Any, Final

from logd_wire.errors import InvalidRequestError, UnknownTopicError
from logd_wire.names import GROUP_TOPIC
from logd_wire.words import counted

from logd.cli.actions import leader_moves, replica_moves, voter_changes
from logd.cli.actions.replica_moves import Parts
from logd.cli.options import Invocation
from logd.cli.terminal.output import emit
from logd.cli.terminal.status_line import StatusLine
from logd.model.names import TRANSACTION_TOPIC
from logd.model.units import rough_size
from logd.reports.balance import Balance, balance_document, copies_for, parts_of, plan_balance
from logd.reports.drain import Handover, Plan
from logd.reports.nodes import IN_SERVICE, state_of

if TYPE_CHECKING:
    from logd_client import Admin, MemberInfo, TopicInfo

#: Each change holds up its partition's clients for a moment, so only this part of all partitions
#: begins to change at a time: one at least.
_AT_ONCE_SHARE: Final = 0.02
_AT_ONCE_MAX: Final = 200
#: So many moves may always be under way, so that one long copy does not hold up the others.
_MOVING_MIN: Final = 2
#: Later plans take in the topics and nodes that came meanwhile. Those may never stop coming.
_PLANS_MAX: Final = 3
#: How long a node may need to catch up before it can vote or lead.
CATCH_UP_SECONDS = 60.0


def balance(
    invocation: Invocation, admin: Admin, replicas: int, rate: int | None, *, dry_run: bool
) -> None:
    """`logd cluster balance`; `rate` is in bytes a second."""
    _check_sees_internal_topics(admin)
    topics, members = _topics(admin), admin.describe_cluster().members
    plan = plan_balance(topics, members, replicas)
    document = balance_document(topics, members, plan, dry_run=dry_run)
    invocation.say(_in_words(document) if any(plan) else "nothing to move")
    for note in document["notes"]:
        invocation.say(f"note: {note}")
    if not dry_run:
        for plans in range(1, _PLANS_MAX + 1):
            _carry_out(invocation, admin, plan, parts_of(topics), rate)
            planned = _extent(topics, members)
            topics, members = _topics(admin), admin.describe_cluster().members
            if _extent(topics, members) <= planned:
                invocation.say("the cluster is balanced")
                break
            if plans < _PLANS_MAX:
                plan = plan_balance(topics, members, replicas)
        else:
            invocation.say("the cluster is balanced, except for the partitions created last")
    elif plan.moves:
        replica_moves.tell_plan(invocation, plan.moves)
    _emit(invocation, document)


def _check_sees_internal_topics(admin: Admin) -> None:
    """A listing leaves out what the caller may not describe, and rules for `*` do not cover these.
    They would stay on their nodes in silence."""
    for name in (GROUP_TOPIC, TRANSACTION_TOPIC):
        with suppress(UnknownTopicError):
            admin.describe_topic(name)


def _topics(admin: Admin) -> list[TopicInfo]:
    return admin.list_topics(include_internal=True, brief=True)


def _extent(topics: Sequence[TopicInfo], members: Sequence[MemberInfo]) -> set[object]:
    """The partitions and nodes that a plan covers."""
    nodes = (each.id for each in members if state_of(each) == IN_SERVICE)
    return {*nodes, *((topic.id, len(topic.partitions)) for topic in topics)}


def _carry_out(
    invocation: Invocation, admin: Admin, plan: Balance, parts: Parts, rate: int | None
) -> None:
    for number in plan.new_voters:
        voter_changes.make_voter(invocation, admin, number, CATCH_UP_SECONDS)
    at_once = min(max(int(_AT_ONCE_SHARE * len(parts)), 1), _AT_ONCE_MAX)
    moves = _Moves(admin, plan.moves, at_once, rate)
    replica_moves.wait_for_moves(invocation, moves.advance, moves.waiting)
    _transfer_leaders(invocation, admin, at_once)


class _Moves:
    """The moves of a plan, which begin as earlier ones end."""

    def __init__(self, admin: Admin, plan: Plan, at_once: int, rate: int | None) -> None:
        self._admin = admin
        self._at_once = at_once
        self._rate = rate
        self._next_at = 0.0
        #: None when it is outdated. A listing makes every node measure all its partitions.
        self._listed: Parts | None = None
        # By partition number, so that the clients of one topic do not meet all its moves at once.
        self.waiting = deque(sorted(plan.items(), key=lambda move: move[0][1]))

    def advance(self) -> Parts:
        """Begin the moves that there is room for; returns the partitions that are moving."""
        moving = self._admin.list_reassignments()
        if self._rate:
            # The pauses follow the partitions' sizes, which change during a long balance.
            self._listed = None
        begun: Plan = {}
        now = time.monotonic()
        self._next_at = max(self._next_at, now - replica_moves.LOOK_SECONDS)
        room = min(self._at_once, max(self._at_once, _MOVING_MIN) - len(moving))
        while self.waiting and len(begun) < room and self._next_at <= now:
            key, target = self.waiting.popleft()
            if self._listed is None:
                self._listed = parts_of(_topics(self._admin))
            if part := self._listed.get(key):
                begun[key] = target
                if self._rate:
                    self._next_at += copies_for(part, target) * part.size_bytes / self._rate
        with suppress(UnknownTopicError):
            return moving | self._admin.reassign_partitions(begun)
        # A topic was deleted since the listing. The other moves have begun.
        self._listed = None
        return self._admin.list_reassignments()


def _transfer_leaders(invocation: Invocation, admin: Admin, at_once: int) -> None:
    """Let the preferred leaders lead. The controller would, but only after minutes."""
    line = StatusLine(invocation, tells=True)
    deadline = time.monotonic() + CATCH_UP_SECONDS
    try:
        while True:
            parts = parts_of(_topics(admin)).items()
            left = [(key, p) for key, p in parts if p.leader != p.replicas[0] and not p.target]
            if not left:
                return
            line.write(f"{counted(len(left), 'leadership')} to transfer")
            left.sort(key=lambda each: each[0][1])
            ready = ((key, p.replicas[0]) for key, p in left if p.replicas[0] in p.isr)
            handover = Handover(dict(islice(ready, at_once)), [], [])
            if leader_moves.transfer(invocation, admin, handover).successors:
                deadline = time.monotonic() + CATCH_UP_SECONDS
            elif time.monotonic() >= deadline:
                raise InvalidRequestError(
                    f"the preferred leader of {counted(len(left), 'partition')} is not in sync",
                    hint="it will lead once it is: `logd cluster partitions --under-replicated`",
                )
            time.sleep(replica_moves.LOOK_SECONDS)
    finally:
        line.clear()


def _in_words(document: dict[str, Any]) -> str:
    copies = f"{counted(document['copies'], 'replica')} ({rough_size(document['copied_bytes'])})"
    said = f"{copies} to copy, {counted(len(document['leaders']), 'leadership')} to transfer"
    return said + "".join(f", node {number} to vote" for number in document["new_voters"])


def _emit(invocation: Invocation, document: dict[str, Any]) -> None:
    rows = [
        [
            node["id"],
            node["rack"] or None,
            f"{node['replicas_before']} -> {node['replicas']}",
            f"{node['leaders_before']} -> {node['leaders']}",
            f"{rough_size(node['bytes_before'])} -> {rough_size(node['bytes'])}",
        ]
        for node in document["nodes"]
    ]
    emit(
        invocation,
        document=document,
        tables=[("nodes", ["NODE", "RACK", "REPLICAS", "LEADERS", "SIZE"], rows)],
        names=[f"{move['topic']}:{move['partition']}" for move in document["moves"]],
    )
