"""One team uses up something that all share. The others go on, and health names the cause."""

import asyncio
import errno

import pytest
from logd_client import Acl, LogdError, StorageFullError, TopicPartition
from logd_wire.limits import MIB

from logd.metadata import DeleteTopic
from logd.model.disk_space import REPLICA_BYTES
from logd.runtime.transactions.coordinator import partition_of
from tests.integration.jobs.scenes import in_memory
from tests.support.loops import until
from tests.support.message_client import Client

RESERVE = {"disk.free_bytes_min": str(MIB), "disk.journal_bytes": "0"}


async def advice(cluster):
    said = await cluster.admin().describe_quorum()
    assert not said.problems, "a problem fails the health check that an upgrade waits for"
    return dict(said.advice)


def files_of(cluster, node):
    return cluster.processes[node].node.ports.files


async def leave(cluster, room, *nodes):
    for node in nodes:
        files = files_of(cluster, node)
        files.capacity += MIB + room - files.free_bytes()
    await asyncio.sleep(1)


async def store(producer, topic, size):
    await (await producer.send(topic, bytes(size)))


@in_memory(config={"limits.memory_queue_bytes": "8MiB"})
async def test_a_forgotten_queue_in_memory(cluster):
    client = Client(cluster)
    debug = await client.declare("debug", in_memory=True)
    replies = await client.declare("replies", in_memory=True)
    for size in (500_000, 50_000):
        while await client.send(debug, bytes(size)) == [None]:
            pass
    assert await client.send(replies, bytes(60_000)) == [None]
    assert "debug holds the most" in (await advice(cluster))["message_memory_full"]
    assert cluster.process.node.gauges().memory_queues[0][0] == "debug"
    await client.messages.purge(debug)
    assert not await advice(cluster)


