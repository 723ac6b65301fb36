"""How many jobs a worker holds, and what becomes of them when something ends."""

import asyncio
import contextlib

import pytest
from logd_client import ClosedError, ConfigError, JobFailedError

from tests.integration.jobs.scenes import (
    connections_of,
    counts,
    in_memory,
    leader_of,
    now,
    results,
    stall,
)


class Sleepers:
    """An app whose task sleeps, and notes its runs."""

    def __init__(self, cluster, names=("q",), **options):
        self.app = cluster.app()
        self.starts, self.cancelled = [], []
        self.running = self.most = 0
        self.tasks = [self.app.queue(name, **options).task(self.sleep) for name in names]
        self.task = self.tasks[0]

    async def sleep(self, seconds, job):
        self.starts.append(now())
        self.running += 1
        self.most = max(self.most, self.running)
        try:
            await asyncio.sleep(seconds)
        except asyncio.CancelledError:
            self.cancelled.append((now(), job.lost))
            raise
        finally:
            self.running -= 1
        return job.delivery_count

    def send(self, *seconds):
        return self.task.send_many({"seconds": each} for each in seconds)


@in_memory
async def test_queues_and_partitions_share_the_concurrency(cluster):
    it = Sleepers(cluster, ["q", "r"], partitions=2)
    added = [await task.options(key=str(n)).send(1) for task in it.tasks for n in range(20)]
    async with cluster.worker(it.app, 5):
        assert await results(added) == [1] * 40
    assert it.most == 5
    assert it.starts[-1] - it.starts[0] < 8.5


@pytest.mark.parametrize(("seconds", "count"), [(1, 30), (0.005, 1000)])
@in_memory
async def test_a_full_queue_does_not_starve_another(cluster, seconds, count):
    it = Sleepers(cluster, ["q", "r"])
    await it.send(*[seconds] * count)
    async with cluster.worker(it.app):
        await asyncio.sleep(0.5)
        await (await it.tasks[1].send(0)).result()
    assert len(it.starts) < count / 5


@in_memory
async def test_three_workers_together_keep_the_rate(cluster):
    it = Sleepers(cluster, rate="50/s")
    added = await it.send(*[0.01, 0.2] * 100)
    async with cluster.worker(it.app, 9), cluster.worker(it.app, 3), cluster.worker(it.app, 20):
        await results(added)
    assert min(b - a for a, b in zip(it.starts, it.starts[50:], strict=False)) >= 1
    assert it.starts[-1] - it.starts[0] < 3.6


@in_memory(limit_s=400)
async def test_a_job_of_five_minutes_runs_once(cluster):
    it = Sleepers(cluster)
    async with cluster.worker(it.app, 3), cluster.worker(it.app, 3):
        assert await results(await it.send(300)) == [1]
    assert len(it.starts) == 1


@in_memory
async def test_a_worker_that_is_cut_off_cancels_before_another_starts(cluster):
    cut, other = Sleepers(cluster), Sleepers(cluster)
    async with cluster.worker(cut.app):
        added = await other.send(40)
        await asyncio.sleep(1)
        for connection in connections_of(cluster, "app-1"):
            connection.stall(50)
        async with cluster.worker(other.app):
            assert await results(added) == [2]
        assert await results(await other.send(0)) == [1]
    ((when, lost),) = cut.cancelled
    assert lost
    assert other.starts[0] - 4 < when < other.starts[0]


@pytest.mark.parametrize("fault", ["crash", "silence"])
@in_memory(nodes=3)
async def test_a_failover_runs_no_job_twice(cluster, fault):
    it = Sleepers(cluster)
    added = await it.send(8, *[0.1] * 30)
    leader = await leader_of(cluster)
    async with cluster.worker(it.app, 3):
        await asyncio.sleep(0.5)
        if fault == "crash":
            await cluster.crash(leader, power_loss=False)
        else:
            cluster.isolate(leader)
            for connection in cluster.network.connections(cluster.processes[leader].address):
                connection.stall(60)
        assert await results(added) == [1] * 31
    assert len(it.starts) == 31
    assert it.starts[-1] - it.starts[0] < 6


@in_memory
async def test_jobs_fetched_ahead_go_back_behind_a_slow_one(cluster):
    it = Sleepers(cluster)
    added = await it.send(*[0] * 40, 10, *[0] * 40)
    async with cluster.worker(it.app):
        await asyncio.sleep(2)
        found = await counts(cluster)
        assert (found.leased, found.waiting) == (1, 40)
        assert found.totals.leased > 41
        assert await results(added) == [1] * 81


