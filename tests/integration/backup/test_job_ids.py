"""No job id is given out twice after a restore or a recovery, and running workers cope."""

from __future__ import annotations

import asyncio
import random
from itertools import islice

import pytest
from logd_client import JobFailedError, JobNotFoundError
from logd_wire.errors import LogdError, UnknownTopicError

from logd.backups import job_ids
from logd.backups.choosing import Choice
from logd.runtime.readers.queue_stream import QueueEnd, count_unread, find_queue_end
from logd.runtime.replicas import replica
from logd.runtime.replicas.id_gaps import id_gap
from logd.testing import run
from tests.integration.backup.rig import image_of, partition_of
from tests.integration.backup.test_jobs import work
from tests.integration.runtime.test_recovery import crash, recover
from tests.support.replicated_topic import NODES, until


async def send(cluster, count=3, data=None, **options):
    queue = cluster.app().queue("q")
    return [(await queue.add("task", {"n": data}, **options)).id for _ in range(count)]


def offsets(ids):
    return [int(each.partition("-")[2]) for each in ids]


def lag(cluster, offset=0):
    partition = partition_of(cluster, "q")
    tail = find_queue_end(partition.view, partition.high_watermark, QueueEnd())
    return count_unread(partition.view, offset, tail.jobs_end).jobs


def echoing(cluster):
    """An app, its task, the numbers that it has begun, and the event for which it waits."""
    app, begun, may_end = cluster.app(), [], asyncio.Event()

    @app.queue("q", keep_done=10).task(name="task")
    async def echo(n):
        begun.append(n)
        await may_end.wait()
        return n

    return app, echo, begun, may_end


@pytest.mark.parametrize("saved_count", [0, 3])
def test_a_restored_queue_has_its_saved_ids_and_new_ones(backups, saved_count):
    async def scenario(old):
        await old.create_topic("q", config={"queue": "true"})
        saved = await send(old, saved_count)
        await backups.create(old)
        lost = await send(old)
        async with backups.restored() as new:
            queue = new.app().queue("q")
            later = await send(new)
            assert min(offsets(later)) > max(offsets(lost))
            assert (await queue.counts()).waiting == lag(new) == saved_count + 3
            assert [each.id async for each in queue.events("start", timeout=0)] == saved + later
            assert [(await queue.get(each)).id for each in saved + later] == saved + later
            with pytest.raises(JobNotFoundError):
                await queue.get(lost[0])
            assert await work(queue) == saved + later

    run(scenario)


def test_ids_rise_with_each_restore_of_any_backup(backups):
    async def scenario(cluster):
        given = []
        for _ in range(2):
            given += await send(cluster)
            await backups.create(cluster)
            await asyncio.sleep(30)
        for number in (1, 1, 2, 1):
            await cluster.admin().delete_topic("q")
            await backups.create(cluster)
            await backups.restore_topic(cluster, "q", choice=Choice(number))
            given += await send(cluster)
        assert offsets(given) == sorted(set(offsets(given)))

    run(scenario)


def test_a_backup_of_a_restored_queue_is_restored(backups):
    async def scenario(cluster):
        given = await send(cluster)
        for _ in range(2):
            await backups.create(cluster)
            await cluster.admin().delete_topic("q")
            await backups.restore_topic(cluster, "q")
            given += await send(cluster)
        queue = cluster.app().queue("q")
        await queue.resume()
        assert await work(queue) == given

    run(scenario)


def test_a_gap_behind_a_long_backlog_is_no_lag(backups):
    async def scenario(old):
        await send(old, 10, random.Random(0).randbytes(50_000).hex())
        saved_end = partition_of(old, "q").high_watermark
        await backups.create(old)
        async with backups.restored() as new:
            await send(new, 1)
            # Beyond the counted bytes, decisions count as jobs.
            assert 11 <= lag(new) <= 2 * saved_end

    run(scenario)


def test_checkpoints_and_retention_pass_a_gap_of_over_32_bits(backups, monkeypatch):
    monkeypatch.setattr(job_ids, "end_after_restore", lambda end, _age_ms: end + 2**32 + 5)

    async def scenario(old):
        await old.create_topic(
            "q", config={"queue": "true", "retention.ms": "10000", "queue.keep_done": "0"}
        )
        options = {"key": "k", "priority": 1, "delay": 1, "ttl": 3_600}
        saved = await send(old, **options) + await send(old, 1, id="own")
        await backups.create(old)
        async with backups.restored() as new:
            later = await send(new, **options)
            assert (await new.app().queue("q").add("task", {}, id="own")).deduplicated
            await asyncio.sleep(15)
            await new.restart()
            assert sorted(await work(new.app().queue("q"))) == sorted(saved + later)
            while partition_of(new, "q").view.start_offset < 2**32:
                await asyncio.sleep(10)

    run(scenario, limit_s=900)


