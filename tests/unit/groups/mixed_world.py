"""A seeded model of consumers of both protocols in one group. Each knows only what it was told."""

from __future__ import annotations

import random
import struct
from collections import Counter

from logd_wire.errors import ErrorCode, LogdError

from logd.groups import Commit, OffsetToCommit
from logd.groups.classic import consumers
from logd.groups.classic.requests import Joined, Sender, Sync, Synced
from tests.unit.groups.classic_rig import READS, WAITS, Classic
from tests.unit.groups.rig import GROUP, SESSION_MS, parts, topic_id

PARTITIONS = range(4)


def owning(*numbers):
    """A subscription of version 1."""
    listed = consumers.encode_assignment({"orders": numbers})[2:-4]
    return struct.pack(">h", 1) + READS[2:] + listed


def numbers_in(assignment):
    return set(consumers.assigned("consumer", assignment).get("orders", ()))


def sync(rig, name, generation, shares=None):
    encoded = [
        (each, consumers.encode_assignment({"orders": numbers}))
        for each, numbers in (shares or {}).items()
    ]
    request = Sync(Sender(GROUP, name, name.rpartition(".")[0], generation), tuple(encoded))
    return rig.wait(name, rig.groups.classic_handler.sync, request)


def commit(rig, name, epoch, numbers, transaction=None):
    """The codes of the refusals."""
    offsets = tuple(OffsetToCommit(topic_id("orders"), each, 1) for each in numbers)
    request = Commit(GROUP, name, epoch, offsets, 0, True, name.rpartition(".")[0], transaction)
    try:
        return {each.code for each in rig.take(rig.groups.commit(request, rig.wall_ms)) if each}
    except LogdError as error:
        return {error.code}


class Member:
    def __init__(self, world, instance):
        self.world, self.instance = world, instance
        self.name = world.new_name(instance)
        self.holds, self.allowed, self.epoch = set(), set(), 0

    def take(self, allowed):
        """Reads new partitions at once, and gives old ones up in a later step."""
        self.allowed = allowed
        self.holds |= allowed


class Modern(Member):
    def step(self, rig):
        if self.world.dice.random() < 0.5:
            self.holds &= self.allowed
        if self.epoch:
            told = rig.heartbeat(self.name, self.epoch, owned=parts("orders", *self.holds))
        else:
            told = rig.join(self.name, instance_id=self.instance or None)
        if not self.world.loses():
            self.epoch = told.member_epoch
            if told.assignment is not None:
                self.take({each.partition for each in told.assignment})

    def close(self, rig):
        rig.heartbeat(self.name, -2 if self.instance else -1)


class Old(Member):
    def __init__(self, world, instance):
        super().__init__(world, instance)
        self.next, self.has_id, self.shares = "join", False, None

    def step(self, rig):
        if self.next == WAITS:
            if self.name not in rig.open.values():
                self.hear(rig.told.get(self.name))
        elif self.next == "join":
            self.holds &= self.allowed if self.world.is_cooperative else set()
            if not self.has_id:
                self.name = self.world.new_name(self.instance)
            data = owning(*self.holds)
            self.hear(rig.enter(self.name, "r", data, new=not self.has_id, takes_id_first=True))
        elif self.next == "sync":
            self.hear(sync(rig, self.name, self.epoch, self.shares))
        elif refused := rig.beat(self.name, self.epoch):
            self.hear(refused)

    def hear(self, answer):
        self.next = WAITS if answer == WAITS else "join"
        if self.world.loses():
            return
        if isinstance(answer, Joined):
            self.has_id = True
            if answer.generation > 0:
                self.epoch, self.next = answer.generation, "sync"
                self.shares = self.assign(answer.members)
        elif isinstance(answer, Synced):
            self.take(numbers_in(answer.assignment))
            self.next = "beat" if self.holds == self.allowed else "join"
        elif answer not in {WAITS, None, ErrorCode.REBALANCE_IN_PROGRESS}:
            assert self.world.has_faults, f"{self.name} loses its partitions: {answer}"
            self.holds = set()
            self.has_id &= answer != ErrorCode.UNKNOWN_MEMBER

    def assign(self, members):
        """Round robin, leaving out what another member still owns."""
        names = sorted(each.member_id for each in members)
        owners = {
            number: each.member_id
            for each in members
            for number in consumers.owned(each.protocols[0][1]).get("orders", ())
        }
        return {
            name: [n for n in PARTITIONS[at :: len(names)] if owners.get(n, name) == name]
            for at, name in enumerate(names)
        }

    def close(self, rig):
        if not self.instance:
            rig.leave(self.name)


class World:
    """With faults, answers are lost, dynamic members crash and the coordinator fails."""

    def __init__(self, seed):
        self.dice, self.rig = random.Random(seed), Classic()
        self.is_cooperative, self.has_faults = bool(seed & 1), bool(seed & 2)
        self.is_calm, self._names = False, 0
        self.members = [Old(self, instance) for instance in ("", "", "pod")]
        #: How often the group became classic (True) or stopped being so (False).
        self.changes, self.is_classic = Counter(), True

    def new_name(self, instance):
        self._names += 1
        return f"{instance}.{self._names}" if instance else f"m{self._names}"

    def loses(self):
        return self.has_faults and not self.is_calm and self.dice.random() < 0.1

    def restart(self, at, kind):
        old = self.members[at]
        if old.instance or not self.loses():
            old.close(self.rig)
        self.members[at] = kind(self, old.instance)

    def run(self, steps):
        for _ in range(steps):
            member = self.dice.choice(self.members)
            member.step(self.rig)
            self.check(member)
            self.rig.after(SESSION_MS // 150)
            if self.loses() and self.loses():
                self.rig = self.rig.failed_over()

    def check(self, member):
        held = [number for each in self.members for number in each.holds]
        assert len(held) == len(set(held)), {each.name: each.holds for each in self.members}
        if self.is_classic != (GROUP in self.rig.groups.classic.groups):
            self.is_classic = not self.is_classic
            self.changes[self.is_classic] += 1
        if self.is_classic or not member.holds:
            return
        if not self.has_faults and getattr(member, "next", "") != WAITS:
            assert not commit(self.rig, member.name, member.epoch, member.holds)
        for number in set(held) - member.holds:
            assert commit(self.rig, member.name, member.epoch, [number])

    def settle(self):
        self.is_calm = True
        self.run(450 if self.has_faults else 200)
        self.is_calm = False
        assert sorted(len(each.holds) for each in self.members) == [1, 1, 2]
        assert self.rig.state() == "stable"
        assert self.is_classic == all(isinstance(each, Old) for each in self.members)
