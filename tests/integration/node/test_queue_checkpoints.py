"""How a leader appends a checkpoint while jobs arrive."""

import asyncio
from functools import partial

from logd.runtime.queues import driver, loading
from logd.testing import run
from tests.integration.node.test_queue_load import drivers_of, leader_process
from tests.support.raw_queue import Raw


def test_a_checkpoint_lets_jobs_between_its_parts(monkeypatch):
    on_encoded, writings = driver.QueueDriver._on_encoded, []

    def later(owner, writing, encoding):
        writings.append(writing)
        asyncio.get_running_loop().call_later(0.2, on_encoded, owner, writing, encoding)

    monkeypatch.setattr(driver.QueueDriver, "_on_encoded", later)
    monkeypatch.setattr(
        driver, "encode_checkpoint", partial(driver.encode_checkpoint, part_bytes=200)
    )

    async def scenario(cluster):
        raw = await Raw(cluster).create(retention__ms="1000")
        (leader,) = drivers_of(await leader_process(cluster))
        queue, jobs = cluster.app().queue("q"), []
        async with asyncio.timeout(30):
            while leader.machine is None or not leader.machine.queue.state.checkpoint:
                jobs.append(queue.job("task", id=f"job-{len(jobs)}", delay=3_600))
                await queue.add_many(jobs[-1:])
                await asyncio.sleep(0.1)
        first, *between, last = writings[0].offsets
        assert last - first > len(between) + 1
        names = {name for name, _ in loading._pieces(leader.partition.view, first, last + 1)}
        assert any(name.endswith(".frames") for name in names)
        await raw.fail_over()
        assert all(added.deduplicated for added in await queue.add_many(jobs))
        assert sum(await raw.counts()) == len(jobs)

    run(scenario, nodes=3)


def test_a_large_queue_makes_a_checkpoint_when_a_flood_ends(monkeypatch):
    monkeypatch.setattr(driver, "CHECKPOINT_WORK", 100)
    monkeypatch.setattr(driver, "state_bytes", lambda state: 200 * state.work)

    async def scenario(cluster):
        await Raw(cluster).create()
        (leader,) = drivers_of(await leader_process(cluster))
        queue = cluster.app().queue("q")
        for batch in range(30):
            await queue.add_many([queue.job("task", id=f"{batch}-{n}") for n in range(20)])
            await asyncio.sleep(0.03)
        state = leader.machine.queue.state
        assert not state.checkpoint
        async with asyncio.timeout(2):
            while not state.checkpoint:
                await asyncio.sleep(0.1)

    run(scenario, nodes=3)
