"""Topics that replace the timestamps of their records, or bound their age."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import TopicPartition
from logd_wire import WireRecord, decode_records, encode_batch, iter_headers, verify_batch
from logd_wire.errors import InvalidRecordError

from logd.model.ids import NO_NODE
from logd.testing import run
from tests.support.replicated_topic import (
    NODES,
    all_alike,
    copy_on,
    created,
    leading,
    until,
)

STAMPED = {"message_timestamp_type": "LogAppendTime"}
FAR_AHEAD_MS = 2**50


def now_ms(cluster):
    return cluster.processes[leading(cluster)].node.ports.clock.wall_ms()


def stored_times(batches):
    for position, _ in iter_headers(batches):
        verify_batch(batches, position)
        yield from (each.timestamp for each in decode_records(batches, position, WireRecord))


def test_producers_consumers_and_replicas_see_the_leader_s_time():
    async def scenario(cluster):
        await created(cluster, **STAMPED, message_timestamp_before_max_ms="1s")
        began_ms, called = now_ms(cluster), []
        async with cluster.producer() as producer:
            told = [await producer.send_and_wait("t", b"v", timestamp=FAR_AHEAD_MS)]
            await asyncio.sleep(5)
            await producer.send("t", b"v", timestamp=1, on_delivery=lambda _, at: called.append(at))
            await producer.flush()
            await asyncio.sleep(5)
            told += [*called, *await (await producer.send_many("t", [b"v", b"v"]))]
        times = [each.timestamp_ms for each in told]
        assert began_ms <= times[0] < times[1] < times[2] == times[3] <= now_ms(cluster)
        assert list(stored_times(await all_alike(cluster))) == times
        async with cluster.consumer("t", auto_offset_reset="earliest") as consumer:
            assert [(await consumer.getone()).timestamp_ms for _ in times] == times
            found = await consumer.offsets_for_times({TopicPartition("t", 0): times[0] + 1})
            assert [(each.offset, each.timestamp_ms) for each in found.values()] == [(1, times[1])]

    run(scenario, nodes=3)


def test_a_duplicate_gets_its_first_time_after_a_power_loss_of_all_nodes():
    batch = encode_batch(
        [WireRecord(0, 5, None, b"v")], producer_id=7, producer_epoch=0, base_sequence=0
    )

    def leader_is_ready(cluster):
        if not all(cluster.processes[node].node._partitions.all() for node in NODES):
            return False
        found = leading(cluster) != NO_NODE and copy_on(cluster, leading(cluster))
        return found and found.leads(found.leader_epoch) and len(found.state.isr) == 3

    async def append(cluster):
        await until(lambda: leader_is_ready(cluster))
        return await copy_on(cluster, leading(cluster)).append(batch, leader_epoch=-1, acks=-1)

    async def scenario(cluster):
        await created(cluster, **STAMPED)
        first = await append(cluster)
        for node in NODES:
            await cluster.crash(node)
        await asyncio.sleep(60)
        await asyncio.gather(*map(cluster.restart, NODES))
        await asyncio.sleep(10)
        again = await append(cluster)
        assert again.duplicate and again.log_append_time_ms == first.log_append_time_ms > 5
        assert list(stored_times(await all_alike(cluster))) == [first.log_append_time_ms]

    run(scenario, nodes=3)


@pytest.mark.parametrize("delete_retention", ["1d", str(2**63 - 1)])
def test_compaction_keeps_the_leader_s_time(delete_retention):
    async def scenario(cluster):
        config = {"cleanup_policy": "compact", "delete_retention_ms": delete_retention}
        await created(cluster, **STAMPED, **config)
        async with cluster.producer() as producer:
            pairs = (b"a", b"old"), (b"b", None), (b"a", b"new")
            sent = [await producer.send("t", value, key=key, timestamp=9) for key, value in pairs]
            times = [(await each).timestamp_ms for each in sent]
        await all_alike(cluster)
        await cluster.admin().compact_topic("t", now=True, wait=True)
        async with cluster.consumer("t", auto_offset_reset="earliest") as consumer:
            kept = [await consumer.getone() for _ in range(2)]
        assert [(each.offset, each.timestamp_ms) for each in kept] == [(1, times[1]), (2, times[2])]
        assert min(times) > 9

    run(scenario, nodes=3)


def test_only_the_records_that_are_too_old_fail():
    async def scenario(cluster):
        await created(cluster, message_timestamp_before_max_ms="1h")
        times = [now_ms(cluster) - minutes * 60_000 for minutes in (1, 61, 59, 90, 0)]
        async with cluster.producer() as producer:
            sent = [await producer.send("t", b"v", timestamp=each) for each in times]
            outcomes = await asyncio.gather(*sent, return_exceptions=True)
        assert [isinstance(each, InvalidRecordError) for each in outcomes] == [0, 1, 0, 1, 0]
        assert "message.timestamp.before.max.ms" in str(outcomes[1])
        assert list(stored_times(await all_alike(cluster))) == times[::2]

    run(scenario, nodes=3)
