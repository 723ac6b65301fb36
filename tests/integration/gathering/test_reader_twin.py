"""Readers get the same answers from the tails as from Python, whatever happens meanwhile."""

from __future__ import annotations

import asyncio
import random
import ssl
from contextlib import AsyncExitStack, asynccontextmanager
from dataclasses import replace
from functools import partial

import pytest
from logd_client._securing import security_of
from logd_client._transport.channel import Http2Transport
from logd_proto.v1 import log_pb2
from logd_wire import iter_headers
from logd_wire.errors import ErrorCode, ShuttingDownError

from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.kafka.errors import Code
from logd.metadata import TransferLeader
from logd.node.logins.origin import Origin
from logd.runtime.budget import RESERVE_BYTES
from logd.testing import run
from tests.integration.kafka.test_fetch_sessions import FetchSession, answers
from tests.integration.kafka.test_quotas import alter
from tests.integration.kafka.test_transactions import Producer
from tests.support.certificates import Authority
from tests.support.cluster_metadata import broker, formed
from tests.support.kafka import RawClient, batch, call_in, fetching, kafka_node, producing
from tests.support.logins import node_at, sasl, set_mode, set_user
from tests.support.loops import settle, until
from tests.support.needs import compiled_only
from tests.support.nodes import RealNode
from tests.support.rights import ROOT, rule
from tests.support.rpc_server import LOG, eventually

pytestmark = compiled_only

PARTITIONS = 3
STEPS = 240
#: One step in so many is not an ordinary one.
CALM = 24
EVER_MS = 60_000


def reads(node):
    return node.broker.driver.tails.reads


def end_of(records):
    *_, (_, last) = iter_headers(records)
    return last.next_offset


class Writer:
    """Writes to the topic "t", and does what the tails leave to Python."""

    TROUBLES = ("trim", "large", "commit", "abort")

    def __init__(self, node):
        self.node, self.topic_id, self._sequence = node, node.broker.image.topic_ids["t"], 0
        edge = KafkaEdge(node.services, node.ports.clock, {1: "k:1"})
        self._producer = Producer(partial(call_in, KafkaSession(edge, Origin("test"))))

    @classmethod
    async def start(cls, node):
        await node.broker.topics.create_topic("t", partitions=PARTITIONS)
        writer = cls(node)
        for number in [*range(PARTITIONS)] * 2:
            await writer.write(number)
        return writer

    def partition(self, number=0):
        return self.node.broker.find((self.topic_id, number), -1)

    async def write(self, number=0, size=1):
        records = batch(bytes(size))
        await self.node.broker.produce(self.topic_id, number, records, leader_epoch=-1, acks=-1)

    async def cause(self, trouble):
        """Yields after each part of it."""
        if trouble == "trim":
            await self.node.broker.logs.trim("t", {0: -1})
        elif trouble == "large":
            await self.write(size=40_000)
        elif trouble in ("commit", "abort"):
            producer, partition = self._producer, self.partition()
            await producer.call("FindCoordinator", 2, key="x", key_type=1)
            assert not await producer.initialize()
            await producer.add()
            records = batch(b"x", **producer.pair, base_sequence=0, transactional=True)
            await producer.call("Produce", 9, transactional_id="x", **producing("t", records))
            yield
            await self.write()
            yield
            ended = await producer.ask("EndTxn", 3, committed=trouble == "commit")
            assert not ended["error_code"]
            await eventually(lambda: partition.readable_end(True) == partition.log.written_end)
        yield


@asynccontextmanager
async def _listening(folder, has_tls=False):
    """Yields a writer, and what connects to the Kafka port of its node."""
    context = trusting = None
    if has_tls:
        authority, context = Authority(folder / "certs"), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        pair, trusting = authority.node(), authority.context()
        context.load_cert_chain(pair.cert, pair.key)
    async with kafka_node(folder / "data", tls=context and (lambda: context)) as kafka:
        yield await Writer.start(kafka.node), partial(kafka.connect, ssl=trusting)


