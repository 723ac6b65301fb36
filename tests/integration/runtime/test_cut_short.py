"""Replicas that lost the end of their logs: the longest copy leads, and the others follow it."""

from __future__ import annotations

import asyncio
import errno

import pytest

from logd.metadata import PartitionImage
from logd.model.ids import NO_NODE, TopicId, TopicPartitionId
from logd.runtime.replicas.partition import Partition
from logd.testing import MemoryCluster, run
from tests.integration.runtime.test_reassignment import topic_bytes
from tests.support.replicated_topic import NODES, send, until


class Watched:
    """Partition 0 of a topic on nodes 4 to 6, led by node 4; nodes 1 to 3 vote."""

    def __init__(self, cluster: MemoryCluster, topic_id: str) -> None:
        self.cluster = cluster
        self.key = TopicPartitionId(TopicId(topic_bytes(topic_id)), 0)

    @classmethod
    async def begin(cls, cluster: MemoryCluster, **config: str) -> Watched:
        for node in (4, 5, 6):
            await cluster.add(node, peers=NODES)
        settings = {name.replace("_", "."): value for name, value in config.items()}
        topic = await cluster.create_topic("t", config=settings)
        await cluster.admin().reassign_partitions({("t", 0): (4, 5, 6)})
        watched = cls(cluster, topic.id)
        await until(lambda: {*watched.state.isr} == {4, 5, 6} and watched.state.leader_id == 4)
        return watched

    @property
    def state(self) -> PartitionImage:
        image = self.cluster.processes[1].node.broker.image
        return image.topics[self.key.topic_id].partitions[0]

    def copy(self, node: int) -> Partition:
        found = self.cluster.processes[node].node._partitions.get(self.key)
        assert found is not None
        return found

    async def lose_one_by_one(self, producer: object) -> None:
        """Node 5 ends at 5, node 6 at 10, node 4 at 15."""
        await send(producer, 0, 5)  # type: ignore[arg-type]
        await self.cluster.crash(5)
        await until(lambda: {*self.state.isr} == {4, 6})
        await send(producer, 5, 5)  # type: ignore[arg-type]
        # The followers' high watermark is written down.
        await asyncio.sleep(6)
        await self.cluster.crash(6)
        await until(lambda: {*self.state.isr} == {4})
        await send(producer, 10, 5)  # type: ignore[arg-type]


def test_after_an_accepted_loss_the_longest_copy_leads() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        watched = await Watched.begin(cluster, min_insync_replicas="1")
        async with cluster.producer() as producer:
            await watched.lose_one_by_one(producer)
        await cluster.crash(4)
        await cluster.restart(5)
        await cluster.restart(6)
        await until(lambda: watched.state.leader_id == NO_NODE)
        await cluster.admin().replace_node(4, b"", accept_data_loss=True)
        await until(lambda: {*watched.state.isr} == {5, 6})
        assert watched.state.leader_id == 6
        assert [watched.copy(node).view.written_end_offset for node in (5, 6)] == [10, 10]

    run(scenario, nodes=3)


def test_a_log_that_is_gone_is_not_the_longest() -> None:
    """It had to begin anew, and there was no room to."""

    def no_new_log(operation: str, path: str) -> None:
        if operation == "make_dir":
            raise OSError(errno.ENOSPC, "no space", path)

    async def scenario(cluster: MemoryCluster) -> None:
        watched = await Watched.begin(cluster, min_insync_replicas="1")
        async with cluster.producer() as producer:
            await watched.lose_one_by_one(producer)
        await cluster.admin().delete_records("t", {0: 12})
        cluster.processes[6].on_file_operation = no_new_log
        await cluster.restart(6)
        await until(lambda: watched.copy(6).log.closed)
        await cluster.crash(4)
        await cluster.restart(5)
        await until(lambda: watched.state.leader_id == NO_NODE)
        await cluster.admin().replace_node(4, b"", accept_data_loss=True)
        await until(lambda: watched.state.leader_id == 5)
        cluster.processes[6].on_file_operation = None
        await until(lambda: {*watched.state.isr} == {5, 6})
        assert [watched.copy(node).view.written_end_offset for node in (5, 6)] == [5, 5]

    run(scenario, nodes=3)


def test_a_longer_copy_that_comes_later_follows() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        watched = await Watched.begin(cluster, min_insync_replicas="1")
        async with cluster.producer() as producer:
            await watched.lose_one_by_one(producer)
        await cluster.crash(4)
        await cluster.restart(5)
        await until(lambda: watched.state.leader_id == NO_NODE)
        await cluster.admin().replace_node(4, b"", accept_data_loss=True)
        await until(lambda: watched.state.leader_id == 5)
        await cluster.restart(6)
        await until(lambda: {*watched.state.isr} == {5, 6})
        assert [watched.copy(node).view.written_end_offset for node in (5, 6)] == [5, 5]

    run(scenario, nodes=3)


@pytest.mark.parametrize("flush", ["none", "interval:1h"])
def test_after_a_power_loss_nobody_leads_who_lacks_what_another_has(flush: str) -> None:
    """Node 5 is eligible when it loses its power, and with it what it never synced."""

    async def scenario(cluster: MemoryCluster) -> None:
        watched = await Watched.begin(cluster, min_insync_replicas="2", flush=flush)
        async with cluster.producer() as producer:
            await send(producer, 0, 10)
        await cluster.stop(6)
        await until(lambda: {*watched.state.isr} == {4, 5})
        await cluster.crash(5)
        await until(lambda: {*watched.state.isr} == {4})
        assert watched.state.eligible == (5,)
        await cluster.stop(4)
        await until(lambda: watched.state.leader_id == NO_NODE)
        await cluster.restart(5)
        await asyncio.sleep(3)
        assert watched.state.leader_id == NO_NODE
        assert watched.copy(5).view.written_end_offset < 10, "this is about lost records"
        await cluster.restart(4)
        await until(lambda: {*watched.state.isr} == {4, 5})
        assert [watched.copy(node).view.written_end_offset for node in (4, 5)] == [10, 10]

    run(scenario, nodes=3)


def test_when_all_lose_their_power_they_go_on_with_the_longest() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        watched = await Watched.begin(cluster, min_insync_replicas="2", flush="none")
        async with cluster.producer() as producer:
            await send(producer, 0, 10)
            # What one node happens to have synced.
            log = watched.copy(6)
            await log._driver.call(lambda: None, log, sync=True)
            await send(producer, 10, 3)
        await asyncio.gather(*(cluster.crash(node) for node in (4, 5, 6)))
        await until(lambda: watched.state.leader_id == NO_NODE)
        for node in (4, 5, 6):
            await cluster.restart(node)
        await until(lambda: {*watched.state.isr} == {4, 5, 6})
        ends = {watched.copy(node).view.written_end_offset for node in (4, 5, 6)}
        assert len(ends) == 1 and ends.pop() >= 10
        async with cluster.producer() as producer:
            await send(producer, 13, 1)

    run(scenario, nodes=3)
