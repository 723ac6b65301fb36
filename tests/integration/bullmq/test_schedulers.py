"""BullMQ's job schedulers in a cluster that loses a node, and as Python sees them."""

import json

import pytest
from logd_client import App

from tests.support.bullmq import PROGRAMS, output_of, running
from tests.support.quorum import RealCluster, wait_for


@pytest.mark.acceptance
def test_a_killed_leader_neither_doubles_nor_ends_a_scheduler(tmp_path):
    with RealCluster(tmp_path) as cluster, cluster.admin() as admin, App(cluster.bootstrap) as app:
        queue = app.queue("jobs", partitions=1)

        def wait_busy():
            wanted = queue.counts().totals.settled + 10
            wait_for("jobs are done", lambda: queue.counts().totals.settled > wanted)

        assert queue.counts().waiting == 0
        with running(PROGRAMS / "scheduler.mts", LOGD_BOOTSTRAP=cluster.bootstrap) as process:
            wait_busy()
            cluster.nodes[admin.describe_topic("jobs").partitions[0].leader].kill()
            wait_busy()
            out = json.loads(output_of(process))
        runs, counts = len(out["counts"]), queue.counts()
        assert (sorted(out["counts"]), out["errors"]) == (list(range(1, runs + 1)), [])
        assert (counts.waiting + counts.delayed, counts.totals.added) == (1, runs + 1)

        (found,) = queue.schedules()
        assert (found.name, found.task, found.data) == ("poll", "look", {"n": 1})
        assert (found.every, found.ticks) == (0.01, runs + 1)
        assert (queue.unschedule("poll"), queue.schedules()) == (True, [])
