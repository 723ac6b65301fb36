"""Purging the jobs of one key."""

import asyncio

import pytest
from logd_wire.errors import ConfigError, LogdError

from logd.node.services.queues import QueueService
from logd.runtime.queues import key_purge
from tests.integration.jobs.scenes import in_memory


async def keys_in(queue, state="waiting"):
    return [job.record.key async for job in queue.jobs(state)]


@pytest.mark.parametrize("settings", [{}, {"fair": True}, {"per_key": 1, "partitions": 3}])
@in_memory()
async def test_only_that_key_goes(cluster, settings):
    queue = cluster.app().queue("q", **settings)
    keys = ["mega", "mega2", None, "", "mega"]
    await queue.add_many(queue.job("t", key=key, delay=s) for key in keys for s in (None, 60))
    assert await queue.purge("delayed", key=b"mega2") == 1
    assert [await queue.purge(key=key) for key in ("mega", "mega", "", "none")] == [4, 0, 2, 0]
    await cluster.crash(1)
    await cluster.restart(1)
    assert set(await keys_in(queue)) == {b"mega2", None}
    assert await keys_in(queue, "delayed") == [None]
    for key in (17, "\ud800"):
        with pytest.raises(ConfigError, match=r"key.*give.*bytes"):
            await queue.purge(key=key)


@in_memory()
async def test_a_running_job_stays_and_keeps_its_key(cluster):
    queue = cluster.app().queue("q", per_key=1)
    await queue.add_many(queue.job("t", key="mega") for _ in range(3))
    async for _ in queue.take(2):
        assert await queue.purge(key="mega") == 2
        await queue.add("t", key="mega")
        counts = await queue.counts()
        break
    assert (counts.leased, counts.waiting) == (1, 1)


@in_memory()
async def test_a_long_purge_takes_several_calls_and_leaves_newer_jobs(cluster, monkeypatch):
    queue, discard, sizes = cluster.app().queue("q"), key_purge.KeyPurge._discard, []
    await queue.add_many(queue.job("t", key="mega") for _ in range(1_200))

    async def slowly(purge, offsets):
        sizes.append(len(offsets))
        await asyncio.sleep(0.6 * queue._app._connection.options["request_timeout_ms"] / 1000)
        await queue.add("t", key="mega")
        await discard(purge, offsets)

    monkeypatch.setattr(key_purge.KeyPurge, "_discard", slowly)
    assert await queue.purge(key="mega") == 1_200
    assert (sizes, (await queue.counts()).waiting) == ([500, 500, 200], 3)


@in_memory()
async def test_a_slow_change_of_many_jobs_is_sent_once(cluster, monkeypatch):
    queue, change, actions = cluster.app().queue("q"), QueueService.change, []
    await queue.add_many(queue.job("t") for _ in range(3))

    async def slowly(*arguments, **fields):
        actions.append(arguments[-1])
        await asyncio.sleep(8)
        return await change(*arguments, **fields)

    monkeypatch.setattr(QueueService, "change", slowly)
    assert await queue.discard_many([job async for job in queue.jobs("waiting")][:2]) == 2
    assert await queue.purge() == 1
    assert actions == ["discard", "purge"]


@in_memory()
async def test_a_protected_queue_refuses(cluster):
    queue = cluster.app().queue("q")
    await queue.add("t", key="mega")
    await cluster.admin().alter_topic_config("q", {"deletion.protection": "true"})
    with pytest.raises(LogdError, match=r"deletion\.protection"):
        await queue.purge(key="mega")
    assert await keys_in(queue) == [b"mega"]


@in_memory()
async def test_the_keys_of_plain_records_are_read_from_the_log(cluster):
    queue, producer = cluster.app().queue("q"), cluster.producer()
    await queue.counts()
    for key in (b"mega", b"ann", None, b"mega"):
        await producer.send_and_wait("q", b"{}", key=key)
    assert await queue.purge(key="mega") == 2
    assert await keys_in(queue) == [b"ann", None]
