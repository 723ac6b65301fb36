"""Queues with many jobs, on the virtual clock."""

import asyncio
import random

import pytest

from logd.model.work import JobRetry
from logd.runtime.queues import driver
from logd.testing import run
from tests.integration.jobs.scenes import leader_of
from tests.support.loops import until
from tests.support.message_client import Client
from tests.support.queue_metrics import queue_samples
from tests.support.raw_queue import ME, Raw


def test_a_burst_waits_for_a_limited_worker_and_holds_up_no_sender():
    """1 000 jobs a second come for 10 s, and 50 a second go."""

    async def scenario(cluster):
        app, ran, now = cluster.app(), [], asyncio.get_running_loop().time
        queue = app.queue("q", rate="50/s")

        @queue.task
        async def task(n):
            ran.append(n)

        async with cluster.worker(app, 50):
            begin = now()
            for step in range(40):
                async with asyncio.timeout(0.25):
                    added = await task.send_many({"n": 250 * step + n} for n in range(250))
                await asyncio.sleep(begin + (step + 1) / 4 - now())
            assert 9_450 <= queue_samples(cluster)["jobs", "q", "waiting"] <= 9_550
            await added[-1].result(timeout=200)
            assert now() - begin >= 199
        assert queue_samples(cluster)["jobs", "q", "waiting"] == 0
        assert sorted(ran) == list(range(10_000))

    run(scenario)


def test_jobs_that_are_scattered_over_batches_get_their_own_data():
    async def scenario(cluster):
        app, ran = cluster.app(), []

        @app.queue("q").task
        async def task(n):
            ran.append(n)

        for first in range(0, 100, 10):
            jobs = (task.options(priority=n % 10).job(n) for n in range(first, first + 10))
            added = await task.queue.add_many(jobs)
        async with cluster.worker(app, 100):
            await added[-1].result(timeout=10)
        assert ran == sorted(range(100), key=lambda n: n % 10)

    run(scenario)


def test_jobs_that_arrive_while_a_checkpoint_is_compressed_outlive_the_leader(monkeypatch):
    on_encoded = driver.QueueDriver._on_encoded

    def much_later(*arguments):
        asyncio.get_running_loop().call_later(2, on_encoded, *arguments)

    monkeypatch.setattr(driver.QueueDriver, "_on_encoded", much_later)

    async def scenario(cluster):
        raw, rng = await Raw(cluster).create(retention__ms="1000"), random.Random(1)
        queue = cluster.app().queue("q")
        jobs = [queue.job("task", id=rng.randbytes(40).hex()) for _ in range(9_100)]
        await queue.add_many(jobs[:9_000])
        for job in jobs[9_000:]:
            async with asyncio.timeout(0.5):
                await queue.add_many([job])
            await asyncio.sleep(0.05)
        await raw.fail_over()
        assert all(added.deduplicated for added in await queue.add_many(jobs))
        assert await raw.counts() == (len(jobs), 0, 0, 0, 0)

    run(scenario, nodes=3)


def drivers_of(process):
    return process.node.broker.queues._drivers.running.values()


async def leader_process(cluster):
    return cluster.processes[await leader_of(cluster)]


def note_syncs(process, synced):
    """From here on, `synced` gets the path of each segment or journal that is synced."""

    def note(operation, path):
        is_segment = path.startswith("partitions/") and path.endswith(".log")
        if operation == "sync" and (is_segment or path.startswith("journal")):
            synced.append(path)

    process.files.before = note


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_job_starts_after_one_sync_of_its_log(nodes):
    async def scenario(cluster):
        app, synced = cluster.app(), []

        @app.queue("q").task
        async def count_syncs():
            return len(synced)

        async with cluster.worker(app):
            await (await count_syncs.send()).result()
            note_syncs(await leader_process(cluster), synced)
            assert await (await count_syncs.send()).result() == 1

    run(scenario, nodes=nodes)