class Reader:
    """A Kafka consumer, with all that it has been told."""

    def __init__(self, client, version=12, has_session=True):
        self.client, self.version, self.known = client, version, {}
        self._session = FetchSession(client, version) if has_session else None

    def send(self, offsets, **fields):
        self._asked = set(offsets)
        if self._session:
            return self._session.send(offsets, **fields)
        [topic] = {topic for topic, _ in offsets}
        request = fetching(topic, *offsets.values(), **fields)
        for entry, (_, number) in zip(request["topics"][0]["partitions"], offsets, strict=True):
            entry["partition"] = number
        return self.client.send("Fetch", self.version, **request)

    async def receive(self):
        """An answer for each partition. A session may repeat one without records, or not."""
        news = await self._session.receive() if self._session else None
        news = answers(await self.client.receive()) if news is None else news
        found = {key: each for key, each in (self.known | news).items() if key in self._asked}
        self.known = {}
        for key, each in found.items():
            aborted = each["aborted_transactions"]
            self.known[key] = each | {"records": b"", "aborted_transactions": aborted and []}
        return found

    async def fetch(self, offsets, **fields):
        self.send(offsets, **fields)
        return await self.receive()


@pytest.mark.parametrize(
    ("version", "has_session", "is_committed", "has_tls"),
    [(4, 0, 1, 0), (11, 0, 0, 0), (12, 1, 1, 0), (16, 0, 1, 1), (17, 1, 0, 1)],
)
async def test_on_kafkas_port(
    tmp_path, monkeypatch, *, version, has_session, is_committed, has_tls
):
    rng, troubles = random.Random(version), [*Writer.TROUBLES, "seek", "few", "many"] * 2
    async with _listening(tmp_path, has_tls) as (writer, connect):
        defined, compiled = [Reader(await connect(), version, has_session) for _ in range(2)]
        topic, traffic = "t" if version < 13 else writer.topic_id, writer.partition().traffic
        offsets, served = {(topic, number): 0 for number in range(PARTITIONS)}, 0
        meter = writer.node.meters.requests.of("kafka.Fetch")

        async def measured(reader, asked, fields):
            before = traffic.fetched_records, traffic.fetched_bytes, meter.ok
            found = await reader.fetch(asked, isolation_level=is_committed, **fields)
            after = traffic.fetched_records, traffic.fetched_bytes, meter.ok
            return found, [now - then for now, then in zip(after, before, strict=True)]

        for step in range(1, STEPS):
            trouble = None if step % CALM else troubles.pop(0)
            async for _ in writer.cause(trouble):
                await writer.write(rng.randrange(PARTITIONS), rng.randrange(300))
                if trouble == "seek":
                    offsets[topic, 0] = writer.partition().log.start_offset
                fields = {"few": {"max_bytes": 1}, "many": {"min_bytes": 9_999, "max_wait_ms": 20}}
                # Partition 2 is forgotten now and then, and comes back.
                asked = {key: at for key, at in offsets.items() if key[1] < 2 or step % 50 < 45}
                with monkeypatch.context() as patch:
                    patch.setattr("logd.kafka.fetch._Fetching._hand_over", lambda *_: None)
                    before = reads(writer.node)
                    expected = await measured(defined, asked, fields.get(trouble, {}))
                    assert reads(writer.node) == before
                assert await measured(compiled, asked, fields.get(trouble, {})) == expected, step
                for key, each in expected[0].items():
                    if each["records"]:
                        offsets[key], served = end_of(each["records"]), served + 1
                    elif each["error_code"] == Code.OFFSET_OUT_OF_RANGE:
                        offsets[key] = writer.partition(key[1]).log.start_offset
        assert reads(writer.node) > 0.7 * served > 0.5 * STEPS


async def _handed_over(writer, reader):
    """Returns the offsets at the end of partition 0, and of an idle one."""
    before, offsets = (
        reads(writer.node),
        {("t", at): writer.partition(at).high_watermark for at in (0, 1)},
    )
    for _ in range(3):
        await writer.write()
        await reader.fetch(offsets)
        offsets["t", 0] += 1
    assert reads(writer.node) > before
    return offsets


