"""What a whole node promises of the batches that enter its tails."""

from __future__ import annotations

import asyncio
import errno
import gc
import math
import threading

import pytest
from logd_wire.errors import StorageFullError
from logd_wire.limits import KIB, MIB

from logd.native import compiled
from logd.runtime.adapters import ThreadDisk
from logd.storage.real_files import RealFile
from logd.testing import run
from tests.integration.gathering.test_lent_sockets import lent, node_with_topic, send_lent
from tests.integration.kafka.test_connections import stalled_disk
from tests.integration.kafka.test_records import produced
from tests.sim.sick.faults import stall
from tests.support.amqp_edge import amqp_node, publishing
from tests.support.kafka import batch, call_in, fetching, session_at
from tests.support.loops import until
from tests.support.needs import compiled_only
from tests.support.replicated_topic import NODES, all_in_sync, copy_on, created, leading, others
from tests.unit.storage.kit import make_batch

pytestmark = compiled_only

#: The properties of a persistent AMQP message.
PERSISTENT = b"\x10\x00\x02"


def records_of(response):
    return bytes(response["responses"][0]["partitions"][0]["records"] or b"")


def partition_of(node, topic):
    found = (each for each in node.broker.local_partitions() if each.shown_topic == topic)
    return min(found, key=lambda each: each.key)


async def test_no_reader_is_served_before_the_sync(tmp_path, monkeypatch):
    sync, is_syncing, go_on = RealFile.sync, threading.Event(), threading.Event()

    def held_back(file):
        is_syncing.set()
        go_on.wait()
        sync(file)

    async with node_with_topic(tmp_path) as kafka:
        writer, reader, late = await lent(kafka), await kafka.connect(), await kafka.connect()
        tails, partition = kafka.node.broker.driver.tails, partition_of(kafka.node, "t")
        for offset in range(3, 8):
            for each in (reader, late):
                each.send("Fetch", 12, **fetching("t", offset, max_wait_ms=60_000))
            await send_lent(writer)
            await asyncio.gather(writer.receive(), reader.receive(), late.receive())
        assert (reads := tails.reads), "the tail serves this reader"
        reader.send("Fetch", 12, **fetching("t", 8, max_wait_ms=60_000))
        # The compiled writer's syncs cannot be held back, so a Python thread executes its lists.
        monkeypatch.setattr(ThreadDisk, "write_then_sync", lambda it, job: it._writer.do_job(job))
        monkeypatch.setattr(RealFile, "sync", held_back)
        try:
            await send_lent(writer)
            await until(lambda: is_syncing.is_set() and partition.log.written_end == 9)
            # The tail looks at a reader when it asks, and otherwise only at a commit.
            late.send("Fetch", 12, **fetching("t", 8, max_wait_ms=60_000))
            other = await (await kafka.connect()).call("Fetch", 12, **fetching("t", 8))
            assert (tails.reads, records_of(other)) == (reads, b""), "served before the sync"
        finally:
            go_on.set()
        assert records_of(await reader.receive()) and records_of(await late.receive())
        assert produced(await writer.receive()) == [(0, 8)]


async def test_no_work_on_a_log_passes_its_gathered_run(tmp_path):
    async with node_with_topic(tmp_path) as kafka:
        client, partition = await lent(kafka), partition_of(kafka.node, "t")
        driver = kafka.node.broker.driver
        async with stalled_disk(kafka):
            # The first one's round waits for the disk, and the second one for that round.
            await send_lent(client)
            await until(lambda: partition.log.written_end == 4)
            await send_lent(client)
            assert driver.tails.open_batches == 1
            seen = driver.between_rounds(lambda: partition.log.written_end, partition)
        assert await seen == 5


