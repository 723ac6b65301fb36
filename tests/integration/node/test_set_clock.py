"""Schedules and the times of jobs, on a node whose wall clock is set."""

import asyncio

import pytest
from logd_client._engine.admin.descriptions import quorum_info
from logd_proto.v1.admin_pb2 import DescribeQuorumResponse

from logd.reports.health import node_problems
from logd.testing import run
from tests.integration.node.test_schedules import ticks
from tests.support.flows import Queues, record, schedule

MINUTE_MS = 60_000
YEAR_MS = 365 * 24 * 60 * MINUTE_MS


@pytest.mark.parametrize("restarts", [False, True])
@pytest.mark.parametrize("step_ms", [10 * MINUTE_MS, -10 * MINUTE_MS, YEAR_MS, -YEAR_MS])
def test_ticks_go_on_from_the_new_time(step_ms, restarts, caplog):
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        await queues.add("q", schedule(every=2_000))
        await asyncio.sleep(5)
        cluster.clock.jump_wall(step_ms)
        if restarts:
            await cluster.restart()
        await queues.add("q", schedule("new", every=2_000))
        await asyncio.sleep(6)
        for name in ("s", "new"):
            found = await ticks(queues, name)
            assert 0 <= cluster.clock.wall_ms() - found[-1] < 2_100
            assert len(found) < 12

    run(scenario)
    assert f"the wall clock was set {'forward' if step_ms > 0 else 'back'}" in caplog.text


def test_a_resting_queue_ticks_and_does_not_repeat_an_early_tick():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        await queues.add("q", schedule(cron="10 0 * * *"))
        await asyncio.sleep(20)
        cluster.clock.jump_wall(10 * MINUTE_MS)
        await asyncio.sleep(1)
        (tick_ms,) = await ticks(queues)
        cluster.clock.jump_wall(-10 * MINUTE_MS)
        await asyncio.sleep(1)
        (found,) = await queues.jobs("q", "scheduled")
        assert found.due_ms == tick_ms + 24 * 60 * MINUTE_MS

    run(scenario)


def test_a_delay_keeps_its_length_and_is_shown_by_the_wall_clock():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        await queues.add("q", record(delay=MINUTE_MS))
        cluster.clock.jump_wall(10 * MINUTE_MS)
        await asyncio.sleep(1)
        (job,) = await queues.jobs("q", "delayed")
        assert job.due_ms - cluster.clock.wall_ms() == pytest.approx(59_000, abs=100)

    run(scenario)


@pytest.mark.parametrize(
    ("wall_ms", "words"),
    [(None, ""), (940_000, ""), (939_000, "61 s behind"), (1_600_000, "600 s")],
)
def test_health_names_a_clock_that_differs_from_the_callers(wall_ms, words):
    problems = dict(node_problems(quorum_info(DescribeQuorumResponse(wall_ms=wall_ms), 1_000_000)))
    assert words in problems["clock_differs"] if words else not problems
