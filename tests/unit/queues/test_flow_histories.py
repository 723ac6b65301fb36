"""Random histories of schedules and flows: each step fits the twin, and no parent hangs."""

from __future__ import annotations

import itertools
from collections import Counter

import pytest

from logd.model.queue_config import KEEP_ALL
from logd.model.work import JobFailure
from logd.queues.steps import JobState, Kind
from logd.testing.rng import SimRng
from tests.support.flows import flow, node, schedule
from tests.support.samples import long_case
from tests.unit.queues.flow_twin import EFFECTS, QUEUE_IDS, FlowRig

ACTS = {"add": 2, "move": 10, "work": 4, "tick": 1, "wait": 1, "revive": 1.5}
ACTS |= dict.fromkeys(("declare", "cancel", "discard", "purge", "orphan", "fail_over"), 0.6)


class History:
    def __init__(self, seed):
        self.rng, self.rig = SimRng(seed), FlowRig(keep_done=KEEP_ALL)
        self.twin, self.numbers = self.rig.twin, itertools.count()
        self.twin.purged = set(JobState)

    def run(self, count):
        for name in self.rng.choices(list(ACTS), list(ACTS.values()), k=count):
            getattr(self, name)()
            self.rig.turn(checkpoints=self.rng.chance(0.08))
            del self.rig.replicas[1:-1]
            assert not self.twin.doomed
        self.finish()

    def finish(self):
        """Only a failed child that might be retried holds a parent for good."""
        while True:
            self.orphan()
            self.rig.queue.drop(JobState.FAILED, 100)
            self.rig.turn(100)
            if not (
                self.twin.unfinished() or self.rig.queue.state.forwards or self.twin.of("failed")
            ):
                break
            self.work(chance=0)
            for kind in Kind:
                self.rig.move(kind)
        assert not self.twin.of("held")
        assert self.twin.tick_jobs == self.twin.ticks

    def some(self, chance=0.15):
        return [offset for offset in self.twin.jobs if self.rng.chance(chance)]

    def tree(self, names, depth):
        count = self.rng.randint(depth == 0, 3 - depth) if depth < 2 else 0
        queue = "other" if not count and self.rng.chance(0.1) else "q"
        children = [self.tree(names, depth + 1) for _ in range(count)]
        terms = {"on_failure": self.rng.choice(list(EFFECTS))} if depth else {}
        return node(f"{queue}/0/{next(names)}", *children, delay=self.rng.choice((0, 50)), **terms)

    def add(self):
        """Some of its ids are those of other flows."""
        start = self.rng.randint(0, 60)
        self.rig.produce(flow(self.tree(itertools.count(start), 0), next(self.numbers)))

    def declare(self):
        name = self.rng.choice("ab")
        if self.rng.chance(0.2):
            assert self.rig.queue.unschedule(name.encode()) == (name in self.twin.schedules)
        else:
            self.rig.produce([schedule(name, every=self.rng.choice((1_000, 1_500)))])

    def tick(self):
        self.rig.tick()

    def move(self):
        kind = self.rng.choice(list(Kind))
        refused = [at for at in self.twin.headers if kind is Kind.CHILD and self.rng.chance(0.1)]
        self.rig.move(kind, self.rng.randint(2, 9), refused)

    def work(self, chance=0.4):
        session = self.rig.attach(1, pull=4)
        given = self.rig.given()
        failed = [at for at in given if self.rng.chance(chance)]
        done = tuple(at for at in given if at not in failed)
        failures = tuple(JobFailure(at, "attempts", "Boom") for at in failed)
        self.rig.say(session, settled=done, failed=failures)

    def wait(self):
        self.rig.turn(self.rng.choice((50, 900)))

    def revive(self):
        self.rig.queue.revive(self.some(0.5), [JobState.FAILED], self.rig.wall_ms)

    def cancel(self):
        self.rig.queue.cancel(self.some(), self.rig.wall_ms)

    def discard(self):
        self.rig.queue.discard(self.some(), self.rig.wall_ms)

    def purge(self):
        self.rig.queue.drop(JobState(self.rng.choice(("held", "waiting", "done", "failed"))), 2)

    def orphan(self):
        if QUEUE_IDS["other"] in self.rig.queue.state.flows.queues:
            self.rig.queue.orphan(QUEUE_IDS["other"], self.rig.wall_ms)

    def fail_over(self):
        self.rig.fail_over()
        for parent in self.rig.queue.state.flows.parents.values():
            for offset in filter(None, parent.reports):
                assert self.rig.fields(offset).get("logd-kind") == b"report"


@pytest.mark.parametrize("seeds", [range(3), long_case(range(3, 300))], ids=str)
def test_schedules_and_flows_agree_with_their_twin_and_their_log(seeds):
    seen = Counter()
    for seed in seeds:
        print(f"seed {seed}")
        history = History(seed)
        history.run(120)
        seen += history.twin.seen + Counter(ticks=len(history.twin.ticks))
    cases = [f"{policy} {outcome}" for policy, effects in EFFECTS.items() for outcome in effects]
    assert seen["ticks"] and seen["id taken"]
    assert len(seeds) < 10 or all(seen[case] for case in cases)