async def _wait(reader, offsets, **fields):
    """Send a request that has to wait."""
    reader.send(offsets, max_wait_ms=EVER_MS, **fields)
    await settle(20)


async def test_a_partition_that_comes_back_is_answered_by_python_too(tmp_path):
    async with _listening(tmp_path) as (writer, connect):
        reader = Reader(await connect())
        offsets = await _handed_over(writer, reader)
        await reader.fetch({("t", 0): offsets["t", 0]})
        await writer.write(size=40_000)
        assert (await reader.fetch(offsets)).keys() == offsets.keys()


@pytest.mark.parametrize("waits", [False, True])
@pytest.mark.parametrize("has_session", [False, True])
async def test_a_revoked_right_ends_the_reading(tmp_path, has_session, waits):
    async with _listening(tmp_path) as (writer, connect):
        node, rights = writer.node, [rule("READ topic t")]
        await set_user(node)
        await set_mode(node, "enforced")
        await node.services.security.change_acls(ROOT, rights, [])
        reader = Reader(await connect(), has_session=has_session)
        assert await sasl(reader.client) is None
        offsets = await _handed_over(writer, reader)
        if waits:
            await _wait(reader, offsets)
        await node.services.security.change_acls(ROOT, [], rights)
        await writer.write()
        answer = (await (reader.receive() if waits else reader.fetch(offsets)))["t", 0]
        assert answer["error_code"] == Code.TOPIC_AUTHORIZATION_FAILED and not answer["records"]


async def test_a_deleted_topic_ends_the_wait(tmp_path):
    async with _listening(tmp_path) as (writer, connect):
        reader = Reader(await connect())
        await _wait(reader, await _handed_over(writer, reader))
        await writer.node.broker.topics.delete_topic("t")
        found = await asyncio.wait_for(reader.receive(), 10)
        assert found["t", 0]["error_code"] == Code.UNKNOWN_TOPIC_OR_PARTITION


async def test_an_old_reader_is_refused_a_topic_with_zstd(tmp_path):
    async with _listening(tmp_path) as (writer, connect):
        reader, partition = Reader(await connect(), version=9), writer.partition()
        offsets = await _handed_over(writer, reader)
        # A partition follows the metadata later than the reader may have seen it.
        partition.reconfigure(replace(partition.config, compression_type="zstd"))
        await writer.write()
        answer = (await reader.fetch(offsets))["t", 0]
        assert answer["error_code"] == Code.UNSUPPORTED_COMPRESSION_TYPE


async def test_a_wait_lasts_until_min_bytes_are_there(tmp_path):
    async with _listening(tmp_path) as (writer, connect):
        reader = Reader(await connect())
        offsets = await _handed_over(writer, reader)
        before = reads(writer.node)
        await _wait(reader, offsets, min_bytes=2_500)
        for _ in range(3):
            await writer.write(size=1_000)
        assert end_of((await reader.receive())["t", 0]["records"]) == offsets["t", 0] + 3
        assert reads(writer.node) == before + 1


async def test_a_quota_counts_what_the_tails_send(tmp_path):
    async with _listening(tmp_path) as (writer, connect):
        reader = Reader(await connect(), has_session=False)
        assert not await alter(reader.client, {"client-id": "test"}, 20_000, "consumer_byte_rate")
        offset = (await _handed_over(writer, reader))["t", 0]
        for count in range(200):
            before = reads(writer.node)
            await writer.write(size=2_000)
            response = await reader.client.call("Fetch", 12, **fetching("t", offset + count))
            assert reads(writer.node) == before + 1
            if response["throttle_time_ms"]:
                return
        pytest.fail("the client is not throttled")