@pytest.mark.parametrize("awaited_by", [None, "a job", "a result"])
def test_a_settlement_waits_a_moment_for_the_next_turn_unless_it_is_awaited(awaited_by):
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.add(*[b"job"] * (2 if awaited_by == "a job" else 1))
        await raw.attach(window=1)
        result = raw.queues.ended(ME, "q", 0, [0], 1_000 if awaited_by == "a result" else 0)
        result = asyncio.ensure_future(result)
        await asyncio.sleep(0.5)
        (state,) = (
            each.dispatcher().queue.state for each in drivers_of(cluster.processes[raw.leader])
        )
        turns = state.turn
        raw.work.submit(raw.frame(settled=(0,), window=1))
        await asyncio.sleep(0.004)
        assert state.turn == turns + bool(awaited_by)
        await asyncio.sleep(0.002)
        assert state.turn == turns + 1
        assert (await raw.next()).confirmed
        await result

    run(scenario)


@pytest.mark.parametrize("urgent", ["retried", "leave", "overdue"])
def test_a_settlement_holds_up_nothing_else(urgent):
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.add(b"a", b"b")
        await raw.attach(window=2)
        (dispatcher,) = (each.dispatcher() for each in drivers_of(cluster.processes[raw.leader]))
        turns = dispatcher.queue.state.turn
        if urgent == "overdue":
            # Its time has come, and the loop has not called it yet.
            dispatcher._wake_within(0, dispatcher.clock.monotonic_ms())
        retried = (JobRetry(1, 60_000),) if urgent == "retried" else ()
        settled = (0,) if retried else (0, 1)
        raw.work.submit(raw.frame(settled=settled, retried=retried, leave=urgent == "leave"))
        await asyncio.sleep(0.004)
        assert dispatcher.queue.state.turn == turns + 1

    run(scenario)


def test_the_ack_of_a_message_is_committed_at_once():
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q")
        await client.send(queue, b"a")
        consumer = await client.consume(queue, 1)
        deliveries = await consumer.receive()
        (dispatcher,) = (each.dispatcher() for each in drivers_of(await leader_process(cluster)))
        turns = dispatcher.queue.state.turn
        consumer.ack(deliveries)
        await asyncio.sleep(0.004)
        assert dispatcher.queue.state.turn == turns + 1

    run(scenario)


def test_an_id_is_judged_after_one_sync_which_leaves_no_file_pinned():
    async def scenario(cluster):
        queue, synced = cluster.app().queue("q"), []
        await queue.add("task", id="a")
        leader = await leader_process(cluster)
        note_syncs(leader, synced)
        (found,) = (each.partition for each in drivers_of(leader))
        handles = found.log._context.handles._handles.values()
        pins = [handle.pins for handle in handles]
        assert (await queue.add("task", id="a")).deduplicated
        assert len(synced) == 1
        assert pins and [handle.pins for handle in handles] == pins

    run(scenario)


def test_a_partition_keeps_no_driver_of_an_ended_leadership():
    async def scenario(cluster):
        await cluster.app().queue("q").add("task")
        leader = await leader_process(cluster)
        (found,) = (each.partition for each in drivers_of(leader))
        assert found.decider is not None
        other = next(number for number, each in cluster.processes.items() if each is not leader)
        await cluster.admin().transfer_leader("q", 0, other)
        await until(lambda: not found.write_listeners)
        assert found.decider is None

    run(scenario, nodes=3)


def test_single_jobs_share_the_one_batch_in_flight():
    async def scenario(cluster):
        queue, sends, most = cluster.app().queue("q"), [], 0
        partition = (await queue.add("task"))._receipt.batch.queue
        for _ in range(100):
            sends.append(asyncio.ensure_future(queue.add("task")))
            await asyncio.sleep(0.0002)
            most = max(most, len(partition.in_flight))
        await asyncio.gather(*sends)
        assert most == 1

    run(scenario)
