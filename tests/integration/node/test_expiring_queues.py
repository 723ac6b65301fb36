"""A queue that ends unused first dead-letters the messages that are past their TTL."""

import asyncio

import pytest

from logd.queues.decisions import BULK_MAX
from logd.testing import run
from tests.integration.node.test_message_options import Publisher
from tests.support.loops import until
from tests.support.message_client import TO_DEAD


async def dead_letters_at_the_end(client, dead):
    await until(lambda: "q" not in client.broker.image.topology.queues, 30)
    return await client.drain(dead)


@pytest.mark.parametrize("in_memory", [False, True])
def test_after_a_pause_that_outlasts_the_queue(in_memory):
    async def scenario(cluster):
        client, bodies = Publisher(cluster), [b"%d" % each for each in range(BULK_MAX + 5)]
        dead = await client.declare("dead")
        settings = TO_DEAD | {"ttl.ms": 3_000, "expires.ms": 6_000}
        await client.send(await client.declare("q", settings, in_memory=in_memory), *bodies)
        # Its alarm wakes the task of all alarms before the timer of the TTL rings.
        await client.declare("sooner", {"expires.ms": 500})
        await asyncio.sleep(0.2)
        asyncio.get_running_loop().skip(7)
        assert await dead_letters_at_the_end(client, dead) == bodies

    run(scenario)


@pytest.mark.parametrize("ending", [{"expires.ms": 2_000}, {"auto_delete": "true"}], ids=str)
def test_behind_messages_that_live_longer(ending):
    async def scenario(cluster):
        client = Publisher(cluster)
        dead = await client.declare("dead")
        queue = await client.declare("q", TO_DEAD | ending | {"ttl.ms": 600_000})
        consumer = await client.consume(queue, 0)
        # More than one step of the search looks at.
        await client.send(queue, *[b"alive"] * 10_001)
        await client.publish("q", b"due", expiration="500")
        await asyncio.sleep(1)
        await consumer.close()
        assert await dead_letters_at_the_end(client, dead) == [b"due"]

    run(scenario)