@in_memory(nodes=3, config=RESERVE)
async def test_new_partitions_leave_the_reserve_of_most_disks_alone(cluster):
    admin = cluster.admin()
    await admin.create_topic("shop.first")
    first, second = {1, 2, 3} - {cluster.leader()}
    await leave(cluster, REPLICA_BYTES // 2, first)
    await admin.create_topic("shop.second")
    await leave(cluster, REPLICA_BYTES // 2, second)
    with pytest.raises(StorageFullError, match="for 1 new partition"):
        await admin.create_topic("shop.third", partitions=1)
    with pytest.raises(StorageFullError):
        await admin.alter_topic("shop.first", partitions=20)
    with pytest.raises(StorageFullError):
        await Client(cluster).declare("durable")

    await leave(cluster, 25 * REPLICA_BYTES, 1, 2, 3)
    assert "shop. holds the most" in (await advice(cluster))["partitions_full"]
    burst = (admin.create_topic(f"shop.{n}", partitions=10) for n in range(6))
    outcomes = await asyncio.gather(*burst, return_exceptions=True)
    assert sum(isinstance(each, StorageFullError) for each in outcomes) == 4


@in_memory(nodes=3, config=RESERVE)
async def test_a_small_prefix_has_a_quarter_of_a_full_disks_reserve(cluster):
    for name in ("shop.events", "billing.invoices"):
        await cluster.admin().create_topic(name, partitions=1)
    producer = cluster.producer(request_timeout_ms=3_000, delivery_timeout_ms=4_000)
    for _ in range(6):
        await store(producer, "shop.events", 500_000)
    await leave(cluster, -1, 1, 2, 3)
    with pytest.raises(LogdError, match="nearly full"):
        await store(producer, "shop.events", 10)
    await store(producer, "billing.invoices", 200_000)
    with pytest.raises(LogdError, match="nearly full"):
        await store(producer, "billing.invoices", 100_000)


@pytest.mark.parametrize("config", [{"segment.ms": "7"}, {"segment.bytes": "1024"}])
@in_memory()
async def test_small_segments_end_while_inodes_are_short(cluster, config):
    admin, producer, files = cluster.admin(), cluster.producer(), files_of(cluster, 1)
    await admin.create_topic("shop.events", partitions=1, config=config)

    async def segments_after_three_batches():
        for _ in range(3):
            await asyncio.sleep(0.01)
            await store(producer, "shop.events", 700)
        return cluster.process.node.gauges().partitions[0].segments

    files.inodes, files.free_inodes = 1_000, 199
    assert await segments_after_three_batches() == 1
    assert "shop. holds the most" in (await advice(cluster))["inodes_full"]
    await admin.create_topic("billing.invoices", partitions=1)
    with pytest.raises(StorageFullError, match="inodes"):
        await admin.create_topic("shop.wide", partitions=20)
    files.free_inodes = 500
    assert await segments_after_three_batches() == 4
    assert not await advice(cluster)


@in_memory()
async def test_rules_change_and_topics_go_while_a_log_cannot_be_created(cluster):
    admin, is_stuck = cluster.admin(), asyncio.Event()

    def refuse(operation, path):
        if path.startswith("partitions/") and "dir" in operation and "sync" not in operation:
            is_stuck.set()
            raise OSError(errno.ENOSPC, "no inode", path)

    await admin.set_security_mode("report")
    cluster.process.on_file_operation = refuse
    creating = asyncio.create_task(admin.create_topic("shop.late"))
    await is_stuck.wait()
    await admin.create_acls([Acl("User:shop", "ALL", "TOPIC", "*", permission="DENY")])
    assert not creating.done()
    await admin.delete_topic("shop.late")
    await asyncio.gather(creating, return_exceptions=True)


@pytest.mark.parametrize("lacking", ["bytes", "inodes"])
@in_memory(nodes=3, config=RESERVE)
async def test_one_full_disk_keeps_its_last_reserve_and_catches_up(cluster, lacking):
    full = min({1, 2, 3} - {cluster.leader()})
    admin, files = cluster.admin(node=full), files_of(cluster, full)

    def topics_there():
        return {each.topic for each in cluster.processes[full].node.broker.local_partitions()}

    await admin.create_topic("shop.old", partitions=1)
    if lacking == "bytes":
        await leave(cluster, -MIB // 2, full)
    else:
        files.inodes, files.free_inodes = 1_000, 50
    for name in ("shop.a", "shop.b"):
        await admin.create_topic(name, partitions=3)
    producer = cluster.producer()
    for number in range(3):
        await (await producer.send("shop.a", b"x", partition=number))
    await admin.alter_group_offsets("billing", {TopicPartition("shop.a", 0): 1}, dry_run=False)
    await cluster.processes[full].node.broker.submit(DeleteTopic("shop.b", b"r" * 16, b""))
    assert topics_there() == {"shop.old", "__consumer_offsets"}

    files.free_inodes = files.inodes
    await leave(cluster, 10 * MIB, full)
    await until(lambda: "shop.a" in topics_there())


@in_memory(config={"transactions.ids_max": "16"})
async def test_a_flood_of_transactional_ids(cluster):
    def neighbours(prefix):
        return (name for n in range(999) if partition_of(name := f"{prefix}{n}") == 0)

    async def start(names):
        async with cluster.producer(transactional_id=next(names)).transaction():
            pass

    admin, ads = cluster.admin(), neighbours("ads.")
    for _ in range(16):
        await start(ads)
    with pytest.raises(LogdError, match="logd transaction forget"):
        await start(ads)
    await start(neighbours("shop."))
    assert "ads. holds the most" in (await advice(cluster))["transactional_ids_full"]
    assert cluster.process.node.gauges().shared["transactional_ids"] == (17, 16)
    await asyncio.sleep(2)
    assert await admin.forget_transactional_ids("ads.") == 0
    assert await admin.forget_transactional_ids("ads.", idle_ms=1_000) == 16
    assert not await advice(cluster)
    await start(ads)
