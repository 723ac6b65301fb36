"""Groups that have read what a recovery loses skip none of the records that take its place."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import TopicPartition

from logd.testing import run
from tests.integration.runtime.test_recovery import crash, image, read, recover, write
from tests.support.replicated_topic import NODES, until

T0 = TopicPartition("t", 0)


async def on_one_node(cluster):
    """Write ten records to a topic with one replica. Returns its node, and another."""
    await until(lambda: len(image(cluster).voters) == 3)
    await cluster.create_topic("t", partitions=1, replication_factor=1)
    await write(cluster, range(10))
    [holder] = image(cluster).topic_named("t").partitions[0].replicas
    return holder, holder % 3 + 1


async def lose_all_but(cluster, survivor):
    await asyncio.sleep(1)
    await crash(cluster, *NODES)
    recover(cluster, survivor)
    await cluster.restart(survivor)


@pytest.mark.parametrize("is_kept", [False, True])
def test_a_group_that_starts_after_the_log_has_grown_skips_nothing(is_kept):
    async def scenario(cluster):
        holder, other = await on_one_node(cluster)
        survivor = holder if is_kept else other
        assert await read(cluster, group_id="g") == list(range(10))
        await lose_all_but(cluster, survivor)
        for new in (range(100, 130), range(130, 135)):
            await write(cluster, new, survivor)
            await cluster.stop(survivor)
            await cluster.restart(survivor)
            assert await read(cluster, survivor, group_id="g") == list(new)

    run(scenario, nodes=3, limit_s=300)


def test_a_running_member_whose_session_outlasts_the_recovery_skips_nothing():
    async def scenario(cluster):
        _, survivor = await on_one_node(cluster)
        options = {"auto_offset_reset": "earliest", "session_timeout_ms": 60_000}
        async with cluster.consumer("t", group_id="g", **options) as member:
            for _ in range(10):
                await member.getone()
            await member.commit()
            member.pause(T0)
            await lose_all_but(cluster, survivor)
            await write(cluster, range(100, 130), survivor)
            await asyncio.sleep(10)
            member.resume(T0)
            assert [int((await member.getone()).value) for _ in range(30)] == [*range(100, 130)]

    run(scenario, nodes=3, limit_s=300)
