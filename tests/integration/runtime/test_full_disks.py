"""Nodes without room for another log, or another file: they go on, and get over it."""

from __future__ import annotations

import asyncio
import errno
import logging
import os
from uuid import UUID

import pytest
from logd_wire.errors import OutcomeUnknownError
from logd_wire.limits import MIB

from logd.testing import MemoryCluster, run
from logd.testing.disk import DiskLatency
from tests.support.group_calls import GroupCaller, Member, settled
from tests.support.loops import until


def no_space(path: str) -> OSError:
    return OSError(errno.ENOSPC, os.strerror(errno.ENOSPC), path)


async def fall_behind(cluster: MemoryCluster, away: int, *, leader: int) -> None:
    """`away` has the first of four records, and is stopped."""
    producer = cluster.producer(node=leader)
    await producer.send_and_wait("t", b"old")
    await cluster.stop(away)
    for _ in range(3):
        await producer.send_and_wait("t", b"newer")


def test_deleting_a_topic_makes_room_for_one_that_waits() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("old", config={"file.delete.delay.ms": "1s"})
        await cluster.producer().send_and_wait("old", b"x" * 100_000)
        files = cluster.files

        def full(operation: str, path: str) -> None:
            """There is room for changes of the metadata, and for no other log."""
            if operation == "make_dir" and files.free_bytes() < 50_000:
                raise no_space(path)

        cluster.process.on_file_operation = full
        files.capacity -= files.free_bytes() - 40_000
        making = asyncio.ensure_future(cluster.create_topic("new"))
        await asyncio.sleep(5)
        assert not making.done()
        await cluster.admin().delete_topic("old")
        await making
        assert (await cluster.producer().send_and_wait("new", b"first")).offset == 0

    run(scenario, config={"disk.free_bytes_min": "0"})


def test_a_replica_that_is_back_at_once_gets_its_log_once_there_is_room() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t", replication_factor=3)
        first, second, goes = topic.partitions[0].replicas
        await cluster.producer().send_and_wait("t", b"kept")
        process = cluster.processes[goes]
        refused: list[str] = []
        directory = f"partitions/{topic.id}-0"

        def full(operation: str, path: str) -> None:
            if (operation, path) == ("make_dir", directory) and len(refused) < 3:
                refused.append(path)
                raise no_space(path)

        process.on_file_operation = full
        # It is busy with new logs when it hears that it has left, and that it is back.
        process.set_latency(DiskLatency(sync_ms=60.0, factor_max=1.0))
        admin = cluster.admin()
        await cluster.create_topic("busy", partitions=20, replication_factor=3)
        await admin.reassign_partitions({("t", 0): (first, second)})
        await admin.reassign_partitions({("t", 0): (first, second, goes)})
        controller = cluster.processes[first].node.broker
        await until(lambda: len(controller.image.topic_named("t").partitions[0].isr) == 3)
        assert refused

    run(scenario, nodes=3)


def test_retention_and_deletions_get_over_a_disk_without_room() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        config = {"segment.ms": "1h", "retention.ms": "2h", "file.delete.delay.ms": "1s"}
        await cluster.create_topic("t", config=config)
        await cluster.create_topic("gone", config=config)
        producer = cluster.producer()
        await producer.send_and_wait("t", b"old")
        await asyncio.sleep(1.5 * 3600)
        await producer.send_and_wait("t", b"newer")

        def full(operation: str, path: str) -> None:
            if operation in ("create", "make_dir") or (operation, path) == ("pwrite", "ledger"):
                raise no_space(path)

        cluster.process.on_file_operation = full
        await cluster.admin().delete_topic("gone")
        await asyncio.sleep(4 * 3600)
        assert cluster.process.up
        (info,) = await cluster.admin().describe_topics(["t"])
        assert info.partitions[0].start_offset == 1, "what is written to stays"
        assert len(cluster.files.list_dir("partitions")) == 2
        cluster.process.on_file_operation = None
        await asyncio.sleep(600)
        (info,) = await cluster.admin().describe_topics(["t"])
        assert info.partitions[0].start_offset == 2
        assert len(cluster.files.list_dir("partitions")) == 1

    run(scenario)


def test_a_replica_without_room_to_begin_anew_waits_for_it() -> None:
    """It is closed, and its files are gone, until there is a new log: retention has to pass by."""

    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t", replication_factor=3, config={"segment.ms": "10s"})
        first, _, away = topic.partitions[0].replicas
        await fall_behind(cluster, away, leader=first)
        await cluster.admin(node=first).delete_records("t", {0: 3})
        process = cluster.processes[away]

        def full(operation: str, path: str) -> None:
            if operation == "make_dir":
                raise no_space(path)

        process.on_file_operation = full
        await cluster.restart(away)
        await asyncio.sleep(60)
        assert process.up
        process.on_file_operation = None
        controller = cluster.processes[first].node.broker
        await until(lambda: len(controller.image.topic_named("t").partitions[0].isr) == 3)

    run(scenario, nodes=3, config={"retention.check.interval.ms": "20s"})


