"""Sending to and consuming from a queue by way of any node, and moving its dead letters."""

import asyncio
import random
from collections import Counter

import pytest
from logd_wire.errors import InvalidRequestError, OverloadedError, UnknownTopicError

from logd.metadata.topology import DeleteQueue
from logd.runtime.messages.relay import ATTEMPT_MS
from logd.runtime.messages.relay_server import RelayServerStream
from logd.testing import run
from tests.support.message_client import TO_DEAD, Client, values


@pytest.mark.parametrize("in_memory", [False, True])
def test_every_node_reaches_a_queue(in_memory):
    async def scenario(cluster):
        clients = [Client(cluster, node) for node in (1, 2, 3)]
        queue = await clients[0].declare("q", in_memory=in_memory)
        for client in clients:
            assert await client.send(queue, b"a", b"b") == [None, None]
            getter = await client.consume(queue, 0, consumes=False)
            first, waiting = await getter.get()
            assert (first.record.value, first.earlier, waiting) == (b"a", 0, 1)
            getter.requeue([first])
            assert (await getter.get())[0].earlier == 1
            await getter.close()
            assert await client.drain(queue) == [b"a", b"b"]
        assert clients[0].messages.memory.held == 0
        consumer = await clients[1].consume(queue, 1)
        await clients[2].broker.submit(DeleteQueue(queue.queue_id))
        with pytest.raises(UnknownTopicError):
            await consumer.receive()

    run(scenario, nodes=3)


def test_a_consumer_that_takes_nothing_holds_a_bounded_amount_and_keeps_its_leases():
    async def scenario(cluster):
        client = Client(cluster)
        queue, budget = await client.declare("q"), client.broker.budgets["fetch"]
        await client.send(queue, *[bytes(100_000)] * 30)
        consumer = await client.consume(queue, 30)
        await asyncio.sleep(60)
        assert 0 < budget.held < 600_000
        taken = []
        while len(taken) < 30:
            taken += await consumer.receive()
        assert {each.earlier for each in taken} == {0}
        await consumer.close()
        assert budget.held == 0

    run(scenario)


@pytest.mark.parametrize("in_memory", [False, True])
@pytest.mark.parametrize("limit", [{"max_length": 2}, {"max_length.bytes": 5}])
def test_a_full_queue_drops_its_head_or_refuses(limit, in_memory):
    async def scenario(cluster):
        client, sent = Client(cluster), [b"aa", b"bb", b"cc"]
        dead = await client.declare("dead")
        drops = await client.declare("drops", limit | TO_DEAD, in_memory=in_memory)
        refuses = await client.declare(
            "r", limit | {"overflow": "reject-publish"}, in_memory=in_memory
        )
        assert await client.send(drops, *sent) == [None] * 3
        *fitted, refused = await client.send(refuses, *sent)
        assert fitted == [None, None] and isinstance(refused, OverloadedError)
        await asyncio.sleep(1)
        found = [await client.drain(each) for each in (dead, drops, refuses)]
        assert found == [sent[:1], sent[1:], sent[:2]]

    run(scenario)


def test_the_acks_of_a_busy_consumer_share_a_turn_and_none_is_left_behind():
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q")
        await client.send(queue, *[b"a"] * 100)
        consumer = await client.consume(queue, 100)
        taken = await consumer.receive()
        state = (await client.messages._local.dispatcher(queue.queue_id)).queue.state
        before = state.turn
        for each in taken[:5]:
            consumer.ack([each])
            await asyncio.sleep(0.001)
        await asyncio.sleep(0.02)
        assert (state.turn - before, state.leased) == (1, 95)
        consumer.ack(taken[5:6])
        await client.messages.counts(queue)
        assert state.leased == 94

    run(scenario)


def test_consumers_are_served_by_priority_and_an_exclusive_one_alone():
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q", {"auto_delete": "true"}, in_memory=True)
        low, high = await client.consume(queue, 5), await client.consume(queue, 2, priority=1)
        with pytest.raises(InvalidRequestError, match="in use"):
            await client.consume(queue, 1, exclusive=True)
        await client.send(queue, b"a", b"b", b"c")
        assert (values(await high.receive()), values(await low.receive())) == ([b"a", b"b"], [b"c"])
        await high.cancel()
        assert await client.messages.counts(queue) == (0, 1)
        await low.cancel()
        assert client.broker.image.topology.queue_named("q") is None

    run(scenario)


SEEDS = [1, *(pytest.param(seed, marks=pytest.mark.long) for seed in range(2, 41))]


@pytest.mark.parametrize("seed", SEEDS)
def test_each_message_is_delivered_and_dead_lettered_once_while_leaders_crash(seed):
    async def scenario(cluster):
        dice, first = random.Random(seed), Client(cluster)
        dead, queue = await first.declare("dead"), await first.declare("q", TO_DEAD)
        await first.broker.topics.alter_topic(
            "q", set_config={"retention.ms": "1000"}, delete_config=()
        )
        sent, seen = [], Counter()

        async def publish(client):
            for _ in range(15):
                sent.extend(some := [b"%d" % (len(sent) + n) for n in range(3)])
                assert await client.send(queue, *some) == [None] * 3

        for victim_of in (queue, dead, queue, queue):
            victim = Client(cluster).leader(victim_of)
            client = Client(cluster, victim % 3 + 1)
            consumer, goal = await client.consume(queue, 4), len(sent) + 45
            publishing = asyncio.ensure_future(publish(client))
            asyncio.get_running_loop().call_later(
                dice.uniform(0.01, 0.06),
                lambda n=victim: cluster.processes[n].crash(power_loss=True),
            )
            while seen.total() < goal:
                seen.update(values(taken := await consumer.receive()))
                consumer.reject(taken)
            await asyncio.gather(publishing, consumer.close(), asyncio.sleep(0.1))
            await cluster.restart(victim)
            await asyncio.sleep(5)
        assert seen == Counter(sent)
        assert Counter(await Client(cluster).drain(dead)) == seen
        assert await Client(cluster).drain(queue) == []

    run(scenario, nodes=3, seed=seed)


def test_a_batch_without_an_answer_is_repeated_after_its_own_timeout(monkeypatch):
    async def scenario(cluster):
        client, now_ms = Client(cluster), cluster.clock.monotonic_ms
        queue = await client.declare("q")
        await client.send(queue, b"answered")
        await asyncio.sleep(4)
        monkeypatch.setattr(RelayServerStream, "_appended", lambda *_: monkeypatch.undo())
        began_ms = now_ms()
        assert await client.send(queue, b"repeated") == [None]
        assert now_ms() - began_ms == pytest.approx(ATTEMPT_MS, abs=200)
        assert await client.drain(queue) == [b"answered", b"repeated"]

    run(scenario)
