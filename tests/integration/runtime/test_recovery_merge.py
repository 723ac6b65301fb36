"""Two of five nodes survive, and the recovery keeps the best copy of each partition."""

import asyncio

import pytest
from logd_wire.errors import ConfigError

from logd.runtime.cluster.recovery import open_recovery
from logd.testing import run
from tests.integration.runtime.test_recovery import crash, image, is_interrupted, read
from tests.support.replicated_topic import until

NODES = (1, 2, 3, 4, 5)
REPLICAS = [(1, 3, 4), (2, 3, 4), (2, 1, 3), (3, 4, 5)]
SURVIVING = [0, 1, 2, 12]


async def two_survivors(cluster):
    """The disks of nodes 1 and 2 after a power loss. Node 1 lacks the last record."""
    await until(lambda: len(image(cluster).voters) == 5)
    await cluster.create_topic("t", partitions=4, replication_factor=3)
    await cluster.admin().reassign_partitions({("t", n): on for n, on in enumerate(REPLICAS)})
    await until(
        lambda: [it.replicas for it in image(cluster).topic_named("t").partitions] == REPLICAS
    )
    async with cluster.producer() as producer:
        for number in range(4):
            await producer.send_and_wait("t", b"%d" % number, partition=number)
        await asyncio.sleep(2)
        first = cluster.processes[1].files.synced()
        await producer.send_and_wait("t", b"12", partition=2)
    await asyncio.sleep(2)
    return first, cluster.processes[2].files.synced()


def merge(files, other):
    with open_recovery(files) as recovery, open_recovery(other) as survivor:
        if not recovery.is_needed:
            return None
        recovery.merge([survivor])
        copies = recovery.copies()
        recovery.carry_out(bytes(8), 0)
        return copies


def test_missing_and_shorter_logs_come_from_the_other_survivor():
    async def scenario(cluster):
        first, second = await two_survivors(cluster)
        await crash(cluster, *NODES)
        plan = [(c.source, c.end_offset, c.other_replicas) for c in merge(first, second)]
        assert plan == [(1, 1, (3, 4)), (2, 1, (3, 4)), (2, 2, (3,)), (None, 0, (3, 4, 5))]
        assert len(first.list_dir("orphans")) == 1
        await cluster.add(1, peers=NODES, files=first)
        assert await read(cluster) == SURVIVING
        await asyncio.gather(*(cluster.add(node, peers=NODES) for node in NODES[1:]))
        await until(lambda: not any(s.target for s in image(cluster).topic_named("t").partitions))
        assert await read(cluster, 3) == SURVIVING

    run(scenario, nodes=5, limit_s=300)


def test_newer_metadata_and_a_directory_of_no_other_member_are_refused():
    async def scenario(cluster):
        first, _ = await two_survivors(cluster)
        await cluster.create_topic("later")
        await until(lambda: "later" in image(cluster, 2).topic_ids)
        with pytest.raises(ConfigError, match="node 2 has newer metadata"):
            merge(first, cluster.processes[2].files.synced())
        with pytest.raises(ConfigError, match="not that of another member"):
            merge(first, first.synced())

    run(scenario, nodes=5, limit_s=300)


def test_a_power_loss_at_any_step_of_a_merge_is_completed_by_a_repeat():
    async def scenario(cluster):
        first, second = await two_survivors(cluster)
        await crash(cluster, *NODES)
        step = 0
        while is_interrupted(files := first.synced(), step, lambda it: merge(it, second)):
            merge(files, second)
            await cluster.add(1, peers=NODES, files=files)
            assert await read(cluster) == SURVIVING, step
            await cluster.crash(1)
            step += 1
        assert step > 40

    run(scenario, nodes=5, limit_s=1_200)
