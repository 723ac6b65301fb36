"""Inlets gather the jobs that a queue need not look at, and no others."""

import asyncio

import pytest
from logd_proto.v1 import log_pb2
from logd_wire import Compression, WireRecord, encode_batch

from logd.rpc.produce import METHOD
from logd.runtime.queues.arriving import ARRIVING_AT_ONCE
from tests.integration.jobs.scenes import in_memory
from tests.integration.runtime.test_idle_queues import calls_in, drivers_of
from tests.support.flows import Queues, batch_of, flow, node, record
from tests.support.loops import until
from tests.support.needs import compiled_only

pytestmark = compiled_only

PLAIN = batch_of([WireRecord(0, 1, None, b"{}", [("logd-name", b"task")])])


class Sender:
    """A produce stream to the queue `q`, whose inlet has its grant."""

    async def open(self, cluster, **settings):
        queues = await Queues(cluster).create("q", **settings)
        self._topic_id = queues.broker.image.topic_named("q").topic_id
        self._stream = cluster.transport().connect(cluster.address).stream(METHOD)
        (self.driver,) = drivers_of(cluster.process)
        await self.send(PLAIN)
        return self

    async def write(self, *batches):
        for number, records in enumerate(batches):
            batch = {"id": number, "topic_id": self._topic_id, "leader_epoch": -1, "acks": -1}
            await self._stream.write(log_pb2.ProduceRequest(batches=[batch | {"records": records}]))

    async def read(self):
        return (await self._stream.read()).results

    async def send(self, *batches):
        await self.write(*batches)
        results = []
        while len(results) < len(batches):
            results += await self.read()
        return sorted(results, key=lambda each: each.id)


@pytest.mark.parametrize("nodes", [1, 3])
def test_plain_jobs_arrive_together_and_before_their_answers(nodes):
    @in_memory(nodes=nodes)
    async def scenario(cluster):
        sender = await Sender().open(cluster)
        with calls_in("/logd/queues/", "/runtime/queues/") as calls:
            results = await sender.send(*[PLAIN] * 20)
        assert list(sender.driver.machine.queue.state.alive)[1:] == [
            each.base_offset for each in results
        ]
        assert not calls["options_of"] and calls["Queue.arrive"] < 5

    scenario()


@pytest.mark.parametrize("compression", [Compression.NONE, Compression.GZIP])
@in_memory
async def test_the_options_of_jobs_count_between_plain_ones(cluster, compression):
    sender = await Sender().open(cluster)
    named, late = (
        encode_batch([each._replace(value=bytes(500))], compression=compression)
        for each in (record(id="a"), record(delay=10**6))
    )
    _, first, _, again, *_ = await sender.send(PLAIN, named, PLAIN, named, late, PLAIN)
    assert again.deduplicated == {again.base_offset: first.base_offset}
    state = sender.driver.machine.queue.state
    assert (len(state.waiting), len(state.timers)) == (5, 1)


@in_memory
async def test_a_job_keeps_its_key(cluster):
    sender = await Sender().open(cluster, queue__per_key="1")
    (result,) = await sender.send(batch_of([WireRecord(0, 1, b"key", b"")]))
    assert sender.driver.machine.queue.state.waiting.keys.get(result.base_offset)


@in_memory
async def test_a_full_queue_refuses_plain_jobs(cluster):
    sender = await Sender().open(cluster, queue__max_length="3", queue__overflow="reject-publish")
    results = await sender.send(*[PLAIN] * 4)
    assert [each.HasField("error") for each in results] == [False, False, True, True]


@in_memory(config={"limits.queue_state_bytes": "400000"})
async def test_a_node_without_memory_refuses_plain_jobs(cluster):
    sender = await Sender().open(cluster)
    budget = cluster.process.node.broker.queues.budget
    budget.used_bytes += 400_000
    results = await sender.send(*[batch_of([WireRecord(0, 1, None, b"")] * 1_000)] * 2)
    assert all("takes no new jobs" in each.error.message for each in results)


@pytest.mark.parametrize("stage", ["checked", "queued"])
@in_memory
async def test_nothing_is_gathered_behind_a_batch_that_enters_in_steps(cluster, stage):
    sender = await Sender().open(cluster)
    queues, driver = cluster.process.node.broker.queues, sender.driver
    is_at_stage, records = {
        "checked": (
            lambda: queues._intake.waiting,
            flow(node("q/0/p", *(node(f"q/0/{n}") for n in range(1_000)))),
        ),
        "queued": (lambda: driver.incoming, [record(delay=10**6)] * (ARRIVING_AT_ONCE + 1)),
    }[stage]
    adding = asyncio.create_task(Queues(cluster).add("q", *records))
    while not is_at_stage():
        assert not adding.done()
        await asyncio.sleep(0)
    assert not queues.may_gather(driver.partition, PLAIN)
    await adding
    await until(lambda: not queues._intake.waiting)
    assert queues.may_gather(driver.partition, PLAIN)
