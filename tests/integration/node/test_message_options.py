"""Delays, priorities and full memory on three simulated nodes."""

import asyncio

import pytest
from logd_wire.limits import MIB

from logd.model.amqp_properties import encode_properties, handling_of
from logd.model.messages import Message
from logd.model.topology import DELAYED, Binding
from logd.node.caller import Caller, ForbiddenError
from logd.node.services.quorum_queues import QuorumQueues
from logd.testing import run
from tests.support.message_client import TO_DEAD, Client, values

DAY_S = 86_400


class Publisher(Client):
    def __init__(self, cluster, node=1):
        super().__init__(cluster, node)
        services = cluster.processes[node].node.services
        self.topology, self.low_on = services.topology, None
        self.session = services.messages.session(Caller("test"), self)

    def rights_changed(self):
        pass

    def blocked(self, low_on):
        self.low_on = low_on

    async def behind_delay(self, name, settings=(), **options):
        queue, caller = await self.declare(name, settings, **options), self.session.caller
        arguments = {"x-delayed-type": "direct"}
        await self.topology.declare_exchange(caller, "late", DELAYED, arguments=arguments)
        await self.topology.bind(caller, self.session.owner, Binding("late", name, name))
        return queue

    async def publish(self, key, body, delay_s=None, *, confirms=True, **properties):
        """Returns the error. A delay leads through the delayed exchange."""
        if delay_s is not None:
            properties["headers"] = {"x-delay": delay_s * 1000}
        raw, done = encode_properties(properties), asyncio.get_running_loop().create_future()
        message = Message(b"" if delay_s is None else b"late", key.encode(), raw, body)
        routed = await self.session.route_waiting(message, key, handling_of(raw), done.set_result)
        routed.is_unconfirmed = not confirms
        if not self.session.try_send(routed):
            await self.session.send([routed])
        await done
        return routed.error

    async def order_of(self, queue, *priorities):
        for priority in priorities:
            assert not await self.publish(queue.name, bytes([priority]), priority=priority)
        return list(b"".join(await self.drain(queue)))


@pytest.mark.parametrize("in_memory", [False, True])
@pytest.mark.parametrize("overflow", ["drop-head", "reject-publish"])
def test_a_delay_counts_towards_no_ttl_and_no_length(in_memory, overflow):
    async def scenario(cluster):
        client = Publisher(cluster)
        dead = await client.declare("dead")
        limits = {"ttl.ms": 3_000, "max_length": 1, "max_length.bytes": 5, "overflow": overflow}
        queue = await client.behind_delay("q", TO_DEAD | limits, in_memory=in_memory)
        sent = [(b"now", 0), (b"last", 20), (b"first", 10)]
        for body, delay_s in sent:
            assert not await client.publish("q", body, delay_s, expiration="2000")
        assert await client.drain(queue) == [b"now"]
        await asyncio.sleep(9)
        assert await client.drain(queue) == []
        await asyncio.sleep(2)
        assert await client.drain(queue) == [b"first"]
        await asyncio.sleep(12)
        assert (await client.drain(queue), await client.drain(dead)) == ([], [b"last"])

    run(scenario)


def test_a_confirmed_delayed_message_outlasts_its_leader():
    async def scenario(cluster):
        client = Publisher(cluster)
        queue = await client.behind_delay("q")
        assert not await client.publish("q", b"next year", 365 * DAY_S)
        victim, clock = client.leader(delay_queue(client)), asyncio.get_running_loop().time
        client, started = Publisher(cluster, victim % 3 + 1), clock()
        assert not await client.publish("q", b"soon", 30)
        await cluster.crash(victim)
        assert values(await (await client.consume(queue, 5)).receive()) == [b"soon"]
        assert 30 <= clock() - started < 31

    run(scenario, nodes=3)


def delay_queue(client):
    return client.broker.image.topology.queue_named("late/amq.delayed")


