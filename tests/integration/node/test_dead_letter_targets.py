"""Dead letters and bursts for queues that refuse beyond a limit, or cannot be written."""

import asyncio
import random
from collections import Counter

import pytest

from logd.metadata.topology import ChangeBinding, DeleteQueue
from logd.model.topology import Binding
from logd.testing import run
from tests.support.message_client import TO_DEAD, Client, values
from tests.support.samples import sampled

REFUSES = {"overflow": "reject-publish"}
AT_ONCE = {"ttl.ms": 0}
FIVE = [{"max_length": 5}, {"max_length.bytes": 20}]


def numbered(count):
    return [b"%04d" % number for number in range(count)]


async def state_of(cluster, queue):
    leader = Client(cluster, Client(cluster).leader(queue))
    return (await leader.messages._local.dispatcher(queue.queue_id)).queue.state


async def fanning_out(client, *targets):
    for each in targets:
        binding = Binding("amq.fanout", each.name)
        await client.broker.submit(ChangeBinding(binding, True, client.broker.random_bytes(16)))
    return await client.declare("q", AT_ONCE | {"dead_letter.exchange": "amq.fanout"})


async def take(client, queue, count, window=50):
    consumer, found = await client.consume(queue, window), []
    while len(found) < count:
        found += values(taken := await asyncio.wait_for(consumer.receive(), 60))
        consumer.ack(taken)
    await consumer.close()
    return found


@pytest.mark.parametrize("limit", [{}, {"max_length": 10**6}, {"max_length.bytes": 10**6}])
def test_a_target_with_room_gets_whole_batches(limit):
    async def scenario(cluster):
        client, sent = Client(cluster), numbered(600)
        dead = await client.declare("dead", REFUSES | limit)
        queue = await client.declare("q", TO_DEAD | AT_ONCE)
        await client.send(queue, *sent)
        await asyncio.sleep(2)
        assert await client.drain(dead) == sent
        assert (await state_of(cluster, queue)).mover[1] < 10, "each move has an epoch"

    run(scenario, nodes=3)


@pytest.mark.parametrize(("nodes", "in_memory"), [(1, True), (3, False)])
@pytest.mark.parametrize("limit", FIVE)
def test_a_full_target_holds_back_only_its_own_letters(limit, nodes, in_memory):
    async def scenario(cluster):
        client, sent = Client(cluster), numbered(600)
        full = await client.declare("full", REFUSES | limit, in_memory=in_memory)
        free = await client.declare("free")
        await client.send(queue := await fanning_out(client, full, free), *sent)
        assert await take(client, free, 600) == sent
        await asyncio.sleep(2)
        turn = (state := await state_of(cluster, queue)).turn
        await asyncio.sleep(5)
        assert state.turn == turn, "waiting writes nothing"
        assert await client.messages.counts(full) == (5, 0)
        assert await take(client, full, 600) == sent
        await asyncio.sleep(1)
        assert (len(state.failed), await client.drain(free)) == (0, [])

    run(scenario, nodes=nodes)


def test_a_target_without_enough_replicas_holds_back_only_its_own_letters():
    async def scenario(cluster):
        client, sent = Client(cluster), numbered(10)
        strict, free = await client.declare("a"), await client.declare("b")
        config = {"min.insync.replicas": "3"}
        await client.broker.topics.alter_topic("a", set_config=config, delete_config=())
        queue = await fanning_out(client, strict, free)
        await cluster.stop(3)
        await asyncio.sleep(2)
        for value in sent:
            await client.send(queue, value)
        assert await take(client, free, 10) == sent
        await cluster.restart(3)
        assert await take(client, strict, 10) == sent

    run(scenario, nodes=3)


def test_sources_that_compete_for_room_keep_the_limit():
    async def scenario(cluster):
        client, sent = Client(cluster), numbered(20)
        dead = await client.declare("dead", REFUSES | FIVE[0])
        sources = [await client.declare(name, TO_DEAD | AT_ONCE) for name in "abcd"]
        await asyncio.gather(*[client.send(each, *sent) for each in sources])
        await asyncio.sleep(2)
        assert await client.messages.counts(dead) == (5, 0)
        assert Counter(await take(client, dead, 80, 2)) == Counter(sent * 4)

    run(scenario, nodes=3)


def test_letters_pass_one_that_never_fits_and_follow_a_target_that_is_replaced():
    async def scenario(cluster):
        client, sent = Client(cluster), numbered(30)
        full = await client.declare("full", REFUSES | FIVE[1])
        await client.send(queue := await fanning_out(client, full), bytes(21), *sent)
        await asyncio.sleep(2)
        await fanning_out(client, new := await client.declare("new"))
        config = {"max.message.bytes": "2048"}
        await client.broker.topics.alter_topic("new", set_config=config, delete_config=())
        await client.broker.submit(DeleteQueue(full.queue_id))
        assert await take(client, new, 25) == sent[5:]
        await asyncio.sleep(1)
        assert len((await state_of(cluster, queue)).failed) == 1

    run(scenario)


@pytest.mark.parametrize("seed", sampled(range(3), first=1))
def test_each_target_gets_each_letter_once_and_in_order_while_leaders_crash(seed):
    async def scenario(cluster):
        dice, client, sent = random.Random(seed), Client(cluster), numbered(40)
        slow, free = await client.declare("a", REFUSES | FIVE[0]), await client.declare("b")
        queue = await fanning_out(client, slow, free)
        for victim_of in (queue, slow, queue, free):
            victim = client.leader(victim_of)
            client = Client(cluster, victim % 3 + 1)
            taking = asyncio.gather(take(client, slow, 40, 2), take(client, free, 40))
            await client.send(queue, *sent)
            await asyncio.sleep(dice.uniform(0, 0.05))
            cluster.processes[victim].crash(power_loss=True)
            assert await taking == [sent, sent]
            await cluster.restart(victim)
            await asyncio.sleep(5)
        assert await client.drain(slow) == await client.drain(free) == []
        assert not (await state_of(cluster, queue)).failed

    run(scenario, nodes=3, seed=seed)


@pytest.mark.parametrize(("nodes", "in_memory"), [(1, True), (3, False)])
@pytest.mark.parametrize("limit", FIVE)
def test_what_a_consumer_has_room_for_does_not_count_against_the_length(limit, nodes, in_memory):
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q", REFUSES | limit, in_memory=in_memory)
        await client.consume(queue, 150)
        await asyncio.sleep(1)
        senders = [Client(cluster, 1 + number % nodes) for number in range(3)]
        errors = await asyncio.gather(*[each.send(queue, *numbered(60)) for each in senders])
        assert sum(each.count(None) for each in errors) == 155
        assert await client.messages.counts(queue) == (5, 1)

    run(scenario, nodes=nodes)