@pytest.mark.parametrize("has_room", [False, True])
async def test_a_large_response_needs_the_budget(tmp_path, has_room):
    async with _listening(tmp_path) as (writer, connect):
        reader, budget = Reader(await connect()), writer.node.broker.budgets["fetch"]
        offsets = await _handed_over(writer, reader)
        before, taken = reads(writer.node), 0 if has_room else budget.bytes_max
        assert budget.try_acquire(taken)
        for _ in range(16):
            await writer.write(size=10_000)
        size = len((await reader.fetch(offsets))["t", 0]["records"])
        assert size and (size > RESERVE_BYTES) == has_room == (reads(writer.node) > before)
        await eventually(lambda: budget.held == taken)
        budget.release(taken)


async def test_a_client_that_leaves_during_a_wait_leaves_nothing(tmp_path):
    async with _listening(tmp_path) as (writer, connect):
        reader, connections = Reader(await connect()), writer.node.scheduler.connections
        await _wait(reader, await _handed_over(writer, reader))
        reader.client.close()
        await eventually(lambda: not connections)
        before = reads(writer.node)
        await writer.write()
        await settle(20)
        assert (reads(writer.node), writer.node.broker.budgets["fetch"].held) == (before, 0)


@pytest.mark.parametrize("is_isolated", [False, True])
def test_a_lost_leadership_ends_the_wait(is_isolated):
    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        await cluster.create_topic("t", partitions=1)
        topic = broker(cluster, 1).image.topic_named("t")
        own, other, _ = topic.partitions[0].replicas
        node = cluster.processes[own].node
        edge = KafkaEdge(node.services, cluster.clock, dict.fromkeys((1, 2, 3), "node:1"))
        fetch = partial(call_in, KafkaSession(edge, Origin("test")), "Fetch", 12)
        await asyncio.sleep(1)
        for offset in range(6):
            await node.broker.produce(topic.topic_id, 0, batch(b"a"), leader_epoch=-1, acks=-1)
            await fetch(**fetching("t", offset))
        assert reads(node)
        waiting = asyncio.create_task(fetch(**fetching("t", 6, max_wait_ms=EVER_MS)))
        if is_isolated:
            cluster.isolate(own)
        else:
            await node.broker.submit(TransferLeader(topic.topic_id, 0, other))
        await until(waiting.done, 10 if is_isolated else 1)
        assert answers(waiting.result())["t", 0]["error_code"] == Code.NOT_LEADER_OR_FOLLOWER

    run(scenario, nodes=3)


async def test_sigterm_ends_the_wait(tmp_path):
    with RealNode(tmp_path / "data").with_kafka() as node:
        reader = Reader(client := await RawClient.connect(node.kafka))
        topic = {"name": "t", "num_partitions": 1, "replication_factor": 1}
        await client.call("CreateTopics", 7, topics=[topic], timeout_ms=EVER_MS)
        for offset in range(6):
            await client.call("Produce", 9, **producing("t", batch(b"a")))
            assert (await reader.fetch({("t", 0): offset}))["t", 0]["records"]
        await _wait(reader, {("t", 0): 6})
        assert await asyncio.to_thread(node.stop) == 0
        await client.reader.read()
        client.close()
        assert "Traceback" not in node.log_path.read_text()


@asynccontextmanager
async def _channel_to(node, **security):
    """That of logd's client. Only a task can send to other gRPC clients, so they get no cursor."""
    channel = Http2Transport(security=security_of(security, {})).connect(node.config.listeners.grpc)
    try:
        yield channel
    finally:
        await channel.close()


