"""The lag in time counts from the first append, whatever became of the log since."""

from __future__ import annotations

import asyncio
from uuid import UUID

import pytest
from logd_client._transport import methods
from logd_proto.v1 import group_pb2 as pb

from logd.testing import MemoryCluster, run
from tests.support.group_calls import GroupCaller
from tests.support.loops import until


async def trickle(cluster: MemoryCluster, size: int | None) -> list[int]:
    """Append records two seconds apart, or tombstones without a size; return when."""
    producer, times = cluster.producer(), []
    for number in range(6):
        await producer.send_and_wait("t", size and bytes(size), key=b"%d" % number)
        times.append(cluster.clock.wall_ms())
        await asyncio.sleep(2)
    return times


async def times_by_lag(cluster: MemoryCluster, topic_id: str) -> list[int]:
    caller, times = GroupCaller(cluster), []
    for offset in range(6):
        await caller.commit(UUID(topic_id).bytes, offset)
        lag = await caller.ask(methods.GROUP_LAG, pb.GroupLagRequest(group_id="mailers"))
        times.append(cluster.clock.wall_ms() - lag.partitions[0].lag_ms)
    return times


@pytest.mark.parametrize("size", [10, 3_000])
def test_on_a_leader_that_copied_the_records_in_one_go(size: int) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t", replication_factor=1)
        times = await trickle(cluster, size)
        other = topic.partitions[0].replicas[0] % 3 + 1
        await cluster.admin().reassign_partitions({("t", 0): (other,)})
        broker = cluster.processes[other].node.broker
        await until(lambda: broker.image.topic_named("t").partitions[0].leader_id == other)
        assert await times_by_lag(cluster, topic.id) == pytest.approx(times, abs=500)

    run(scenario, nodes=3)


def test_after_a_crash() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t")
        times = await trickle(cluster, 3_000)
        await cluster.crash()
        await cluster.restart()
        assert await times_by_lag(cluster, topic.id) == pytest.approx(times, abs=500)

    run(scenario)


@pytest.mark.parametrize("size", [None, 3_000])
def test_after_compactions_and_on_a_leader_that_copied_their_result(size: int | None) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        config, admin = {"cleanup.policy": "compact"}, cluster.admin()
        topic = await cluster.create_topic("t", replication_factor=1, config=config)
        times = await trickle(cluster, size)
        for _ in range(2):
            await cluster.producer().send_and_wait("t", b"new", key=b"busy")
            await admin.compact_topic("t", [], now=True, wait=True)
            await asyncio.sleep(2)
        assert await times_by_lag(cluster, topic.id) == pytest.approx(times, abs=500)
        other = topic.partitions[0].replicas[0] % 3 + 1
        await admin.reassign_partitions({("t", 0): (other,)})
        broker = cluster.processes[other].node.broker
        await until(lambda: broker.image.topic_named("t").partitions[0].leader_id == other)
        assert await times_by_lag(cluster, topic.id) == pytest.approx(times, abs=500)

    run(scenario, nodes=3)


@pytest.mark.parametrize("set_ms", [600_000, -600_000])
def test_of_timestamps_by_a_wall_clock_that_was_set(set_ms: int) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t", config={"message.timestamp.type": "LogAppendTime"})
        cluster.clock.jump_wall(set_ms)
        await asyncio.sleep(3)
        times = await trickle(cluster, 10)
        assert await times_by_lag(cluster, topic.id) == pytest.approx(times, abs=500)

    run(scenario)
