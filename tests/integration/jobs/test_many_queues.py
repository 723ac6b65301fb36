"""What the jobs of many queues share, and what does not wait for that."""

import asyncio

import pytest

from logd.runtime.queues.turns import HELD_MS_MAX
from tests.integration.jobs.scenes import in_memory
from tests.integration.node.test_queue_load import drivers_of
from tests.integration.runtime.test_idle_queues import calls_in, with_tasks
from tests.support.raw_queue import ME, Raw


async def send_in_rotation(tasks, laps):
    async with asyncio.TaskGroup() as group:
        for task in tasks * laps:
            group.create_task(task.send())
            await asyncio.sleep(0.001)


@in_memory
async def test_a_job_takes_one_turn_and_its_settlement_shares_a_message(cluster):
    app, tasks = with_tasks(cluster, 30)
    async with cluster.worker(app, 32):
        await send_in_rotation(tasks, 1)
        await asyncio.sleep(2)
        await send_in_rotation(tasks, 3)
        with calls_in("/runtime/queues/", "/rpc/work_lanes") as calls:
            await send_in_rotation(tasks, 5)
        await asyncio.sleep(HELD_MS_MAX / 1000 + 0.02)
        queues = [each.machine.queue for each in drivers_of(cluster.process)]
        assert {(each.state.totals.settled, each.has_decided) for each in queues} == {(9, False)}
    assert calls["Dispatcher.turn"] <= 165
    assert calls["WorkLanes._take"] <= 30


@pytest.mark.parametrize("reason", [None, "impatient", "second frame", "events"])
@in_memory
async def test_a_settlement_is_held_long_only_if_nobody_would_wait(cluster, reason):
    raw, held = await Raw(cluster).create(), []
    await raw.add(b"a", b"b")
    await raw.attach(window=2)
    (driver,) = drivers_of(cluster.process)
    queue = driver.machine.queue
    queue.sessions.by_id[7].is_patient = reason != "impatient"
    raw.node.broker.queues.scheduler.hold = lambda *terms: held.append(terms)
    if reason == "events":
        await raw.queues.events(ME, "q", 0, (), since_ms=-1, limit=0, wait_ms=1)
    for offset in range(1 + (reason == "second frame")):
        raw.work.submit(raw.frame(settled=(offset,)))
    await asyncio.sleep(0.02)
    assert queue.has_decided == (reason is None)
