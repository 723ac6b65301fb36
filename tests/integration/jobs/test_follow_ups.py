"""A full queue drains even if its jobs send jobs."""

import asyncio
from random import Random

import pytest
from logd_client import TimeoutError

from tests.integration.jobs.scenes import in_memory
from tests.integration.jobs.test_memory_budget import BUDGET, SMALL, app_of, budget_of, fill, use_up


def heavy_jobs(queue, name, count, rng):
    return [queue.job(name, id=f"x{rng.randbytes(120).hex()}") for _ in range(count)]


async def until_settled(queue, jobs):
    while (counts := await queue.counts()).totals.settled < jobs:
        assert not counts.failed
        await asyncio.sleep(1)


@pytest.mark.parametrize(
    ("fan_out", "excess", "seconds"), [(1, 0, 0.15), (1, BUDGET, 0.15), (3, 0, 0.02), (3, 0, 0.05)]
)
@in_memory(config=SMALL)
async def test_each_job_runs_once_in_bounded_memory(cluster, fan_out, excess, seconds):
    app, rng, budget, used = app_of(cluster), Random(1), budget_of(cluster), []
    queue = app.queue("q", keep_done=0)
    queue.task(name="leaf")(lambda: None)

    @queue.task
    async def task():
        used.append(budget.used_bytes)
        await asyncio.sleep(seconds)
        await queue.add_many(heavy_jobs(queue, "leaf", fan_out, rng))

    accepted = await fill(queue)
    # As after a failover, which brings the queues of another node.
    budget.used_bytes += excess
    async with cluster.worker(app, concurrency=8):
        await until_settled(queue, accepted * (1 + fan_out))
    assert len(used) == accepted
    assert max(used) < BUDGET + excess


@in_memory(config=SMALL)
async def test_a_follow_up_passes_the_refused_jobs_of_its_app(cluster):
    app = app_of(cluster)
    queue = app.queue("q")
    leaf = queue.task(name="leaf")(lambda: 7)

    @queue.task
    async def task():
        return await (await leaf.after(leaf.job()).send()).result()

    added = await task.send()
    use_up(budget_of(cluster), BUDGET)
    refused = asyncio.create_task(leaf.send())
    async with cluster.worker(app, concurrency=2):
        assert await added.result() == 7
    assert not refused.done()
    with pytest.raises(TimeoutError, match="takes no new jobs"):
        await refused


@in_memory(config=SMALL)
async def test_jobs_that_multiply_are_refused_and_use_no_attempt(cluster):
    app, rng = app_of(cluster), Random(1)
    queue = app.queue("q", keep_done=0)

    @queue.task
    async def task():
        await asyncio.sleep(rng.random())
        await queue.add_many(heavy_jobs(queue, "task", 2, rng))

    await fill(queue)
    async with cluster.worker(app, concurrency=8):
        await asyncio.sleep(100)
        counts = await queue.counts()
    assert counts.delayed
    assert (counts.failed, counts.totals.retried) == (0, 0)
    assert budget_of(cluster).used_bytes < 1.1 * BUDGET
    await app.queue("other").counts()
    await app.queue("other").add("task")


@in_memory()
async def test_a_length_holds_back_only_the_handlers_of_other_queues(cluster):
    bounded = {"queue": "true", "queue.max_length": "2", "queue.overflow": "reject-publish"}
    for name in ("q", "other"):
        await cluster.admin().create_topic(name, partitions=1, config=bounded)
    app, refused = app_of(cluster), asyncio.Event()
    queue, other = app.queue("q"), app.queue("other")
    leaf = queue.task(name="leaf")(lambda: None)
    queue.on_error(lambda *_: refused.set())

    @queue.task
    async def fan_out():
        for _ in range(4):
            await leaf.send()

    @queue.task
    async def forward():
        async with asyncio.TaskGroup() as group:
            group.create_task(other.add("t"))

    await fan_out.send_many([{}, {}])
    await other.add_many([other.job("t"), other.job("t")])
    async with cluster.worker(app, concurrency=1):
        await until_settled(queue, 10)
        added = await forward.send()
        await refused.wait()
        assert await other.purge() == 2
        await added.result()


@in_memory(config=SMALL)
async def test_the_refusal_names_done_jobs_that_fill_the_budget(cluster):
    app = app_of(cluster)
    queue = app.queue("q", keep_done="1d")
    task = queue.task(name="task")(lambda: None)
    accepted = await fill(queue)
    async with cluster.worker(app):
        await until_settled(queue, accepted)
    with pytest.raises(TimeoutError, match="logd queue purge q --state done"):
        await task.send()
    assert await queue.purge("done") == accepted
    await task.send()


async def bounded_queue(cluster, length, **options):
    config = {"queue": "true", "queue.max_length": str(length), "queue.overflow": "reject-publish"}
    await cluster.admin().create_topic("q", partitions=1, config=config)
    app = cluster.app(**options)
    return app, app.queue("q", keep_done=0)


@pytest.mark.parametrize(
    ("fan_outs", "jobs"),
    [([1] * 30, 31), ([120], 121), ([3] * 4, 121), ([40, 3], 161), ([1, 1, 2, 150], 305)],
    ids=str,
)
@in_memory()
async def test_chains_and_trees_of_jobs_drain_a_queue_at_its_length(cluster, fan_outs, jobs):
    app, queue = await bounded_queue(cluster, 4, max_block_ms=5_000)

    @queue.task
    async def node(below: list[int]):
        for _ in range(below[0] if below else 0):
            await node.send(below[1:])

    await node.send_many([{"below": fan_outs}] * 4)
    await cluster.admin().alter_topic_config("q", {"queue.max_length": "1"})
    async with cluster.worker(app, concurrency=2):
        await until_settled(queue, 4 * jobs)
    assert (await queue.counts()).totals.added == 4 * jobs
