"""A coordinator with the calls of classic members. Each returns its answer or error code."""

from __future__ import annotations

import itertools

from logd_wire.errors import LogdError

from logd.groups import Commit, OffsetToCommit
from logd.groups.classic.consumers import encode_subscription
from logd.groups.classic.requests import Join, Sender, Sync
from logd.groups.records import ClassicMember, key_of
from tests.unit.groups.rig import GROUP, REBALANCE_MS, SESSION_MS, Coordinator, topic_id

WAITS = "waits"
READS = encode_subscription(["orders"])


class Classic(Coordinator):
    """A member named "pod.1" is a process of the static member "pod"."""

    def __init__(self, **options):
        self._tickets = itertools.count()
        #: Member ids by ticket.
        self.open = {}
        #: The newest answer to each member's Join or Sync.
        self.told = {}
        super().__init__(**options)

    def failed_over(self):
        """The next coordinator, which reads the compacted log."""
        newest = {key_of(record): record for record in self.log}
        return Classic(
            log=newest.values(), settings=self.settings, now_ms=self.now_ms, wall_ms=self.wall_ms
        )

    def take(self, decision):
        reply = super().take(decision)
        for ticket, answer in self.groups.classic.take_answers():
            self.told[self.open.pop(ticket)] = getattr(answer, "code", answer)
        return reply

    def tick(self):
        if self.groups.next_deadline_ms() <= self.now_ms:
            super().tick()

    def _ask(self, handle, *arguments):
        try:
            return self.take(handle(*arguments))
        except LogdError as error:
            return error.code

    def wait(self, name, handle, *arguments):
        ticket = next(self._tickets)
        self.open[ticket] = name
        if refused := self._ask(handle, *arguments, ticket, self.now_ms):
            del self.open[ticket]
            return refused
        return WAITS if ticket in self.open else self.told[name]

    def enter(self, name, protocols="r", data=READS, *, new=True, group=GROUP, **options):
        """Each letter of `protocols` is a protocol."""
        offered = tuple((each, data) for each in protocols)
        member = ClassicMember(
            "" if new else name, _instance(name), "", "", REBALANCE_MS, SESSION_MS, offered
        )
        request = Join(group, "consumer", member, **options)
        return self.wait(name, self.groups.classic_handler.join, request, name)

    def again(self, name, *arguments):
        return self.enter(name, *arguments, new=False)

    def sync(self, name, generation, members=()):
        shares = tuple((each, f"{each}@{generation}".encode()) for each in members)
        return self.wait(
            name, self.groups.classic_handler.sync, Sync(_sender(name, generation), shares)
        )

    def beat(self, name, generation):
        return self._ask(
            self.groups.classic_handler.heartbeat, _sender(name, generation), self.now_ms
        )

    def leave(self, name):
        (outcome,) = self.take(
            self.groups.classic_handler.leave(GROUP, [(name, _instance(name))], self.now_ms)
        )
        return outcome and outcome.code

    def store(self, name, generation):
        offsets = (OffsetToCommit(topic_id("orders"), 0, 1),)
        request = Commit(GROUP, name, generation, offsets, 0, True, _instance(name))
        outcomes = self._ask(self.groups.commit, request, self.wall_ms)
        return outcomes[0] if isinstance(outcomes, tuple) else outcomes

    def names(self):
        return [each.member_id for each in self.members()] if self.groups.listing() else []


def _instance(name):
    return name.rpartition(".")[0]


def _sender(name, generation):
    return Sender(GROUP, name, _instance(name), generation)
