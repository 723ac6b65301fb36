"""Clients that send a script's requests as ann, and return what the node has answered."""

from __future__ import annotations

import asyncio
from dataclasses import replace
from types import SimpleNamespace

import pytest
from logd_proto.v1 import log_pb2
from logd_wire.errors import InvalidRequestError
from logd_wire.flat import RawMessage

from logd.kafka.apis import APIS
from logd.kafka.arrivals import Arrivals
from logd.kafka.connection import KafkaConnection, Shared
from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.kafka.produce_codec import PRODUCE
from logd.kafka.stream import RUN_BYTES, ReadAhead
from logd.node.logins.origin import Origin
from logd.node.logins.service import Login
from logd.rpc.produce import METHOD
from tests.integration.gathering.script import Request
from tests.support.kafka import frame
from tests.support.loops import settle
from tests.support.rights import ANN


def topic_id(name):
    return name.encode().ljust(16, b"-")


class KafkaWire:
    """A Kafka connection. It cuts its frames anywhere, and awaits `pause` after each piece."""

    def __init__(self, reader, writer, pause):
        self._reader, self._writer, self._pause = reader, writer, pause

    async def exchange(self, rng, requests, *, breaks):
        frames = [_frame(rng, number, each) for number, each in enumerate(requests)]
        unsent, owed, answers = b"", [], []
        for request, data in zip(requests, frames, strict=True):
            unsent += data
            owed += [request] if request.acks else []
            if (way := rng.random()) < 0.85:
                cut = rng.randrange(len(unsent)) if way < 0.15 else len(unsent)
                self._writer.write(unsent[:cut])
                unsent = unsent[cut:]
                await self._pause()
            while owed and 0.6 < way < 0.85:
                answers.append(await self._answer_to(owed.pop(0)))
        # The answer to this one shows that those with acks=0 are done too.
        last = Request(1, [])
        self._writer.write(unsent + _frame(rng, len(frames), last))
        if breaks:
            self._writer.write(frames[0][: rng.randrange(1, len(frames[0]))])
        return answers + [await self._answer_to(each) for each in (*owed, last)]

    async def _answer_to(self, request):
        size = int.from_bytes(await self._reader.readexactly(4))
        response = await self._reader.readexactly(size)
        # Metadata names the node's port, so only its place counts.
        return response if request.parts else response[:4]

    def close(self):
        self._writer.transport.abort()


def _frame(rng, number, request):
    if not request.parts:
        return frame("Metadata", 12, number, topics=[{"name": "plain"}])
    topics = {}
    for name, index, records in request.parts:
        topics.setdefault(name, []).append({"index": index, "records": records})
    data = [{"name": name, "partition_data": each} for name, each in topics.items()]
    version = rng.choice(PRODUCE.versions)
    return frame("Produce", version, number, acks=request.acks, timeout_ms=60_000, topic_data=data)


class _Transport(asyncio.Transport):
    """The node's end of a Kafka connection without a socket."""

    def __init__(self, stream, to_client):
        super().__init__()
        self._stream, self._to_client = stream, to_client
        self._unread, self._is_paused, self._is_closed = b"", False, False

    def receive(self, data=b""):
        self._unread += data
        while self._unread and not (self._is_paused or self._is_closed):
            buffer = self._stream.get_buffer(-1)
            size = min(len(buffer), len(self._unread))
            buffer[:size], self._unread = self._unread[:size], self._unread[size:]
            self._stream.buffer_updated(size)

    def pause_reading(self):
        self._is_paused = True

    def resume_reading(self):
        self._is_paused = False
        asyncio.get_running_loop().call_soon(self.receive)

    def write(self, data):
        self._to_client.feed_data(bytes(data))

    def is_closing(self):
        return self._is_closed

    def close(self):
        if not self._is_closed:
            self._is_closed = True
            self._to_client.feed_eof()
            asyncio.get_running_loop().call_soon(self._stream.connection_lost, None)

    abort = close


async def kafka_in_memory(cluster, meters):
    node = cluster.process.node
    edge = KafkaEdge(node.services, cluster.clock, {}, meters)
    session, limits = KafkaSession(edge, Origin(ANN.peer)), node.config.limits
    ann = replace(ANN, user_id=node.broker.image.access.users["ann"].user_id)
    session.log_in(Login(ann, lambda: True))
    buffer, read_ahead = memoryview(bytearray(RUN_BYTES)), ReadAhead(0, 0)
    shared = Shared(APIS, limits, Arrivals(limits.produce_bytes), Arrivals(0), buffer, read_ahead)
    connection, reader = KafkaConnection(session, shared), asyncio.StreamReader()
    connection.stream.connection_made(transport := _Transport(connection.stream, reader))
    serving = asyncio.create_task(connection.run())
    writer = SimpleNamespace(write=transport.receive, transport=transport, serving=serving)
    return KafkaWire(reader, writer, settle)


class StreamWire:
    def __init__(self, cluster):
        self._cluster = cluster
        channel = cluster.transport(principal=ANN.principal).connect(cluster.address)
        self._stream = channel.stream(METHOD)

    async def exchange(self, rng, requests, *, breaks):
        image, sent, owed = self._cluster.process.node.broker.image, 0, 0
        for acks, parts in requests:
            message = log_pb2.ProduceRequest()
            for name, index, records in parts:
                topic = image.topics.get(found := image.topic_ids.get(name, topic_id(name)))
                is_known = topic and index < len(topic.partitions)
                epoch = topic.partitions[index].leader_epoch if is_known else 0
                fields = {"topic_id": found, "partition": index, "records": records}
                fields["leader_epoch"] = rng.choices([epoch, -1, epoch + 1], [80, 20, 1])[0]
                message.batches.add(id=sent, acks=acks, **fields)
                sent, owed = sent + 1, owed + (acks != 0)
            await self._stream.write(message)
        if breaks:
            await self._stream.write(RawMessage(b"\n\x7fhalf"))
        results = []
        while len(results) < owed:
            results += (await self._stream.read()).results
        if breaks:
            with pytest.raises(InvalidRequestError):
                await self._stream.read()
        return sorted(results, key=lambda each: each.id)

    def close(self):
        self._stream.cancel()
