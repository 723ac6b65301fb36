"""Relayed queues while nodes stop or are cut off, and while memory is short."""

import asyncio
import sys

import pytest
from logd_wire.errors import ShuttingDownError
from logd_wire.limits import MIB

from logd.metadata.topology import ChangeBinding
from logd.model.topology import Binding
from logd.testing import run
from tests.support.message_client import TO_DEAD, Client, values


async def at_follower(cluster, settings=()):
    """A new queue, its leader, and a client at another node."""
    queue = await Client(cluster).declare("q", settings)
    leader = Client(cluster).leader(queue)
    return queue, leader, Client(cluster, leader % 3 + 1)


@pytest.mark.parametrize("fault", ["stop", "isolate"])
def test_a_client_goes_on_without_the_leader(fault):
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster)
        await client.send(queue, b"acked", b"held")
        consumer = await client.consume(queue, 2)
        acked, held = await consumer.receive()
        if fault == "stop":
            await cluster.stop(leader)
        else:
            cluster.isolate(leader)
        consumer.ack([acked])
        async with asyncio.timeout(8):
            assert await client.send(queue, b"new") == [None]
            assert values(await consumer.receive()) == [b"new"]
        cluster.heal()
        await asyncio.sleep(12)
        consumer.ack([held])
        await consumer.close()
        assert await client.drain(queue) == [b"new"]

    run(scenario, nodes=3)


def test_an_isolated_client_gets_its_message_again_as_redelivered():
    async def scenario(cluster):
        queue, _, client = await at_follower(cluster)
        await client.send(queue, b"a")
        consumer = await client.consume(queue, 1)
        stale = await consumer.receive()
        cluster.isolate(client.node)
        await asyncio.sleep(15)
        cluster.heal()
        assert [each.earlier for each in await consumer.receive()] == [1]
        consumer.ack(stale)
        await consumer.close()
        assert await client.drain(queue) == [b"a"]

    run(scenario, nodes=3)


def test_a_stopping_node_ends_its_subscriptions():
    async def scenario(cluster):
        queue, _, client = await at_follower(cluster)
        consumer = await client.consume(queue, 1)
        await cluster.stop(client.node)
        assert isinstance(consumer.ended, ShuttingDownError)

    run(scenario, nodes=3)


def test_a_session_that_attaches_without_enough_replicas_keeps_its_messages():
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster)
        strict = {"min.insync.replicas": "3"}
        await client.broker.topics.alter_topic("q", set_config=strict, delete_config=())
        await client.send(queue, b"a")
        consumer = await client.consume(queue, 1)
        held, third = await consumer.receive(), 6 - leader - client.node
        await cluster.stop(third)
        await asyncio.sleep(1)
        consumer.stop(leave=False)
        await asyncio.sleep(12)
        await cluster.restart(third)
        await consumer.settled()
        consumer.ack(held)
        assert await client.drain(queue) == []

    run(scenario, nodes=3)


def test_a_queue_does_not_expire_while_nobody_can_use_it():
    async def scenario(cluster):
        queue, _, client = await at_follower(cluster, {"expires.ms": 4_000})
        strict = {"min.insync.replicas": "3"}
        await client.broker.topics.alter_topic("q", set_config=strict, delete_config=())
        await cluster.stop(client.node % 3 + 1)
        await asyncio.sleep(6)
        assert client.broker.image.topology.queue_by_id(queue.queue_id)

    run(scenario, nodes=3)


async def fail_over(cluster, queue, leader, client):
    """Returns once the queue has its next leader, and before subscriptions try again."""
    await cluster.crash(leader)
    while client.leader(queue) in (leader, -1):
        await asyncio.sleep(0.002)


def test_a_failover_keeps_the_single_active_consumer():
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster, {"single_active_consumer": "true"})
        await client.send(queue, b"a", b"b")
        active = await client.consume(queue, 1)
        held = await active.receive()
        await fail_over(cluster, queue, leader, client)
        await client.consume(queue, 1)
        active.ack(held)
        assert values(await asyncio.wait_for(active.receive(), 5)) == [b"b"]

    run(scenario, nodes=3)


def test_auto_delete_waits_for_the_consumers_of_the_last_leader():
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster, {"auto_delete": "true"})
        await client.send(queue, b"a")
        staying = await client.consume(queue, 0)
        await fail_over(cluster, queue, leader, client)
        await (await client.consume(queue, 0)).close()
        staying.set_window(1)
        assert values(await staying.receive()) == [b"a"]

    run(scenario, nodes=3)


