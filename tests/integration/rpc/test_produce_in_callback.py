"""The produce stream of logd's own client, whose requests the socket's callback takes."""

import asyncio

import pytest
from logd_client._transport.channel import Http2Transport
from logd_proto.v1 import log_pb2
from logd_wire.errors import InvalidRequestError
from logd_wire.flat import RawMessage

from logd.node.limits import PRODUCE_BATCHES_MAX
from logd.rpc.http2.connection import Http2Call
from logd.rpc.produce import METHOD, UNANSWERED_MAX
from tests.integration.rpc.test_produce import batch
from tests.support.rpc_server import eventually


class Producer:
    def __init__(self, stream, topic_id):
        self.stream, self._topic_id, self._sent = stream, topic_id, 0

    async def send(self, size=100, count=1):
        request = log_pb2.ProduceRequest()
        for _ in range(count):
            fields = {"topic_id": self._topic_id, "acks": 1, "records": batch(1, size)}
            request.batches.add(id=self._sent, **fields)
            self._sent += 1
        await self.stream.write(request)

    async def offsets(self, count):
        results = []
        async with asyncio.timeout(20):
            while len(results) < count:
                results += (await self.stream.read()).results
        assert all(each.id == each.base_offset for each in results)
        return [each.base_offset for each in results]


@pytest.fixture
async def producer(edge):
    topic = await edge.broker.topics.create_topic("orders", partitions=1)
    transport = Http2Transport(responses={METHOD: log_pb2.ProduceResponse})
    channel = transport.connect(f"127.0.0.1:{edge.port}")
    made = Producer(channel.stream(METHOD), topic.topic_id)
    await made.send()
    await made.offsets(1)
    yield made
    await channel.close()


async def test_small_requests_need_no_task_and_renew_the_window(producer, monkeypatch):
    monkeypatch.delattr(Http2Call, "receive")
    monkeypatch.delattr(Http2Call, "send")
    for offset in range(1, 600):
        await producer.send(30_000)
        assert await producer.offsets(1) == [offset]


async def test_requests_for_the_task_keep_their_place(producer):
    for size in (100, 40_000, 100) * 10:
        await producer.send(size)
    assert await producer.offsets(30) == list(range(1, 31))


async def test_a_request_that_waits_for_the_budget_is_written_once(edge, producer):
    budget = edge.broker.budget
    budget.overdraw(budget.bytes_max)
    await producer.send()
    await producer.send()
    await eventually(lambda: budget.has_waiters)
    budget.release(budget.bytes_max)
    assert await producer.offsets(2) == [1, 2]


async def test_a_stream_that_is_owed_too_much_waits(edge, producer):
    edge.broker.hold = True
    for count in [100] * (UNANSWERED_MAX // 100 - 1) + [99, 1, 1]:
        await producer.send(1, count)
    await eventually(lambda: len(edge.broker.held) >= UNANSWERED_MAX)
    assert len(edge.broker.held) == UNANSWERED_MAX
    edge.broker.hold = False
    edge.broker.answer_held()
    assert len(await producer.offsets(UNANSWERED_MAX + 1)) == UNANSWERED_MAX + 1


@pytest.mark.parametrize("data", [b"\xff", b"\n\0" * (PRODUCE_BATCHES_MAX + 1)], ids=len)
async def test_an_unusable_request_ends_the_stream_after_earlier_answers(producer, data):
    await producer.send()
    await producer.stream.write(RawMessage(data))
    assert await producer.offsets(1) == [1]
    with pytest.raises(InvalidRequestError):
        await producer.stream.read()
