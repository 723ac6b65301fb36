"""Three queues on three nodes with schedules and flows, while their leaders are killed.

Each queue has a schedule of one second. Each kill follows a flow of 1 000 children in all queues.
The worker's journal is the evidence. FLOW_KILLS in the environment shortens the run.

The test looks at each schedule before and after each kill; ticks.py judges what it sees.
The jobs must also be as many as the ticks that the schedule has logged, so a change of the leader
never excuses a logged tick.
"""

from __future__ import annotations

import json
import os
import random
import subprocess
import sys
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest
from logd_client import App

from tests.acceptance.flow_app import QUEUES
from tests.acceptance.ticks import Look, judge, look_at
from tests.support.nodes import ROOT, STOP_S, environment
from tests.support.quorum import RealCluster, wait_for

pytestmark = pytest.mark.acceptance

KILLS = int(os.environ.get("FLOW_KILLS", "100"))
CHILDREN = 1_000


def test_only_a_change_of_the_leader_excuses_a_tick_and_never_its_latest():
    looks = [Look(1, 11, 0, 10.5), Look(1, 14, 0, 13.5), Look(2, 17, 0, 16.2), Look(2, 19, 0, 18.1)]
    assert judge([10, 12, 17, 17], looks) == ({14, 15}, {11, 13, 16, 18}, {17})


class Trial:
    """The clients of the queues, and what they have sent and seen."""

    def __init__(self, cluster, admin, app):
        self.cluster, self.admin = cluster, admin
        self.journal = cluster.folder / "worker.journal"
        self.queues = {name: app.queue(name, keep_done=0) for name in QUEUES}
        self.looks = {name: [] for name in QUEUES}
        self.flows = self.interrupted = 0
        self.rng = random.Random(1)

    def partition(self, name):
        return self.admin.describe_topic(name).partitions[0]

    def look(self):
        for name, queue in self.queues.items():
            self.looks[name].append(look_at(self.partition, queue))

    def wait_ticking(self):
        """A schedule that stood still would excuse its own ticks at the next kill."""
        passed = {name: int(looks[-1].answered) for name, looks in self.looks.items()}

        def have_ticked():
            self.look()
            return all(self.looks[name][-1].next > passed[name] for name in QUEUES)

        wait_for("every schedule has caught up", have_ticked)

    def next_flow(self):
        """The queue of its root, and the root."""
        queues, first = list(self.queues.values()), self.flows * CHILDREN
        numbers = range(first, first + CHILDREN)
        children = [queues[n % len(queues)].job("child", {"number": n}) for n in numbers]
        queue = self.rng.choice(queues)
        root = queue.job("parent", {"flow": self.flows}).after(*children)
        self.flows += 1
        return queue, root

    def has_run(self, flow):
        return f'["parent", {flow},'.encode() in self.journal.read_bytes()

    def time_a_flow(self):
        (queue, root), begin = self.next_flow(), time.monotonic()
        queue.add_many([root])
        wait_for("the parent has run", lambda: self.has_run(self.flows - 1))
        return time.monotonic() - begin

    def kill(self, pool, flow_s, *, at_a_tick):
        """At any point of a flow, and perhaps within the move of a tick. No send may fail."""
        queue, root = self.next_flow()
        head_start_s = self.rng.uniform(0, flow_s)
        kill_at = time.time() + head_start_s + 0.1
        if at_a_tick:
            kill_at = int(kill_at) + 1 + self.rng.uniform(0, 0.04)
        time.sleep(max(kill_at - head_start_s - 0.1 - time.time(), 0))
        self.wait_ticking()
        # The root's leader moves the children and gets their reports, so it dies most often.
        name = self.rng.choice([*QUEUES, queue.name])
        wait_for("the queue has a leader", lambda: self.partition(name).leader is not None)
        leader = self.cluster.nodes[self.partition(name).leader]
        sent = pool.submit(queue.add_many, [root])
        time.sleep(max(kill_at - time.time(), 0))
        assert leader.alive
        leader.kill()
        self.interrupted += not self.has_run(self.flows - 1)
        self.look()
        leader.start()
        sent.result()
        self.wait_in_sync()

    def wait_in_sync(self):
        wait_for("all are in sync", lambda: all(len(self.partition(n).isr) == 3 for n in QUEUES))

    def drain(self):
        self.wait_ticking()
        for queue in self.queues.values():
            queue.unschedule("second")

        def is_over():
            text, counts = self.journal.read_text(), [q.counts() for q in self.queues.values()]
            return not any(each.waiting or each.leased or each.held for each in counts) and all(
                text.count(f'"tick", "{name}"') >= self.looks[name][-1].ticks for name in QUEUES
            )

        wait_for("every parent and every logged tick has run", is_over)


@contextmanager
def working(trial):
    trial.journal.touch()
    words = f"-m logd -b {trial.cluster.bootstrap} worker run tests.acceptance.flow_app:app -c 32"
    command, variables = [sys.executable, *words.split()], environment(JOURNAL=str(trial.journal))
    with (
        trial.journal.with_suffix(".log").open("wb") as log,
        subprocess.Popen(command, cwd=ROOT, env=variables, stderr=log) as worker,
    ):
        try:
            yield
            worker.terminate()
            assert worker.wait(STOP_S) == 0
        finally:
            worker.kill()


def check(trial):
    """Returns the numbers of ticks with a job, and of those without a leader."""
    runs = defaultdict(list)
    for kind, *entry in map(json.loads, trial.journal.read_text().splitlines()):
        runs[kind].append(entry)
    numbers = list(range(trial.flows * CHILDREN))
    assert sorted(number for (number,) in runs["child"]) == numbers
    assert sorted(flow for flow, _ in runs["parent"]) == list(range(trial.flows))
    for flow, results in runs["parent"]:
        assert results == numbers[flow * CHILDREN : (flow + 1) * CHILDREN], flow
    without_leader = 0
    for name, looks in trial.looks.items():
        ran = [tick for queue, tick in runs["tick"] if queue == name]
        leaderless, lost, doubled = judge(ran, looks)
        assert (lost, doubled) == (set(), set()), name
        assert sum(tick < looks[-1].next for tick in ran) == looks[-1].ticks, name
        totals = trial.queues[name].counts().totals
        assert (totals.deduplicated, totals.failed) == (0, 0), name
        without_leader += len(leaderless)
    return len(runs["tick"]), without_leader


@pytest.mark.long
def test_kills_leave_one_job_for_each_tick_and_one_run_for_each_parent(tmp_path, record_figure):
    with (
        RealCluster(tmp_path) as cluster,
        cluster.admin() as admin,
        App(cluster.bootstrap) as app,
        ThreadPoolExecutor(1) as pool,
    ):
        trial = Trial(cluster, admin, app)
        for name, queue in trial.queues.items():
            queue.schedule("second", "tick", {"queue": name}, every=1)
        with working(trial):
            trial.look()
            # The first one waits for the worker's start.
            flow_s = min(trial.time_a_flow(), trial.time_a_flow())
            trial.wait_in_sync()
            for turn in range(KILLS):
                trial.kill(pool, flow_s, at_a_tick=turn % 2 == 0)
            trial.drain()
        with_job, without_leader = check(trial)
    assert not any("Traceback" in path.read_text() for path in tmp_path.glob("*.log"))
    assert trial.interrupted >= KILLS // 4
    record_figure("leaders_killed", KILLS)
    record_figure("flows", trial.flows)
    record_figure("flows_interrupted_by_a_kill", trial.interrupted)
    record_figure("ticks_with_one_job", with_job)
    record_figure("ticks_without_a_leader", without_leader)
