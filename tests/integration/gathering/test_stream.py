"""logd's own Produce stream over HTTP/2, on a real node whose compiled path takes the requests."""

from __future__ import annotations

import pytest
from logd_client._transport.channel import Http2Transport
from logd_proto.v1 import log_pb2

from logd.rpc.produce import METHOD, UNANSWERED_MAX
from tests.integration.kafka.test_connections import stalled_disk
from tests.support.kafka import KafkaNode, batch
from tests.support.logins import node_at
from tests.support.loops import until
from tests.support.needs import compiled_only
from tests.support.nodes import free_port

pytestmark = compiled_only

RECORDS = batch(b"a")


class Producer:
    def __init__(self, node, stream, topic_id):
        self.stream, self._topic_id, self._sent = stream, topic_id, 0
        self.hub, self.budget = node.services.records.gathering.hub, node.broker.budgets["produce"]
        self.stalled_disk = lambda: stalled_disk(KafkaNode(node, None, ""))

    async def send(self, count):
        request = log_pb2.ProduceRequest()
        for number in range(self._sent, self._sent + count):
            fields = {"topic_id": self._topic_id, "leader_epoch": -1, "records": RECORDS}
            request.batches.add(id=number, acks=-1, **fields)
        self._sent += count
        await self.stream.write(request)

    async def offsets(self, count):
        results = []
        while len(results) < count:
            results += (await self.stream.read()).results
        return {each.id: each.base_offset for each in results}


@pytest.fixture
async def producer(tmp_path):
    address = f"127.0.0.1:{free_port()}"
    async with node_at(tmp_path, {"listeners.grpc": address}, enforced=False) as node:
        topic = await node.broker.topics.create_topic("t", partitions=1)
        channel = Http2Transport(responses={METHOD: log_pb2.ProduceResponse}).connect(address)
        made = Producer(node, channel.stream(METHOD), topic.topic_id)
        await made.send(1)
        await made.offsets(1)
        yield made
        await channel.close()


async def test_a_stream_that_is_owed_too_much_waits(producer):
    total = UNANSWERED_MAX + 1_000
    async with producer.stalled_disk():
        for _ in range(total // 100):
            await producer.send(100)
        await until(lambda: producer.budget.held >= UNANSWERED_MAX * len(RECORDS))
        assert producer.budget.held == UNANSWERED_MAX * len(RECORDS)
    assert await producer.offsets(total) == {each: each for each in range(1, total + 1)}
    assert producer.hub.batches > total // 2


async def test_the_bytes_of_a_cancelled_stream_count_until_they_are_stored(producer):
    async with producer.stalled_disk():
        await producer.send(5)
        await until(lambda: producer.hub.batches == 5)
        producer.stream.cancel()
        assert producer.budget.held == 5 * len(RECORDS)
    await until(lambda: producer.budget.held == 0)