@in_memory
async def test_a_stop_at_any_moment_counts_no_delivery(cluster):
    it = Sleepers(cluster)
    added = await it.send(*[0, 0, 0.002] * 300)
    for step in range(25):
        async with cluster.worker(it.app, 2):
            await asyncio.sleep(step / 500)
        found = await counts(cluster)
        assert (found.leased, found.totals.lost) == (0, 0)
    async with cluster.worker(it.app, 2):
        assert await results(added) == [1] * 900
    assert len(it.starts) == 900


@pytest.mark.parametrize("how", ["timeout", "cancel"])
@in_memory
async def test_an_abort_returns_coroutines_uncounted(cluster, how):
    it = Sleepers(cluster)
    added = await it.send(10)
    running = asyncio.create_task(it.app.run(stop_timeout=1))
    await asyncio.sleep(1)
    (it.app.stop if how == "timeout" else running.cancel)()
    await asyncio.wait([running])
    assert len(it.cancelled) == 1
    async with cluster.worker(it.app):
        assert await added[0].result(11) == 1


@in_memory
async def test_take_holds_exactly_its_prefetch(cluster):
    queue = cluster.app().queue("q")
    added = await queue.add_many(queue.job("t", n) for n in range(100))
    async with contextlib.aclosing(queue.take(prefetch=10)) as messages:
        first = await anext(messages)
        await asyncio.sleep(5)
        assert (await counts(cluster)).totals.leased == 10
        await first.ack("fine")
        with pytest.raises(ConfigError, match="has its answer"):
            first.fail()
        await asyncio.sleep(5)
        found = await counts(cluster)
        assert (found.leased, found.totals.leased) == (10, 11)
        second = await anext(messages)
    with pytest.raises(ClosedError, match="went back"):
        second.ack()
    assert await added[0].result() == "fine"
    rest = [(each.data, each.delivery_count) async for each in queue.take(3, timeout=1)]
    assert rest == [(1, 2), (2, 1), (3, 1)]


@pytest.mark.parametrize("reason", ["attempts", "lost"])
@in_memory
async def test_max_deliveries_parks_a_message(cluster, reason):
    queue, seen = cluster.app().queue("q", max_deliveries=5), []
    added = await queue.add("t")
    for _ in range(6):
        async for message in queue.take(timeout=1):
            seen.append(message.delivery_count)
            if reason == "attempts":
                message.retry(after=0)
    assert seen == [1, 2, 3, 4, 5]
    with pytest.raises(JobFailedError, match=reason):
        await added.result()


@in_memory
async def test_a_slow_reader_of_a_limited_queue_gets_every_message(cluster):
    queue, seen = cluster.app().queue("q", rate="5/s"), []
    await queue.add_many(queue.job("t", n) for n in range(8))
    async for message in queue.take(10, timeout=3):
        await asyncio.sleep(1)
        seen.append((message.data, (await counts(cluster)).leased))
        message.ack()
    assert seen == [(n, 1) for n in range(8)]


@in_memory
async def test_the_end_of_take_waits_for_a_slow_leader(cluster):
    queue = cluster.app().queue("q")
    added = await queue.add("t")
    async with contextlib.aclosing(queue.take()) as messages:
        message = await anext(messages)
        await cluster.stop()
        message.ack(1)
        restart = asyncio.get_running_loop().create_task
        asyncio.get_running_loop().call_later(4, lambda: restart(cluster.restart()))
    assert await added.result(10) == 1


@in_memory
async def test_a_stop_does_not_wait_for_a_node_that_is_silent_at_the_start(cluster):
    it = Sleepers(cluster, ["q", "r"])
    await it.send(0)
    stall(cluster, 20)
    running = asyncio.create_task(it.app.run())
    await asyncio.sleep(0.1)
    it.app.stop()
    await asyncio.wait_for(running, 0.1)
    assert not it.starts


@in_memory
async def test_a_worker_that_cannot_reconnect_overlaps_another_for_at_most_22_seconds(cluster):
    cut, other = Sleepers(cluster), Sleepers(cluster)
    async with cluster.worker(cut.app):
        added = await other.send(40)
        await asyncio.sleep(0.1)
        broken = now()
        async with cluster.worker(other.app):
            cluster.network.hang_up("app-1")
            cluster.network.partition(lambda client, _: client == "app-1")
            assert await results(added) == [2]
    assert other.starts[0] - broken == pytest.approx(5, abs=0.2)
    assert 17 < cut.cancelled[0][0] - other.starts[0] <= 22