@pytest.mark.parametrize("gives_up", [False, True])
async def test_a_borrowed_log_appends_nothing_and_keeps_its_run_in_its_tail(tmp_path, gives_up):
    has_begun, go_on = threading.Event(), threading.Event()

    def work():
        has_begun.set()
        go_on.wait()

    async with node_with_topic(tmp_path) as kafka:
        client, partition = await lent(kafka), partition_of(kafka.node, "t")
        driver = kafka.node.broker.driver
        try:
            borrowed = driver.borrow(work, [partition])
            await until(has_begun.is_set)
            await send_lent(client)
            # Any round would commit a ready tail.
            await driver.call(int, kafka.node.broker.partitions_by_id[partition.key[0], 1])
            assert (partition.log.written_end, driver.tails.open_batches) == (3, 1)
            if gives_up:
                driver.abandon_appends()
        finally:
            go_on.set()
        await borrowed
        ((code, offset),) = produced(await client.receive())
        assert (bool(code), offset) == ((True, -1) if gives_up else (False, 3))


def test_a_full_disk_that_is_owed_batches_refuses_serves_and_recovers():
    async def scenario(cluster):
        for name in ("big", "t"):
            await cluster.create_topic(name, config={"file.delete.delay.ms": "1s"})
        producer, files, session = cluster.producer(), cluster.files, session_at(cluster, 1)
        for _ in range(3):
            await producer.send_and_wait("big", bytes(500 * KIB))
        for number in range(4):
            await producer.send_and_wait("big", b"lost with its topic")
            await producer.send_and_wait("t", b"kept %d" % number)
        node = cluster.process.node

        def full(operation, path):
            """What is left has room for the metadata alone."""
            if operation == "pwrite" and path.startswith("partitions") and files.free_bytes() < MIB:
                raise OSError(errno.ENOSPC, "no space", path)

        async def read(offset=0):
            return records_of(await call_in(session, "Fetch", 12, **fetching("t", offset)))

        cluster.process.on_file_operation = full
        files.capacity -= files.free_bytes() - 500 * KIB
        await asyncio.sleep(10)
        assert len(node.broker.driver.tails.owing(1)) == 2
        with pytest.raises(StorageFullError):
            await partition_of(node, "t").append(batch(b"refused"), leader_epoch=-1, acks=-1)
        assert (await read()).count(b"kept") == 4
        await cluster.admin().delete_topic("big")
        assert (await producer.send_and_wait("t", b"kept 4")).offset == 4
        await until(lambda: not node.broker.driver.tails.owed_bytes)
        await cluster.crash()
        await cluster.restart()
        session = session_at(cluster, 1)
        assert [b"kept %d" % at in await read(at) for at in range(5)] == [True] * 5

    run(scenario, config={"disk.free_bytes_min": "1MiB"})


def test_a_stop_on_a_full_disk_leaves_owed_batches_in_the_journal():
    async def scenario(cluster):
        await cluster.create_topic("t")
        producer, files = cluster.producer(), cluster.files
        for _ in range(4):
            await producer.send_and_wait("t", b"kept")
        files.write_limit = lambda path, size: 0 if path.startswith("partitions") else size
        assert cluster.process.node.broker.driver.tails.owed_bytes
        await cluster.stop()
        files.write_limit = None
        await cluster.restart()
        response = await call_in(session_at(cluster, 1), "Fetch", 12, **fetching("t", 0))
        assert records_of(response).count(b"kept") == 4

    run(scenario)


@pytest.mark.parametrize("flush", ["none", "interval:10s"])
def test_a_kill_loses_no_batch_that_was_acknowledged_without_a_sync(flush):
    async def scenario(cluster):
        await cluster.create_topic("t", config={"flush": flush})
        producer = cluster.producer()
        for _ in range(6):
            await producer.send_and_wait("t", b"kept")
        assert cluster.process.node.broker.driver.tails.appended_batches >= 4
        await cluster.crash(power_loss=False)
        await cluster.restart()
        response = await call_in(session_at(cluster, 1), "Fetch", 12, **fetching("t", 0))
        assert records_of(response).count(b"kept") == 6

    run(scenario)


