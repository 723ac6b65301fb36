"""Fetch leaves out logd's own batches, and still has a record for the last offset of each log."""

from __future__ import annotations

import asyncio

import pytest
from logd_wire import iter_headers

from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.node.logins.origin import Origin
from logd.runtime.writer.control_types import PLACEHOLDER
from logd.testing import run
from tests.integration.backup.rig import Backups, partition_of
from tests.integration.backup.test_transactions import abort, commit
from tests.integration.kafka.test_groups import ME
from tests.integration.runtime.test_range_repair import NODES, UNSCRUBBED, copy_on, damage, filled
from tests.support.kafka import call_in, fetching
from tests.support.loops import until
from tests.unit.runtime.test_visible_batches import keys_in

pytestmark = pytest.mark.parametrize("isolation", [0, 1])


def fetcher(cluster, isolation, node=1):
    """Returns a function that fetches from `t` on one connection, and gives offsets and keys."""
    edge = KafkaEdge(cluster.processes[node].node.services, cluster.clock, {node: "node:1"})
    session = KafkaSession(edge, Origin(ME.peer))

    async def fetch(offset, wait_ms=0):
        fields = fetching("t", offset, isolation_level=isolation, max_wait_ms=wait_ms)
        response = await call_in(session, "Fetch", 12, **fields)
        data = bytes(response["responses"][0]["partitions"][0]["records"] or b"")
        assert all(header.records_count for _, header in iter_headers(data))
        return keys_in(data)

    return fetch


@pytest.mark.parametrize(("ending", "last_offset"), [("commit", 3), ("abort", 5), ("open", 4)])
def test_a_restored_log_that_ends_with_a_transaction(tmp_path, isolation, ending, last_offset):
    async def scenario(old):
        backups = Backups(tmp_path / "backups")
        await old.create_topic("t")
        producer = old.producer(transactional_id="writer")
        await commit(producer, b"first")
        await commit(producer, b"second")
        if ending == "abort":
            await abort(producer, b"aborted")
        async with producer.transaction():
            if ending == "open":
                await producer.send_and_wait("t", b"open")
            await asyncio.sleep(1)
            await backups.create(old)
        async with backups.restored() as new:
            fetch = fetcher(new, isolation)
            assert await fetch(0) == [(0, None), (2, None)]
            assert await fetch(3) == [(last_offset, PLACEHOLDER.key)]
            assert await fetch(last_offset + 1) == []

    run(scenario)


def test_a_reader_that_waits_at_the_end_of_a_queue_gets_no_decision(isolation):
    async def scenario(cluster):
        await cluster.create_topic("t", config={"queue": "true"})
        fetch, read = fetcher(cluster, isolation), []

        async def follow():
            while True:
                read.extend(await fetch(read[-1][0] + 1 if read else 0, wait_ms=60_000))

        following = asyncio.create_task(follow())
        async with cluster.producer() as producer:
            for _ in range(3):
                await producer.send_and_wait("t", b"", key=b"job")
                # The queue writes a checkpoint meanwhile.
                await asyncio.sleep(700)
        assert following.cancel()
        assert [key for _, key in read if key != PLACEHOLDER.key] == [b"job"] * 3
        assert read[-1] == (partition_of(cluster, "t").high_watermark - 1, PLACEHOLDER.key)

    run(scenario)


def test_a_range_that_was_given_up_is_a_gap(isolation):
    async def scenario(cluster):
        leader, _ = await filled(cluster)
        for node in NODES:
            damage(cluster, node, 20)
        fetch = fetcher(cluster, isolation, leader)
        assert await fetch(20) == []
        await until(lambda: copy_on(cluster, leader).unavailable)
        told = await cluster.admin(node=leader).repair_partition("t", 0, give_up=[range(60)])
        [given_up] = told.given_up
        assert (await fetch(20))[0][0] == given_up.stop

    run(scenario, nodes=3, config=UNSCRUBBED)
