"""The benchmark of steps sees the steps of real nodes, and a node that is fenced."""

import asyncio

from bench.steps.cases import CASES
from bench.steps.rig import Rig
from tests.support.quorum import wait_for


def test_steps_and_fences_are_reported(tmp_path):
    rig = Rig(tmp_path, 3, {"node.session_ms": "15s", "node.eviction": "false"})
    with rig.cluster:
        asyncio.run(rig.run(CASES["batch-of-jobs"].load, 5_000))
        assert {step.thread for _, step in rig.steps()} == {"loop", "writer"}
        assert rig.fenced() == 0
        rig.nodes[rig.cluster.controller() % 3 + 1].kill()
        wait_for("the fence is counted", lambda: rig.fenced() == 1)