def test_a_job_and_its_lease_enter_a_tail_and_share_a_sync():
    async def scenario(cluster):
        app, driver = cluster.app(), cluster.process.node.broker.driver
        started = asyncio.Queue()

        def counts():
            return driver.tails.appended_batches, driver.journal.sequence

        @app.queue("q").task
        async def task():
            started.put_nowait(counts())

        async with cluster.worker(app):
            for _ in range(3):
                await asyncio.sleep(0.5)
                batches, frames = counts()
                await task.send()
                at_start = await started.get()
        assert at_start == (batches + 2, frames + 1)

    run(scenario)


async def test_durable_amqp_messages_enter_a_tail(tmp_path):
    async with amqp_node(tmp_path) as amqp:
        client, tails = await amqp.open(), amqp.node.broker.driver.tails
        await client.declare("q")
        await client.call("confirm.select", False)
        counts = []
        for _ in range(6):
            client.write(publishing("q", properties=PERSISTENT))
            await client.expect("basic.ack")
            counts.append(tails.appended_batches)
        assert counts[-1] - counts[1] >= 4


@pytest.mark.parametrize("policy", ["delete", "compact"])
def test_answered_batches_do_not_wait_for_a_follower_in_memory(policy):
    async def scenario(cluster):
        leader = await created(cluster, segment_bytes="8MiB", cleanup_policy=policy)
        hasty = cluster.producer(acks=1, enable_idempotence=False, linger_ms=0)
        patient = cluster.producer(linger_ms=0)
        for each in (hasty, patient) * 3:
            await each.send_and_wait("t", b"warm", key=b"k")
        for each in others(leader):
            stall(cluster, each, math.inf, ("write", "sync"))
        waiting = await patient.send("t", b"all", key=b"k")
        for _ in range(20):
            await hasty.send_and_wait("t", bytes(KIB), key=b"k")
        gc.collect()
        runs = [each for each in gc.get_objects() if type(each) is compiled.Run]
        assert not waiting.done() and len(runs) == 1 and runs[0].size < KIB
        for each in others(leader):
            stall(cluster, each, 0)
        assert (await waiting).offset in range(6, 26)

    run(scenario, nodes=3)


@pytest.mark.parametrize(
    "config",
    [
        {"producer.ids.cached": "8"},
        {"producer.ids.cached": "8", "producer.ids.max": "20"},
        {"producer.ids.max": "20"},
    ],
    ids=["spilled", "spilled and forgotten", "forgotten"],
)
def test_first_batches_enter_the_tails_of_old_nodes_and_duplicates_are_known(config):
    # Three nodes hand out ids, each from its own block.
    ids = [1_000 * node + number for number in range(12) for node in (2, 0, 1)]

    async def scenario(cluster):
        async def send(producer_id):
            # The bound holds once a spill has ended.
            drivers = [each.node.broker.driver for each in cluster.processes.values()]
            await until(lambda: not any(each.has_many_producers.is_set() for each in drivers))
            records = make_batch(producer=(producer_id, 0, 0))
            return await copy_on(cluster, leading(cluster)).append(
                records, leader_epoch=-1, acks=-1
            )

        def in_tails():
            nodes = (each.node for each in cluster.processes.values())
            return [each.broker.driver.tails.appended_batches for each in nodes]

        await created(cluster, **{"segment.bytes": "1MiB"})
        await all_in_sync(cluster)
        await send(5_000)
        before = in_tails()
        offsets = [(await send(each)).base_offset for each in ids]
        assert in_tails() == [count + len(ids) for count in before]
        kept = min(int(config.get("producer.ids.max", 99)), len(ids) + 1)
        for each in (copy_on(cluster, number) for number in NODES):
            assert len(each.log.producer_state) == kept
            assert each.log.producer_state.cached <= int(config.get("producer.ids.cached", 20)) + 1
        for stop in (None, cluster.crash, cluster.stop):
            for number in NODES if stop else ():
                await stop(number)
                await cluster.restart(number)
                await all_in_sync(cluster)
            again = [await send(each) for each in ids[-20:]]
            assert [(it.duplicate, it.base_offset) for it in again] == [
                (True, offset) for offset in offsets[-20:]
            ]

    run(scenario, nodes=3, config=config)
