"""Drives a queue of a `MemoryCluster` frame by frame, without the client's worker."""

import asyncio
import itertools

from logd_wire import WireRecord, decode_batch, encode_batch

from logd.model.work import WorkAttach, WorkRequest
from logd.node.caller import Caller

ME = Caller("test")


class Raw:
    """The queue `q`, and one session of it."""

    def __init__(self, cluster):
        self.cluster, self.numbers, self.received = cluster, itertools.count(1), 0

    async def create(self, **settings):
        config = {"queue": "true"} | {k.replace("__", "."): v for k, v in settings.items()}
        await self.cluster.create_topic("q", config=config)
        await asyncio.sleep(0.2)
        return self

    @property
    def topic(self):
        process = next(each for each in self.cluster.processes.values() if each.up)
        return process.node.broker.image.topic_named("q")

    @property
    def leader(self):
        return self.topic.partition(0).leader_id

    @property
    def node(self):
        return self.cluster.processes[self.leader].node

    @property
    def queues(self):
        return self.node.services.queues

    def add(self, *values, sequence=None, **options):
        headers = tuple((f"logd-{name}", str(text).encode()) for name, text in options.items())
        records = [WireRecord(at, 1, None, value, headers) for at, value in enumerate(values)]
        producer = {"producer_id": 9, "producer_epoch": 0, "base_sequence": sequence}
        batch = encode_batch(records, **({} if sequence is None else producer))
        return self.node.broker.produce(self.topic.topic_id, 0, batch, leader_epoch=-1, acks=-1)

    async def attach(self, held=(), **frame):
        attach = WorkAttach(self.topic.topic_id, 0, 7, next(self.numbers), 30_000, held)
        self.work = await self.queues.work(ME, attach, self.frame(**frame))
        return await self.next()

    def frame(self, **frame):
        return WorkRequest(next(self.numbers), self.received, **frame)

    async def say(self, **frame):
        self.work.submit(self.frame(**frame))
        return await self.next()

    async def next(self):
        response = await self.work.next()
        self.received = response.lease or self.received
        return response

    async def counts(self):
        return (await self.queues.counts(ME, "q", 0))[:5]

    async def fail_over(self):
        await self.cluster.crash(self.leader)
        await asyncio.sleep(10)


def values(response):
    return [record.value for record in decode_batch(response.records)]
