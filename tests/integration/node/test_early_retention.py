"""Acknowledged messages on a disk that runs short."""

import asyncio

import pytest
from logd_wire.limits import KIB, MIB

from logd.testing import run
from tests.support.message_client import Client, values
from tests.support.replicated_topic import copy_on

CONFIG = {"disk.free_bytes_min": "4MiB", "disk.journal_bytes": "4MiB"}
BODY = bytes(128 * KIB)


class Publisher(Client):
    was_blocked = False

    def blocked(self, _queue_id, _low_on):
        self.was_blocked = True

    async def pass_through(self, queue, size):
        consumer = await self.consume(queue, 1)
        for _ in range(size // len(BODY)):
            assert await asyncio.wait_for(self.send(queue, BODY), 120) == [None]
            consumer.ack(await consumer.receive())
            await asyncio.sleep(0.5)
        await consumer.close()


def leave_room(cluster, nodes, size):
    for node in nodes:
        files = cluster.processes[node].files
        files.capacity -= files.free_bytes() - size - 4 * MIB


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("holds_one", [False, True])
@pytest.mark.each_value
def test_they_give_way_before_a_publisher_is_blocked(nodes, holds_one):
    async def scenario(cluster):
        client = Publisher(cluster)
        queue, held = await client.declare("q"), [b"unacknowledged"] * holds_one
        leave_room(cluster, cluster.processes, 14 * MIB)
        if holds_one:
            await client.send(queue, *held)
            assert values(await (await client.consume(queue, 1)).receive()) == held
        await client.pass_through(queue, 20 * MIB)
        assert not client.was_blocked
        await client.send(queue, b"waiting")
        await cluster.crash(1)
        await cluster.restart(1)
        await asyncio.sleep(20)
        assert await Client(cluster).drain(queue) == [*held, b"waiting"]

    run(scenario, nodes=nodes, config=CONFIG)


def test_a_follower_with_a_smaller_disk_gets_room():
    async def scenario(cluster):
        queue = await Client(cluster).declare("q")
        client = Publisher(cluster, Client(cluster).leader(queue))
        leave_room(cluster, [client.node % 3 + 1], 6 * MIB)
        await client.pass_through(queue, 12 * MIB)
        async with asyncio.timeout(300):
            while len(copy_on(cluster, client.node).state.isr) < 3:
                await asyncio.sleep(1)

    run(scenario, nodes=3, config=CONFIG)


@pytest.mark.parametrize(
    ("config", "room"), [({"retention.ms": "1d"}, 1), ({"queue.keep_done": "1"}, 1), ({}, 20)]
)
def test_they_stay_where_that_is_asked_for_or_there_is_room(config, room):
    async def scenario(cluster):
        client = Publisher(cluster)
        queue = await client.declare("q")
        await client.broker.topics.alter_topic("q", set_config=config, delete_config=())
        await client.pass_through(queue, 3 * MIB)
        leave_room(cluster, [1], room * MIB)
        await client.pass_through(queue, len(BODY))
        await asyncio.sleep(30)
        assert copy_on(cluster, 1).view.size_bytes > 3 * MIB

    run(scenario, config=CONFIG)
