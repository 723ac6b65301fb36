"""Which consumer gets a message, and for how long, on three simulated nodes."""

import asyncio

import pytest

from logd.metadata.commands import AlterTopic
from logd.model.queue_config import CONSUMER_TIMEOUT
from logd.testing import run
from tests.integration.node.test_message_options import Publisher
from tests.integration.node.test_messages_faults import at_follower, fail_over
from tests.support.message_client import Client, values

SINGLE = {"single_active_consumer": "true"}


async def received(*consumers):
    await asyncio.sleep(3)
    return [values(await each.receive()) if each.has_deliveries else [] for each in consumers]


@pytest.mark.parametrize("fails_over", [False, True])
@pytest.mark.parametrize(("low", "high"), [(0, 10), (-5, -1)])
def test_a_higher_priority_takes_over_once_the_active_consumer_has_answered(low, high, fails_over):
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster, SINGLE | {"type": "quorum"})
        standby = await client.consume(queue, 5, priority=low)
        await client.send(queue, b"a")
        held = await standby.receive()
        primary = await client.consume(queue, 1, priority=high)
        if fails_over:
            await fail_over(cluster, queue, leader, client)
            await asyncio.sleep(3)
        await client.send(queue, b"b", b"c")
        assert await received(standby, primary) == [[], []]
        standby.ack(held)
        equal = await client.consume(queue, 5, priority=high)
        assert await received(standby, primary, equal) == [[], [b"b"], []]
        await primary.close()
        assert await received(standby, equal) == [[], [b"b", b"c"]]
        await equal.close()
        assert await received(standby) == [[b"b", b"c"]]

    run(scenario, nodes=3)


def test_a_classic_queue_keeps_its_active_consumer():
    async def scenario(cluster):
        queue, _, client = await at_follower(cluster, SINGLE)
        consumers = [await client.consume(queue, 5, priority=each) for each in (0, 10)]
        await client.send(queue, b"a")
        assert await received(*consumers) == [[b"a"], []]

    run(scenario, nodes=3)


@pytest.mark.parametrize("priority", [0, 3])
def test_consumers_at_all_nodes_get_equal_shares(priority):
    async def scenario(cluster):
        queue, _, client = await at_follower(cluster)
        clients = [Client(cluster, number % 3 + 1) for number in range(8)]
        consumers = [await each.consume(queue, 250, priority=priority) for each in clients]
        await asyncio.sleep(1)
        for size in (43, 9, 28):
            await client.send(queue, *[b"m"] * size)
        assert list(map(len, await received(*consumers))) == [10] * 8

    run(scenario, nodes=3)


def timeouts_at(cluster, node):
    return cluster.processes[node].node.services.messages.consumer_timeouts


async def declare(cluster, timeout_ms, *, durable=True):
    """Declare through node 1; returns the timeout at each node."""
    client, arguments = Publisher(cluster), {"x-consumer-timeout": timeout_ms}
    queue = await client.topology.declare_queue(
        client.session.caller, client.session.owner, "q", durable=durable, arguments=arguments
    )
    await timeouts_at(cluster, 1).declared(queue, timeout_ms)
    await client.messages.wait_propagated()
    return [timeouts_at(cluster, node).of(queue.queue_id) for node in (1, 2, 3)]


@pytest.mark.parametrize("durable", [True, False])
def test_the_first_declared_timeout_holds_at_every_node(durable):
    async def scenario(cluster):
        assert await declare(cluster, 5_000, durable=durable) == [5_000] * 3
        assert await declare(cluster, 7_000, durable=durable) == [5_000] * 3

    run(scenario, nodes=3)


def test_a_declared_timeout_holds_on_every_node():
    async def scenario(cluster):
        assert await declare(cluster, 5_000) == [5_000] * 3

    run(scenario, nodes=3)


def test_an_operators_setting_outlasts_declarations():
    async def scenario(cluster):
        broker = Client(cluster).broker
        await declare(cluster, 5_000)
        await broker.submit(AlterTopic("q", {CONSUMER_TIMEOUT: "-1"}))
        assert await declare(cluster, 5_000) == [None] * 3

    run(scenario, nodes=3)
