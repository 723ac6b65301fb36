"""The work that a job causes between its sender and its handler."""

import asyncio

import pytest
from logd_wire.limits import MIB

from logd.model.work import WorkAttach, WorkRequest
from logd.native import IS_COMPILED
from logd.queues import changes
from logd.runtime.budget import ByteBudget
from logd.runtime.queues.delivery import FRESH_BYTES_MAX
from tests.integration.jobs.scenes import counts, in_memory
from tests.integration.runtime.test_idle_queues import calls_in

COUNT = 30


def with_task(cluster, **options):
    app, seen = cluster.app(), []

    @app.queue("q", **options).task
    async def work(text: str = "") -> None:
        seen.append(text)

    return app, work, seen


async def until_done(cluster, count):
    while (await counts(cluster)).totals.settled < count:
        await asyncio.sleep(0.02)


@pytest.mark.parametrize(("size", "reads"), [(100, int(not IS_COMPILED)), (FRESH_BYTES_MAX, 1)])
@in_memory
async def test_a_lone_job_takes_two_turns_and_is_read_only_if_it_is_large(cluster, size, reads):
    app, work, seen = with_task(cluster)
    async with cluster.worker(app):
        await (await work.send()).result()
        await asyncio.sleep(0.5)
        with calls_in("/logd/runtime/queues/") as calls:
            await work.send("x" * size)
            await asyncio.sleep(0.05)
    assert seen == ["", "x" * size]
    assert (calls["Dispatcher.turn"], calls["_read"]) == (2, reads)


@pytest.mark.parametrize("waiter", [None, "key", "result"])
@in_memory
async def test_a_busy_worker_gathers_settlements_unless_something_may_wait(cluster, waiter):
    app, work, _ = with_task(cluster, **({"per_key": 1} if waiter == "key" else {}))
    first = await work.send()
    done = asyncio.create_task(first.result() if waiter == "result" else until_done(cluster, 1))
    await asyncio.sleep(0.5)
    async with cluster.worker(app):
        await done
        for _ in range(COUNT):
            await work.send()
        with calls_in("/logd/queues/") as calls:
            for _ in range(COUNT):
                await work.send()
            await asyncio.sleep(0.03)
        assert (await counts(cluster)).totals.settled == 1 + 2 * COUNT
    assert (calls["State._settled"] < 0.7 * calls["State._leased"]) == (waiter is None), calls


@in_memory
async def test_a_surplus_of_kept_jobs_is_dropped_turn_after_turn(cluster, monkeypatch):
    app, work, _ = with_task(cluster)
    async with cluster.worker(app):
        for _ in range(7):
            await work.send()
        await until_done(cluster, 7)
    await asyncio.sleep(40)
    monkeypatch.setattr(changes, "BULK_MAX", 1)
    broker = cluster.process.node.broker
    await broker.topics.alter_topic("q", set_config={"queue.keep_done": "1"}, delete_config=())
    await asyncio.sleep(0.5)
    assert (await counts(cluster)).done == 1


@in_memory
async def test_a_settlement_that_comes_during_a_commit_waits_for_its_end(cluster):
    await cluster.app().queue("q").add("task", {})
    broker = cluster.process.node.broker
    dispatcher = await broker.messages._local.dispatcher(broker.image.topic_ids["q"])
    link = dispatcher.attach(
        WorkAttach(b"", 0, 1, 1, 30_000), WorkRequest(1, window=1), ByteBudget(MIB)
    )
    leased = await link.next()
    # The commit of one turn is held back.
    committed, dispatcher.committed = dispatcher.committed, lambda: None
    dispatcher.queue.pause(paused=True)
    dispatcher.turn(everything=True)
    link.submit(WorkRequest(2, leased.lease, settled=leased.offsets))
    with calls_in("/logd/runtime/queues/") as calls:
        await asyncio.sleep(0.5)
    assert not calls["Dispatcher.turn"]
    dispatcher.committed = committed
    committed()
    async with asyncio.timeout(0.05):
        assert (await link.next()).confirmed == 2
