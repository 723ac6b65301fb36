"""The soak's jobs, flows and schedule."""

import json
import subprocess
import sys
from collections import defaultdict
from contextlib import contextmanager

from logd_client import App

from tests.acceptance.soak.cluster import RETENTION
from tests.acceptance.ticks import judge, look_at
from tests.support.nodes import ROOT, STOP_S, environment
from tests.support.quorum import wait_for

CHILDREN = 20


class Jobs:
    """A sender, and one `logd worker run` that lives to the end: no job may run twice."""

    def __init__(self, cluster, admin):
        self.cluster, self.admin = cluster, admin
        self.journal = cluster.folder / "worker.journal"
        self.journal.touch()
        self.mails, self.flows, self.looks = 0, 0, []
        #: So many of the newest mails are surely kept, even if they are done.
        self.kept = 100
        for name, partitions in (("mails", 3), ("reports", 1)):
            admin.create_topic(name, partitions=partitions, config={"queue": "true", **RETENTION})
        self.senders, self.receivers = [self.send], []

    def keep_all(self):
        self.kept = 100_000
        self.admin.alter_topic_config("mails", {"queue.keep_done": str(self.kept)})

    @contextmanager
    def worker(self):
        command = [sys.executable, "-m", "logd", "worker", "run", "tests.acceptance.soak.app:app"]
        variables = environment(JOURNAL=str(self.journal), **self.cluster.variables())
        with (
            self.journal.with_suffix(".log").open("wb") as log,
            subprocess.Popen([*command, "-c8"], cwd=ROOT, env=variables, stderr=log) as worker,
        ):
            try:
                yield worker
                worker.terminate()
                assert worker.wait(STOP_S) == 0
            finally:
                worker.kill()

    def send(self, turns):
        with App(**self.cluster.login()) as app:
            mails, reports = app.queue("mails"), app.queue("reports")
            reports.schedule("second", "tick", {"queue": "reports"}, every=1)
            for turn in turns(1, steady=True):
                mails.add_many(
                    mails.job("mail", {"number": n}, id=f"m{n}", priority=n % 3, delay=n % 2 * 2)
                    for n in range(self.mails, self.mails + 30)
                )
                self.mails += 30
                if turn % 4 == 0:
                    self.looks.append(look_at(self.partition, reports))
                    children = [mails.job("child", {"number": n}) for n in children_of(self.flows)]
                    reports.add_many([reports.job("parent", {"flow": self.flows}).after(*children)])
                    self.flows += 1
            self.looks.append(look_at(self.partition, reports))
            reports.unschedule("second")

    def partition(self, name):
        """A frozen or sick node names an outdated leader until it has caught up."""

        def described(admin):
            return admin.describe_topic(name).partitions[0]

        if not (others := self.cluster.beside_the_fault):
            return described(self.admin)
        answers = [self.cluster.ask(described, number) for number in others]
        return max(answers, key=lambda each: each.leader_epoch)

    def is_over(self):
        counts = [self.admin.queue(name).counts() for name in ("mails", "reports")]
        is_busy = any(each.waiting or each.delayed or each.leased or each.held for each in counts)
        return not is_busy and self.journal.read_text().count('"tick"') >= self.looks[-1].ticks

    def check(self):
        wait_for("every job has run", self.is_over)
        runs = defaultdict(list)
        for kind, *entry in map(json.loads, self.journal.read_text().splitlines()):
            runs[kind].append(entry)
        assert sorted(runs["mail"]) == [[number] for number in range(self.mails)]
        assert sorted(runs["child"]) == [[number] for number in range(self.flows * CHILDREN)]
        assert sorted(runs["parent"]) == [[flow, children_of(flow)] for flow in range(self.flows)]
        ticks, last = [tick for _, tick in runs["tick"]], self.looks[-1]
        leaderless, lost, doubled = judge(ticks, self.looks)
        near = [each for each in self.looks if any(abs(each.next - it) < 20 for it in lost)]
        assert (lost, doubled) == (set(), set()), f"lost: {lost}, doubled: {doubled}; {near}"
        assert sum(tick < last.next for tick in ticks) == last.ticks
        return {
            "jobs acknowledged, and run once": self.mails,
            f"flows of {CHILDREN} children": self.flows,
            "ticks with one job": len(ticks),
            "ticks without a leader": len(leaderless),
        }

    def acknowledged(self):
        return self.mails

    def check_restored(self, cluster, mails):
        wanted = {f"m{n}": {"number": n} for n in range(mails)[-self.kept :]}
        with App(**cluster.login()) as app:
            queue = app.queue("mails")
            done = {job.id: job for job in queue.jobs("done", limit=None)}
            assert {key: (done.get(key) or queue.get(key)).data for key in wanted} == wanted
            assert len(app.queue("reports").schedules()) == 1
        return {"jobs restored": len(wanted)}


def children_of(flow):
    return list(range(flow * CHILDREN, (flow + 1) * CHILDREN))