def test_a_log_that_could_not_be_opened_goes_with_its_topic_or_replica() -> None:
    """A full disk is what deleting and moving are for: neither waits for another start."""

    async def scenario(cluster: MemoryCluster) -> None:
        topics = [await cluster.create_topic(name, replication_factor=3) for name in ("t", "u")]
        first, second, away = topics[1].partitions[0].replicas
        for name in ("t", "u"):
            await cluster.producer().send_and_wait(name, b"x" * 100_000)
        await cluster.crash(away)
        process = cluster.processes[away]
        refused: list[str] = []

        def full(operation: str, path: str) -> None:
            if operation == "pwrite" and path.startswith("partitions/"):
                refused.append(path)
                raise no_space(path)

        process.on_file_operation = full
        await cluster.restart(away)
        assert refused
        assert len(process.files.list_dir("partitions")) == 2
        admin = cluster.admin(node=first)
        await admin.delete_topic("t")
        await admin.reassign_partitions({("u", 0): (first, second)})
        await until(lambda: not process.files.list_dir("partitions"))

    run(scenario, nodes=3)


def test_a_replica_without_room_to_begin_anew_does_so_later_for_another_leader() -> None:
    """What the closed log ended with is gone: the next leader, whose log begins earlier, would go
    on from there."""

    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t", replication_factor=3)
        first, second, away = topic.partitions[0].replicas
        await fall_behind(cluster, away, leader=first)

        def no_new_log(operation: str, path: str) -> None:
            if operation == "make_dir":
                raise no_space(path)

        def no_trim(operation: str, path: str) -> None:
            if "-0/log-start" in path:
                raise no_space(path)

        cluster.processes[away].on_file_operation = no_new_log
        cluster.processes[second].on_file_operation = no_trim
        admin = cluster.admin(node=first)
        with pytest.raises(OutcomeUnknownError, match="the next leader may still have"):
            await admin.delete_records("t", {0: 3})
        await cluster.restart(away)
        await asyncio.sleep(10)
        await admin.transfer_leader("t", 0, second)
        await asyncio.sleep(10)
        cluster.processes[away].on_file_operation = None
        controller = cluster.processes[first].node.broker
        await until(lambda: len(controller.image.topic_named("t").partitions[0].isr) == 3)

    # The next leader lacks space too, and an evicted node could not be made to lead.
    run(scenario, nodes=3, config={"node.eviction": "false"})


def test_a_replica_without_room_says_so_once(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t", replication_factor=3)
        first, _, full = topic.partitions[0].replicas
        files = cluster.processes[full].files
        await until(cluster.processes[full].node._partitions.all)
        capacity, files.capacity = files.capacity, files.capacity - files.free_bytes()
        async with cluster.producer(node=first) as producer:
            for _ in range(2):
                await producer.send_and_wait("t", b"x")
            await asyncio.sleep(30)
            said = [each for each in caplog.records if "cannot be written to" in each.getMessage()]
            assert len(said) == 1
            files.capacity = capacity
            controller = cluster.processes[first].node.broker
            await until(lambda: len(controller.image.topic_named("t").partitions[0].isr) == 3)

    run(scenario, nodes=3)


def test_groups_go_on_below_the_floor(caplog: pytest.LogCaptureFixture) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t")
        await cluster.producer().send_and_wait("t", b"one")
        for process in cluster.processes.values():
            process.files.capacity -= process.files.free_bytes() - 10 * MIB
        caller = GroupCaller(cluster)
        await caller.commit(UUID(topic.id).bytes, 1)
        member = Member(caller, 1, "t")
        await settled(member)
        assert member.held == {("t", 0)}
        assert await caller.offsets() == {("t", 0): 1}

    caplog.set_level(logging.INFO, "logd.groups")
    run(scenario, nodes=3, config={"disk.free_bytes_min": "64MiB"})
    assert "loaded" not in caplog.text, "empty partitions are loaded without a word"


def test_a_member_is_told_once_that_the_reserve_is_used_up(
    caplog: pytest.LogCaptureFixture,
) -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("t")
        await cluster.producer().send_and_wait("t", b"one")
        cluster.files.capacity -= cluster.files.free_bytes() - 3 * MIB
        reading = asyncio.ensure_future(
            cluster.consumer("t", group_id="g", auto_offset_reset="earliest").getone(timeout=60)
        )
        await asyncio.sleep(20)
        (warning,) = [line for line in caplog.messages if "group g waits" in line]
        assert "the disk is nearly full" in warning
        assert sum(record.name == "logd.groups" for record in caplog.records) == 1
        cluster.files.capacity += 10 * MIB
        record = await reading
        assert record is not None and record.value == b"one"

    caplog.set_level(logging.INFO, "logd.groups")
    run(scenario, config={"disk.free_bytes_min": "64MiB"})
