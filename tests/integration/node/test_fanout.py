"""Parcels: what publishers and queues share, and what stays their own."""

import asyncio
import random

import pytest

from logd.model.amqp_properties import NO_PROPERTIES, USUAL
from logd.model.messages import Message
from logd.model.topology import Binding
from logd.runtime.callbacks import PUBLISHES
from logd.runtime.messages import shared_batches
from logd.runtime.messages.subscription import RECEIVED_MAX
from logd.testing import run
from tests.integration.node.test_message_options import Publisher
from tests.support.message_client import values


async def bound(client, name, keys, settings=(), *, in_memory=True):
    queue, session = await client.declare(name, settings, in_memory=in_memory), client.session
    for key in keys:
        await client.topology.bind(session.caller, session.owner, Binding("amq.direct", name, key))
    return queue


def publish(client, key, body):
    """Returns a future of the error."""
    result = asyncio.get_running_loop().create_future()
    message = Message(b"amq.direct", key.encode(), NO_PROPERTIES, body)
    routed = client.session.route(message, key, USUAL, lambda m: result.set_result(m[0].error))
    assert client.session.try_send(routed)
    return result


@pytest.mark.parametrize("seed", range(3))
def test_overlapping_routes_keep_their_order_their_refusals_and_their_budgets(seed):
    async def scenario(cluster):
        dice, clients = random.Random(seed), [Publisher(cluster) for _ in range(3)]
        keys = {"a": "xyz", "b": "xy", "c": "yw", "d": "y", "short": "x"}
        limits = {
            "d": {"max_priority": 3},
            "short": {"max_length": 9, "overflow": "reject-publish"},
        }
        queues = [
            await bound(clients[0], name, keys[name], limits.get(name, ()), in_memory=name in "ad")
            for name in keys
        ]
        sent = []
        for number in range(300):
            key, body = dice.choice("xyzw"), b"%d" % number * dice.choice([1, 1, 1, 9_000])
            sent.append((key, body, publish(dice.choice(clients), key, body)))
            if dice.random() < 0.1:
                await asyncio.sleep(dice.choice([0, 0.002]))
        refused = [body for _, body, result in sent if await result]
        assert refused == [body for key, body, _ in sent if key == "x"][9:]
        assert [each.session.budget.held for each in clients] == [0, 0, 0]
        for queue in queues:
            due = [body for key, body, _ in sent if key in keys[queue.name]]
            assert await clients[0].drain(queue) == (due[:9] if queue.name == "short" else due)
        assert clients[0].messages.memory.held == 0

    run(scenario, nodes=3, seed=seed)


def test_a_wide_fanout_is_encoded_once_and_lets_a_quiet_publisher_pass(monkeypatch):
    async def scenario(cluster):
        loud, other, quiet = (Publisher(cluster) for _ in range(3))
        queues = [await bound(loud, f"q{number}", "x") for number in range(60)]
        await bound(quiet, "quiet", "y")
        await asyncio.gather(publish(loud, "x", b"first"), publish(quiet, "y", b"first"))
        stores = [loud.messages._local.in_memory[each.queue_id] for each in queues]
        made, builder = [], shared_batches.BatchBuilder
        monkeypatch.setattr(
            shared_batches, "BatchBuilder", lambda *a: made.append(a) or builder(*a)
        )
        results = [publish(each, "x", b"m") for each in (loud, other) * 5]
        await publish(quiet, "y", b"m")
        reached = sum(len(each._records) > 1 for each in stores)
        assert reached <= 3 * PUBLISHES.budget_us // PUBLISHES.callback_us < len(stores)
        assert not any(each.done() for each in results)
        assert not any(await asyncio.gather(*results, publish(loud, "x", b"next")))
        assert len(made) == 3

    run(scenario)


def test_a_queue_that_is_away_holds_only_its_part_of_the_budget():
    async def scenario(cluster):
        client = Publisher(cluster)
        await bound(Publisher(cluster, 2), "away", "x")
        for number in range(15):
            await bound(client, f"q{number}", "x")
        await publish(client, "x", b"first")
        cluster.isolate(2)
        result, held = publish(client, "x", b"m"), client.session.budget.held
        await asyncio.sleep(0.1)
        assert (result.done(), client.session.budget.held) == (False, held // 16)

    run(scenario, nodes=3)


def test_a_backlog_is_received_in_steps():
    async def scenario(cluster):
        client, sent = Publisher(cluster), [b"%d" % n for n in range(RECEIVED_MAX + 1)]
        await client.send(queue := await client.declare("q"), *sent)
        consumer = await client.consume(queue, len(sent))
        assert [values(await consumer.receive()) for _ in range(2)] == [sent[:-1], sent[-1:]]
        consumer.sent()
        await asyncio.sleep(0)
        assert client.broker.budgets["fetch"].held == 0

    run(scenario)


@pytest.mark.parametrize("node", [1, 2])
def test_an_ack_waits_for_the_next_turn_unless_its_commit_is_awaited(node, monkeypatch):
    async def scenario(cluster):
        client = Publisher(cluster)
        await client.send(queue := await client.declare("q", in_memory=True), b"a")
        machine = client.messages._local.in_memory[queue.queue_id].dispatcher.queue
        consumer = await Publisher(cluster, node).consume(queue, 1)
        monkeypatch.setattr(client.broker.queues.scheduler, "hold", lambda *_: None)
        consumer.ack(await consumer.receive())
        await asyncio.sleep(0.1)
        assert machine.has_decided
        await asyncio.wait_for(consumer.settled(), 0.1)
        assert not machine.has_decided

    run(scenario, nodes=3)


def test_a_parcel_has_one_route_and_each_of_its_messages_its_own_result():
    async def scenario(cluster):
        client = Publisher(cluster)
        await bound(client, "short", "xy", {"max_length": 3, "overflow": "reject-publish"})
        slow = await bound(client, "slow", "x", in_memory=False)
        errors = await asyncio.gather(*[publish(client, key, key.encode()) for key in "yxxx"])
        assert list(map(bool, errors)) == [False, False, False, True]
        assert await client.drain(slow) == [b"x"] * 3

    run(scenario)