def test_a_delayed_message_follows_the_bindings_of_the_time_when_it_is_due():
    async def scenario(cluster):
        client = Publisher(cluster)
        session, topology = client.session, client.topology
        await client.behind_delay("restarts")
        left = await client.behind_delay("left")
        for key in ("restarts", "left", "new"):
            assert not await client.publish(key, key.encode(), 100)
        await topology.delete_queue(session.caller, session.owner, "restarts")
        await topology.delete_exchange(session.caller, "late")
        await asyncio.sleep(90)
        queues = [await client.behind_delay(name) for name in ("restarts", "new")]
        await asyncio.sleep(11)
        assert [await client.drain(it) for it in (*queues, left)] == [[b"restarts"], [b"new"], []]
        with pytest.raises(ForbiddenError, match="reserved suffix"):
            await topology.purge(session.caller, session.owner, "late/amq.delayed")

        unrouted = cluster.admin().queue(delay_queue(client).name)
        assert (await unrouted.counts()).failed == 1

        for is_bound in (False, True):
            if is_bound:
                await client.behind_delay("left")
            await unrouted.retry_failed()
            assert not await client.publish("new", b"later", 1)
            await asyncio.sleep(2)
            assert await client.drain(queues[1]) == [b"later"]
            assert (await unrouted.counts()).failed == (not is_bound)
        assert await client.drain(left) == [b"left"]

    run(scenario)


def test_a_delay_queue_ends_when_it_is_empty_and_its_exchange_is_gone():
    async def scenario(cluster):
        client = Publisher(cluster)
        queue = await client.behind_delay("q")
        assert not await client.publish("q", b"m", 1)
        await asyncio.sleep(100)
        assert await client.drain(queue) == [b"m"]
        await client.topology.delete_exchange(client.session.caller, "late")
        await asyncio.sleep(50)
        assert delay_queue(client)
        await asyncio.sleep(20)
        assert not delay_queue(client)

    run(scenario)


def test_a_dead_letter_is_delayed_by_its_exchange():
    async def scenario(cluster):
        client = Publisher(cluster)
        queue = await client.behind_delay("q")
        way = {"dead_letter.exchange": "late", "dead_letter.routing_key": "q", "ttl.ms": 0}
        await client.declare("source", way)
        await client.publish("source", b"m", headers={"x-delay": 5_000})
        await asyncio.sleep(4)
        assert await client.drain(queue) == []
        await asyncio.sleep(2)
        assert await client.drain(queue) == [b"m"]

    run(scenario)


def test_a_stored_queue_gets_priorities_when_it_is_declared_as_a_quorum_queue():
    async def scenario(cluster):
        client = Publisher(cluster)
        queue = await client.declare("q")
        assert await client.order_of(queue, 1, 9) == [1, 9]
        await QuorumQueues(client.broker).declared(queue, "quorum", is_new=False)
        await client.publish("q", b"\0")
        assert await Publisher(cluster, 2).order_of(queue, 1, 9) == [9, 1, 0]

    run(scenario, nodes=3)


def test_priorities_outlast_a_checkpoint_and_are_listed():
    async def scenario(cluster):
        client = Publisher(cluster)
        queue = await client.declare("q", {"type": "quorum"})
        await client.broker.topics.alter_topic(
            "q", set_config={"retention.ms": "1000"}, delete_config=()
        )
        for priority in (0, 5, 9):
            await client.publish("q", bytes([priority]), priority=priority)
        await asyncio.sleep(5)
        assert (await client.messages._local.dispatcher(queue.queue_id)).queue.state.checkpoint
        await client.publish("q", b"\7", priority=7)
        await cluster.crash()
        await cluster.restart()
        async with cluster.admin() as admin:
            assert len([each async for each in admin.queue("q").jobs("waiting")]) == 4
        assert await Publisher(cluster).order_of(queue) == [9, 7, 5, 0]

    run(scenario)


def test_full_memory_at_another_node_blocks_but_a_full_queue_there_refuses():
    async def scenario(cluster):
        holder, client = Client(cluster, 2), Publisher(cluster)
        queue = await holder.declare("q", in_memory=True)
        await holder.declare("full", {"max_length": 0, "overflow": "reject-publish"})
        holder.messages.memory.bytes_max, body = MIB, bytes(600_000)
        assert await asyncio.wait_for(client.publish("full", b"", confirms=False), 5)
        assert not await client.publish("q", body)
        assert await asyncio.wait_for(client.publish("q", body), 5)
        waiting = asyncio.create_task(client.publish("q", body, confirms=False))
        await asyncio.sleep(100)
        assert client.low_on == "memory" and not waiting.done()
        assert await holder.drain(queue) == [body]
        assert not await waiting and client.low_on is None
        assert await holder.drain(queue) == [body]

    run(scenario, nodes=3)
