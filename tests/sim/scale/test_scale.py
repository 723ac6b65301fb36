"""A small run of the scale simulation, without charges for CPU time, so that it repeats exactly."""

from __future__ import annotations

import asyncio
from contextvars import copy_context

import pytest

from logd.testing.loop import OWNER
from tests.sim.scale.loop import MeteredLoop
from tests.sim.scale.run import problems
from tests.sim.scale.simulation import IDLE_S, Size, simulate

SIZE = Size(nodes=5, topics=2, partitions_per_topic=15)


def test_a_cluster_does_no_more_than_a_loss_and_a_return_need():
    report = simulate(SIZE, charges=False)
    phases, replicas = report.phases, report.lost_replicas
    assert list(problems(report)) == []
    # One record for each replica of the node, and the fence; a new controller adds its no-op.
    assert phases["node lost"].records == replicas["node"] + 1
    assert phases["controller lost"].records == replicas["controller"] + 2
    # The same, with a registration and the end of the fence.
    assert phases["node returns"].records == replicas["node"] + 2
    assert phases["controller returns"].records == replicas["controller"] + 2
    # Idle partitions cause no messages: only heartbeats, probes and their answers pass.
    idle, calls = phases["idle"], 2 * (SIZE.nodes - 1) * IDLE_S
    assert idle.records == 0
    expected = {"Raft": 10 * calls, "Heartbeat": 4 * calls, "Identify": 10 * SIZE.nodes * IDLE_S}
    assert idle.messages == pytest.approx(expected, abs=10)


def test_a_long_step_delays_its_own_node_alone():
    cpu_s, woken = [0.0], {}
    loop = MeteredLoop(cpu_clock=lambda: cpu_s[0])
    loop.charges = True

    async def node(name, work_s):
        cpu_s[0] += work_s
        await asyncio.sleep(0.1)
        woken[name] = loop.time()

    def start(name, work_s):
        context = copy_context()
        context.run(OWNER.set, name)
        return loop.create_task(node(name, work_s), context=context)

    async def main():
        await asyncio.gather(start("slow", 2.0), start("quick", 0.0))

    try:
        loop.run(main())
    finally:
        loop.finish()
    assert woken == {"slow": 2.0, "quick": 0.1}
    assert loop.take_usage()["slow"].longest_step_s == 2.0