@pytest.mark.parametrize("at_leader", [True, False])
def test_a_consumer_gets_its_turn_at_a_fetch_budget_that_others_always_wait_for(at_leader):
    async def reader(budget):
        while True:
            await budget.acquire(budget.bytes_max)
            try:
                await asyncio.sleep(0.2)
            finally:
                budget.release(budget.bytes_max)

    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster)
        client = Client(cluster, leader) if at_leader else client
        budget, sent = client.broker.budgets["fetch"], [b"%d" % n * 100_000 for n in range(6)]
        await client.send(queue, *sent)
        readers = [asyncio.create_task(reader(budget)) for _ in range(2)]
        consumer, taken = await client.consume(queue, 6), []
        while len(taken) < 6:
            taken += await asyncio.wait_for(consumer.receive(), 5)
        assert values(taken) == sent and not any(each.earlier for each in taken)
        for each in readers:
            each.cancel()
        await consumer.close()
        assert budget.held == 0

    run(scenario, nodes=3)


def test_a_failover_to_a_leader_without_fetch_budget_redelivers_nothing():
    async def scenario(cluster):
        queue, leader, client = await at_follower(cluster)
        await client.send(queue, b"a", b"b")
        consumer = await client.consume(queue, 1)
        held = await consumer.receive()
        budgets = [each.node.broker.budgets["fetch"] for each in cluster.processes.values()]
        for budget in budgets:
            budget.held += budget.bytes_max
        await cluster.crash(leader)
        consumer.set_window(2)
        await asyncio.sleep(15)
        for budget in budgets:
            budget.release(budget.bytes_max)
        consumer.ack(held)
        assert values(await consumer.receive()) == [b"b"]

    run(scenario, nodes=3)


def test_a_consumer_without_a_limit_that_takes_nothing_leaves_the_backlog_to_others():
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q")
        await client.send(queue, *[bytes(300)] * 7_000)
        consumer, taken = await client.consume(queue, 2**31 - 1), 0
        await asyncio.sleep(5)
        assert (await client.messages.counts(queue)).jobs > 1_000
        async with asyncio.timeout(0.5):
            while taken < 7_000:
                taken += len(await consumer.receive())

    run(scenario)


def test_an_unanswered_delivery_keeps_no_body_in_memory():
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q")
        await client.send(queue, b"body")
        consumer, unshared = await client.consume(queue, 1), bytearray()
        (delivery,) = await consumer.receive()
        body, delivery = delivery.record.value, delivery._replace(record=None)
        assert sys.getrefcount(body) == sys.getrefcount(unshared)
        consumer.ack([delivery])
        await consumer.close()
        assert await client.drain(queue) == []

    run(scenario)


def test_dead_letters_that_fill_the_memory_can_be_consumed():
    async def scenario(cluster):
        client = Client(cluster)
        dead = await client.declare("dead", in_memory=True)
        queue = await client.declare("q", TO_DEAD | {"ttl.ms": 1_000}, in_memory=True)
        client.messages.memory.bytes_max = MIB
        assert (await client.send(queue, *[bytes(200_000)] * 6)).count(None) == 5
        consumer = await client.consume(dead, 1)
        for _ in range(5):
            consumer.ack(await asyncio.wait_for(consumer.receive(), 5))
        await consumer.close()
        assert client.messages.memory.held == 0

    run(scenario)


def test_a_move_that_a_checkpoint_has_halfway_reaches_each_target_once():
    async def scenario(cluster):
        client = Client(cluster)
        first = await client.declare("first")
        full = await client.declare("full", {"max_length": 1, "overflow": "reject-publish"})
        queue = await client.declare("q", {"dead_letter.exchange": "amq.fanout", "ttl.ms": 0})
        for name in ("first", "full"):
            await client.broker.submit(
                ChangeBinding(Binding("amq.fanout", name), True, client.broker.random_bytes(16))
            )
        await client.broker.topics.alter_topic(
            "q", set_config={"retention.ms": "1000"}, delete_config=()
        )
        await client.send(full, b"in the way")
        await client.send(queue, b"a", b"b")
        await asyncio.sleep(5)
        state = (await client.messages._local.dispatcher(queue.queue_id)).queue.state
        assert len(state.pending_dead_letters) == 2 and state.checkpoint
        assert await client.drain(first) == [b"a", b"b"]
        await cluster.crash()
        await cluster.restart()
        client = Client(cluster)
        consumer = await client.consume(full, 1)
        for value in (b"in the way", b"a", b"b"):
            taken = await consumer.receive()
            assert values(taken) == [value]
            consumer.ack(taken)
        assert await client.drain(first) == []

    run(scenario)