def test_a_worker_goes_on_after_the_restore_of_its_queue(backups):
    async def scenario(cluster):
        app, echo, begun, may_end = echoing(cluster)
        async with cluster.worker(app, 2):
            await backups.create(cluster)
            lost = await echo.send(1)
            await until(lambda: begun)
            await cluster.admin().delete_topic("q")
            await backups.restore_topic(cluster, "q")
            queue = cluster.app().queue("q")
            await queue.resume()
            later = await queue.add("task", {"n": 2})
            await until(lambda: 2 in begun)
            may_end.set()
            assert await later.result() == 2
            with pytest.raises(UnknownTopicError, match="if it is restored"):
                await lost.result()

    run(scenario)


def test_a_worker_and_a_waiter_stop_when_another_cluster_has_their_address():
    async def scenario(cluster):
        app, echo, _, _ = echoing(cluster)
        waiter = asyncio.create_task((await echo.options(delay=600).send(1)).result())
        worker = cluster.worker(app)
        await worker.__aenter__()
        await cluster.crash()
        await cluster.add(1, peers=[1], config={"listeners.grpc": cluster.address})
        await asyncio.sleep(30)
        for ending in (waiter, worker.__aexit__(None, None, None)):
            with pytest.raises(LogdError, match="restart"):
                await ending

    run(scenario)


@pytest.mark.parametrize("replicas", [3, 1], ids=["behind", "emptied"])
def test_a_worker_goes_on_with_new_ids_after_a_recovery(replicas):
    async def scenario(cluster):
        await until(lambda: len(image_of(cluster).voters) == 3)
        await cluster.admin().create_topic(
            "q", partitions=1, replication_factor=replicas, config={"queue": "true"}
        )
        leader = image_of(cluster).topic_named("q").partitions[0].leader_id
        survivor = min(set(NODES) - {leader})
        others = sorted(set(NODES) - {survivor})
        app, echo, begun, may_end = echoing(cluster)
        async with cluster.worker(app, 2):
            await asyncio.sleep(1)
            await cluster.crash(survivor)
            lost = await echo.send(1)
            waiter = asyncio.create_task(lost.result())
            await until(lambda: begun)
            await crash(cluster, *others)
            recover(cluster, survivor)
            await cluster.restart(survivor)
            later = await echo.send(2)
            assert later.offset > lost.offset
            await until(lambda: 2 in begun)
            may_end.set()
            assert await later.result() == 2
            with pytest.raises(JobFailedError, match="send it again"):
                await waiter
            assert lag(cluster) == 1
            assert image_of(cluster).schemas.last_id == 1_000

            await asyncio.gather(*(cluster.add(node, peers=NODES) for node in others))
            await until(lambda: not image_of(cluster).topic_named("q").partitions[0].adding)
            await cluster.stop(survivor)
            last = await echo.send(3)
            assert await last.result() == 3
            assert last.offset - later.offset < 100, "the next leader writes no second gap"

    run(scenario, nodes=3, limit_s=300)


def test_a_gap_that_a_crash_has_cut_short_is_completed(monkeypatch):
    async def scenario(cluster):
        await until(lambda: len(image_of(cluster).voters) == 3)
        saved = await send(cluster)
        await crash(cluster, *NODES)
        recover(cluster)
        with monkeypatch.context() as patch:
            patch.setattr(replica, "id_gap", lambda *span: islice(id_gap(*span), 5))
            await cluster.restart(1)
            await until(lambda: partition_of(cluster, "q", node=1).high_watermark > 500_000)
            await cluster.crash(1)
        await cluster.restart(1)
        later = await send(cluster)
        assert min(offsets(later)) >= 10**9
        assert await work(cluster.app().queue("q")) == saved + later

    run(scenario, nodes=3, limit_s=300)


def test_leader_epochs_rise_with_each_restore_of_any_backup(backups):
    async def scenario(cluster):
        await cluster.create_topic("t")
        for _ in range(2):
            await backups.create(cluster)
            await asyncio.sleep(30)
        for number in (1, 1, 2, 1):
            used = partition_of(cluster, "t").leader_epoch
            await cluster.admin().delete_topic("t")
            await asyncio.sleep(5)
            await backups.restore_topic(cluster, "t", choice=Choice(number))
            assert partition_of(cluster, "t").leader_epoch > used + 10

    run(scenario)