class Stream:
    """A Fetch stream of logd's own, which has all partitions of "t"."""

    def __init__(self, channel, writer):
        self.call = channel.stream(LOG + "Fetch")
        self._writer, self._committed, self.told = writer, False, {}

    async def start(self, **fields):
        topic = {"topic_id": self._writer.topic_id, "leader_epoch": -1}
        add = [{"subscription_id": at, "partition": at, **topic} for at in range(PARTITIONS)]
        await self.call.write(log_pb2.FetchRequest(add=add, credit_bytes=1 << 30, **fields))
        self._committed = fields.get("read_committed", False)
        await self.catch_up()
        return self

    async def catch_up(self):
        """For each partition with news: its records, aborted transactions and last frame."""
        partitions, found = [*map(self._writer.partition, range(PARTITIONS))], {}
        ends = [(x.readable_end(self._committed), x.log.start_offset) for x in partitions]
        while self.told != dict(enumerate(ends)):
            for each in (await asyncio.wait_for(self.call.read(), 10)).partitions:
                assert not each.HasField("error")
                records, aborted, _ = found.get(each.subscription_id, (b"", set(), None))
                records, aborted = records + each.records, aborted | set(map(str, each.aborted))
                self.told[each.subscription_id] = each.next_offset, each.log_start_offset
                each.ClearField("records")
                each.ClearField("aborted")
                found[each.subscription_id] = records, aborted, each
        return found

    async def hand_over(self):
        before = reads(self._writer.node)
        for _ in range(4):
            await self._writer.write()
            await self.catch_up()
        assert reads(self._writer.node) > before


@pytest.mark.parametrize(("is_committed", "has_tls"), [(False, True), (True, False)])
async def test_on_the_stream(tmp_path, monkeypatch, is_committed, has_tls):
    rng, troubles, authority = random.Random(1), [*Writer.TROUBLES] * 3, Authority(tmp_path / "ca")
    settings = authority.node().settings() if has_tls else {}
    async with (
        node_at(tmp_path / "data", settings, enforced=False) as node,
        _channel_to(node, **({"ssl_cafile": authority.ca} if has_tls else {})) as channel,
    ):
        writer, size = await Writer.start(node), 0
        with monkeypatch.context() as patch:
            patch.setattr("logd.runtime.readers.fetch_session.IS_COMPILED", False)
            defined = await Stream(channel, writer).start(read_committed=is_committed)
        compiled = await Stream(channel, writer).start(read_committed=is_committed)
        before = (traffic := writer.partition().traffic).fetched_bytes
        for step in range(1, STEPS):
            async for _ in writer.cause(None if step % CALM else troubles.pop()):
                await writer.write(rng.randrange(PARTITIONS), rng.randrange(300))
                expected = await defined.catch_up()
                assert await compiled.catch_up() == expected, step
                size += sum(len(records) for records, _, _ in expected.values())
        assert reads(node) > 0.7 * STEPS and traffic.fetched_bytes - before == 2 * size


@pytest.mark.parametrize("code", [ErrorCode.AUTHORIZATION_FAILED, ErrorCode.UNKNOWN_TOPIC])
async def test_a_stream_ends_the_subscriptions_that_it_may_not_serve(tmp_path, code):
    async with (
        node_at(tmp_path) as node,
        _channel_to(node, sasl_plain_username="ann", sasl_plain_password="right") as channel,
    ):
        writer, rights = await Writer.start(node), [rule("READ topic t")]
        await node.services.security.change_acls(ROOT, rights, [])
        stream = await Stream(channel, writer).start()
        await stream.hand_over()
        if code is ErrorCode.UNKNOWN_TOPIC:
            await node.broker.topics.delete_topic("t")
        else:
            await node.services.security.change_acls(ROOT, [], rights)
            await writer.write()
        frames = []
        while len(frames) < PARTITIONS:
            frames += (await asyncio.wait_for(stream.call.read(), 10)).partitions
        assert {(each.error.code, each.records) for each in frames} == {(code, b"")}


async def test_a_stream_is_told_of_a_stop_and_one_that_has_left_gets_nothing(tmp_path):
    async with AsyncExitStack() as stack:
        async with node_at(tmp_path, enforced=False) as node:
            writer = await Writer.start(node)
            channel = await stack.enter_async_context(_channel_to(node))
            leaving = await Stream(channel, writer).start()
            await leaving.hand_over()
            leaving.call.cancel()
            staying = await Stream(channel, writer).start()
            await staying.hand_over()
            before = reads(node)
            await writer.write()
            await staying.catch_up()
            assert reads(node) == before + 1
        with pytest.raises(ShuttingDownError):
            await staying.call.read()
