"""Sends and consumes messages at one node of a `MemoryCluster`, without AMQP's frames."""

import asyncio

from logd_wire import WireRecord

from logd.metadata.topology import DeclareQueue
from logd.model.work import SessionOptions
from tests.support.parcels import send_record

TO_DEAD = {"dead_letter.exchange": "amq.default", "dead_letter.routing_key": "dead"}


class Client:
    """What an AMQP connection does at one node."""

    def __init__(self, cluster, node=1):
        self.node, self.broker = node, cluster.processes[node].node.broker
        self.messages = self.broker.messages

    async def declare(self, name, settings=(), *, in_memory=False):
        settings = {"keep_done": 0, "losses.max": -1, **dict(settings)}
        config = {"queue": "true"} | {f"queue.{key}": str(text) for key, text in settings.items()}
        place = (self.node, self.broker.image.nodes[self.node].node_epoch) if in_memory else ()
        await self.broker.submit(DeclareQueue(self.broker.random_bytes(16), name, config, *place))
        await self.messages.wait_propagated()
        return self.broker.image.topology.queue_named(name)

    def leader(self, queue):
        return self.broker.image.topic(queue.queue_id).partition(0).leader_id

    async def send(self, queue, *values):
        records = [WireRecord(0, 1, b"", value) for value in values]
        return await asyncio.gather(*[send_record(self.messages, queue, r, self) for r in records])

    async def consume(self, queue, window, **terms):
        made = await self.messages.subscribe(queue, SessionOptions(**terms))
        made.set_window(window)
        return made

    async def drain(self, queue):
        waiting, _ = await self.messages.counts(queue)
        consumer, taken = await self.consume(queue, waiting), []
        while len(taken) < waiting:
            taken += await consumer.receive()
        consumer.ack(taken)
        await consumer.close()
        return values(taken)


def values(deliveries):
    return [each.record.value for each in deliveries]
