"""Partitions whose tails ship their batches, while the machines of replication rest."""

import asyncio
from unittest.mock import patch

import pytest

from logd.runtime.replicas.replica import Replica
from logd.runtime.replication.replica_reads import FeedReads
from logd.runtime.replication.replica_server import NEWS_DELAY_MS
from logd.runtime.replication.ticks import TICK_MS
from logd.testing import run
from logd.testing.disk import DiskLatency
from tests.support.needs import compiled_only
from tests.support.replicated_topic import (
    NODES,
    all_alike,
    copy_on,
    created,
    everything,
    others,
    send,
    until,
)

pytestmark = compiled_only


def shipped_chunks(cluster, node):
    return cluster.processes[node].node.broker.driver.tails.shipped_chunks


async def shipping(cluster, producer):
    """Send the records 0 to 9, after which all machines rest. Returns the leader."""
    leader = await created(cluster, segment_bytes="1MiB")
    await send(producer, 0, 10)
    assert copy_on(cluster, leader).tail.leads and shipped_chunks(cluster, leader)
    assert all(copy_on(cluster, node).tail.follows for node in others(leader))
    return leader


def test_followers_that_keep_up_get_the_stored_bytes_without_a_read():
    async def scenario(cluster):
        async with cluster.producer() as producer:
            leader = await shipping(cluster, producer)
            before = shipped_chunks(cluster, leader)
            with patch.object(FeedReads, "begin", side_effect=AssertionError("a log is read")):
                await send(producer, 10, 20)
            assert shipped_chunks(cluster, leader) == before + 2 * 20
        await all_alike(cluster)

    run(scenario, nodes=3)


@pytest.mark.parametrize("is_woken", [False, True], ids=["resting", "woken"])
def test_a_new_leader_shows_every_committed_record_at_once_after_writes_have_stopped(is_woken):
    async def scenario(cluster):
        async with cluster.producer() as producer:
            leader = await shipping(cluster, producer)
            copies = [copy_on(cluster, node) for node in others(leader)]
            assert [each.high_watermark for each in copies] == [9, 9]
            if is_woken:
                copy_on(cluster, leader).wake()
            await cluster.clock.sleep_ms(2 * NEWS_DELAY_MS)
            assert [each.high_watermark for each in copies] == [10, 10]
        await cluster.crash(leader)
        shown = []

        def began(partition):
            shown.append(partition.readable_end(committed=False))

        with patch.object(type(copies[0]), "_began_to_lead", began):
            await until(lambda: shown)
        assert shown == [10], "before any follower has spoken"
        assert await everything(cluster, 10) == list(range(10))

    run(scenario, nodes=len(NODES))


def with_a_frozen_follower():
    """Five nodes. Returns the waits of one leader's partitions without that follower, and for
    those with it, when it has left their sets; all in milliseconds."""

    async def scenario(cluster):
        await cluster.create_topic("t", partitions=20, replication_factor=3)
        now_ms = cluster.clock.monotonic_ms
        async with cluster.producer() as producer:

            async def write(number):
                begun_ms = now_ms()
                await producer.send_and_wait("t", b"x", partition=number)
                return now_ms() - begun_ms

            for _ in range(5):
                await asyncio.gather(*map(write, range(20)))
            leader, frozen, led = a_leader_and_one_of_its_followers(cluster)
            held = [each for each in led if frozen in each.state.replicas]
            free = [each.id.partition for each in led if each not in held]
            rested = all(each.tail.leads for each in led)
            cluster.processes[frozen].set_latency(DiskLatency(stall_ms=20_000))
            frozen_ms, waits = now_ms(), []
            stuck = asyncio.gather(*(write(each.id.partition) for each in held))
            before = shipped_chunks(cluster, leader)
            while any(frozen in each.state.isr for each in held):
                waits += await asyncio.gather(*map(write, free))
                await cluster.clock.sleep_ms(20)
            left_ms = now_ms() - frozen_ms
            assert min(await stuck) > 1_000, "those that it holds wait for it"
            assert all(len(each.state.isr) == 3 for each in led if each not in held)
            assert rested == (shipped_chunks(cluster, leader) - before >= 2 * len(waits))
            cluster.processes[frozen].set_latency(DiskLatency())
        return rested, max(waits), left_ms

    return run(scenario, nodes=5, config={"node.eviction": "false"})


def a_leader_and_one_of_its_followers(cluster):
    """The follower holds some of the leader's partitions, and does not lead the metadata log."""
    for leader, process in cluster.processes.items():
        led = [each for each in process.node._partitions.all() if each.is_led_here]
        for node in sorted({*cluster.processes} - {leader, cluster.leader()}):
            if 0 < sum(node in each.state.replicas for each in led) < len(led):
                return leader, node, led
    raise AssertionError("all partitions of each leader have the same replicas")


def test_a_frozen_follower_delays_only_its_partitions_and_leaves_their_sets_in_time():
    rested, longest_ms, left_ms = with_a_frozen_follower()
    with patch.object(Replica, "rest", lambda _: None):
        awake_rested, _, awake_left_ms = with_a_frozen_follower()
    assert rested and not awake_rested
    assert longest_ms < TICK_MS / 5
    # The sets are looked at every 20 ms and one write.
    assert left_ms <= awake_left_ms + 20 + longest_ms
