"""Producers that pause: the node's memory for them is bounded, and they go on where they were."""

import asyncio

import pytest
from logd_client import FencedError

from logd.http.exposition import render
from logd.http.snapshot import Snapshot
from logd.runtime.pacing import unpaced
from logd.testing import run


def logs(cluster):
    return [each.log for each in cluster.process.node._partitions.all() if each.topic == "t"]


def test_the_bound_holds_through_restarts_and_nobody_is_forgotten():
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=4)
        producers = [cluster.producer() for _ in range(8)]

        async def check(records):
            await asyncio.sleep(1)
            assert sum(log.producer_state.cached for log in logs(cluster)) <= 10
            for log in logs(cluster):
                assert [each.last_sequence for each in log.producers()] == [records - 1] * 8
                assert log.written_end == 8 * records

        for records, end in enumerate((cluster.stop, cluster.crash, cluster.stop), 1):
            for producer in producers:
                for partition in range(4):
                    await producer.send_and_wait("t", b"v", partition=partition)
            await check(records)
            await end()
            await cluster.restart()
            await check(records)

    run(scenario, config={"producer.ids.cached": "10"})


def test_metrics_show_where_producers_are_and_that_one_came_back():
    async def shown(cluster):
        await asyncio.sleep(1)
        snapshot = Snapshot("1", 1, True, 1, 1, 0, [], gauges=cluster.process.node.gauges())
        lines = unpaced(render(snapshot, {}, "")).body.decode().splitlines()
        found = dict(each.split() for each in lines if each.startswith("logd_producer_ids"))
        names = '{place="memory"}', '{place="disk"}', "_recalled_total"
        return [float(found["logd_producer_ids" + name]) for name in names]

    async def scenario(cluster):
        await cluster.create_topic("t")
        producers = [cluster.producer() for _ in range(12)]
        for producer in producers:
            await producer.send_and_wait("t", b"v")
        memory, disk, recalled = await shown(cluster)
        assert 0 < memory <= 8
        assert (memory + disk, recalled) == (12, 0)

        await producers[0].send_and_wait("t", b"v")
        memory, disk, recalled = await shown(cluster)
        assert (memory + disk, recalled) == (12, 1)

    run(scenario, config={"producer.ids.cached": "8"})


async def commit(producer):
    async with producer.transaction():
        await producer.send("t", b"v")


def test_a_transactional_producer_goes_on_after_its_id_has_expired():
    async def scenario(cluster):
        await cluster.create_topic("t")
        producer = cluster.producer(transactional_id="weekly")
        await commit(producer)
        await asyncio.sleep(300)
        assert not await cluster.admin().list_transactions()
        await commit(producer)
        await asyncio.sleep(1)
        assert logs(cluster)[0].written_end == 4

    run(scenario, config={"transactions.id_retention_ms": "2m"})


def test_a_transactional_producer_that_was_replaced_during_its_pause_stays_fenced():
    async def scenario(cluster):
        await cluster.create_topic("t")
        old, new = (cluster.producer(transactional_id="weekly") for _ in range(2))
        await commit(old)
        await commit(new)
        await asyncio.sleep(120)
        with pytest.raises(FencedError):
            await commit(old)
        await commit(new)

    run(scenario, config={"producer.ids.cached": "1"})
