"""What a connection remembers between its Fetch requests, with a session and without."""

from __future__ import annotations

import asyncio
import random
import struct

import pytest
from kafka import KafkaConsumer, TopicPartition

from logd.kafka.codec import codec_of
from logd.kafka.errors import Code
from logd.kafka.fetch import _Fetching
from logd.kafka.fetch_cache import STALE_MS
from logd.kafka.fetch_codec import FETCH
from logd.kafka.fetch_table import FetchTable
from tests.integration.kafka.test_records import fetched
from tests.support.kafka import batch, fetching, producing
from tests.support.needs import compiled_only
from tests.support.rpc_server import eventually


def answers(response):
    """By topic and partition."""
    return {
        (topic["topic"] or topic["topic_id"], each["partition_index"]): each
        for topic in response["responses"]
        for each in topic["partitions"]
    }


def naming(topic):
    return {"topic" if isinstance(topic, str) else "topic_id": topic}


def topics_of(offsets):
    """Each partition as a topic of its own, which the protocol allows."""
    common = {"partition_max_bytes": 1 << 20}
    return [
        {**naming(topic), "partitions": [{"partition": number, "fetch_offset": at, **common}]}
        for (topic, number), at in offsets.items()
    ]


class FetchSession:
    """The client's side of KIP-227."""

    def __init__(self, client, version=12):
        self.client, self.version = client, version
        self.id, self.epoch, self.offsets = 0, 0, {}

    def send(self, offsets, **fields):
        changed = {key: at for key, at in offsets.items() if self.offsets.get(key) != at}
        gone = [{**naming(t), "partitions": [n]} for t, n in self.offsets if (t, n) not in offsets]
        self.offsets = dict(offsets)
        own = {"session_id": self.id, "session_epoch": self.epoch, "min_bytes": 1}
        own |= {"topics": topics_of(changed), "forgotten_topics_data": gone}
        self.client.send("Fetch", self.version, **own | fields)

    async def receive(self):
        response = await self.client.receive()
        assert response["error_code"] == 0
        self.id, self.epoch = response["session_id"], self.epoch + 1
        return answers(response)

    async def fetch(self, offsets, **fields):
        self.send(offsets, **fields)
        return await self.receive()


async def produce(client, topic, number, value=b"a"):
    data = [{"name": topic, "partition_data": [{"index": number, "records": batch(value)}]}]
    await client.call("Produce", 9, acks=-1, timeout_ms=60_000, topic_data=data)


@pytest.mark.parametrize("version", [7, 12, 17])
async def test_remembered_answers_equal_those_of_a_new_connection(kafka, version):
    rng, broker, writer = random.Random(version), kafka.node.broker, await kafka.connect()
    await broker.topics.create_topic("u", partitions=2)
    full, session = await kafka.connect(), FetchSession(await kafka.connect(), version)
    # One partition stays, and so does the session.
    offsets, known, codes = {("absent" if version < 13 else b"x" * 16, 0): 0}, {}, set()
    for _ in range(150):
        name, number, step = rng.choice("tu"), rng.randrange(4), rng.random()
        topic = name if version < 13 else broker.image.topic_named(name).topic_id
        if step < 0.35:
            await produce(writer, name, number, bytes(rng.choice([1, 20_000])))
        elif step < 0.75:
            end = max(known.get((topic, number), {}).get("high_watermark", 0), 0)
            offsets[topic, number] = rng.choice([0, end, end, end, end + 1])
        elif step < 0.87:
            offsets.pop((topic, number), None)
        elif step < 0.96:
            await broker.logs.trim(name, {number: -1})
        else:
            await broker.topics.delete_topic(name)
            await broker.topics.create_topic(name, partitions=rng.randint(2, 4))
        request = {"topics": topics_of(dict(rng.sample(list(offsets.items()), len(offsets))))}
        new = await kafka.connect()
        expected = await new.call("Fetch", version, **request)
        new.close()
        assert await full.call("Fetch", version, **request) == expected
        news = await session.fetch(offsets)
        for key, each in news.items():
            assert each["records"] or each["error_code"] or each != known.get(key)
        known = {key: each for key, each in (known | news).items() if key in offsets}
        assert known == answers(expected)
        known = {key: each | {"records": b""} for key, each in known.items()}
        codes |= {each["error_code"] for each in news.values()}
    assert codes >= {0, Code.OFFSET_OUT_OF_RANGE, Code.UNKNOWN_TOPIC_OR_PARTITION}


@pytest.mark.parametrize(
    ("has_session", "by_tails"),
    [(False, False), (True, False), pytest.param(True, True, marks=compiled_only)],
)
async def test_idle_partitions_are_not_looked_at(kafka, monkeypatch, has_session, by_tails):
    if not by_tails:
        monkeypatch.setattr("logd.kafka.fetch._Fetching._hand_over", lambda *_: None)
    broker, writer, reader = kafka.node.broker, await kafka.connect(), await kafka.connect()
    await broker.topics.create_topic("wide", partitions=50)
    await writer.call("Produce", 9, **producing("wide", *[batch(b"a")] * 50))
    session, offsets = FetchSession(reader), {("wide", number): 1 for number in range(50)}
    await session.fetch(offsets)
    touched, find, put = set(), broker.find, FetchTable.put
    monkeypatch.setattr(broker, "find", lambda *args: touched.add(args[0].partition) or find(*args))
    monkeypatch.setattr(
        FetchTable, "put", lambda *args: touched.add((row := put(*args)).number) or row
    )
    for number in (7, 31):
        if has_session:
            session.send(offsets, max_wait_ms=600_000)
        else:
            rotated = dict([*offsets.items()][number:] + [*offsets.items()][:number])
            reader.send("Fetch", 12, topics=topics_of(rotated), min_bytes=1, max_wait_ms=600_000)
        await eventually(lambda: kafka.server.under_way == 1)
        await produce(writer, "wide", number)
        told = await session.receive()
        assert [key for key, each in told.items() if each["records"]] == [("wide", number)]
        assert len(told) == (1 if has_session else 50)
        offsets["wide", number] = 2
    assert touched == ({7} if by_tails else {7, 31})


async def test_a_request_outside_the_session_is_refused(kafka):
    client, other = await kafka.connect(), await kafka.connect()

    async def code_of(on, version=12, **fields):
        return (await on.call("Fetch", version, **fields))["error_code"]

    opened = await client.call("Fetch", 12, **fetching("t", 0, session_epoch=0))
    own, unknown = opened["session_id"], Code.FETCH_SESSION_ID_NOT_FOUND
    assert await code_of(other, session_id=own, session_epoch=1) == unknown
    assert await code_of(client, session_id=own + 1, session_epoch=1) == unknown
    assert await code_of(client, session_id=own, session_epoch=1, isolation_level=1) == unknown
    assert await code_of(client, 13, session_id=own, session_epoch=1) == 106
    for epoch, code in [(2, 71), (-2, 71), (1, 0), (1, 71), (2, 0)]:
        assert await code_of(client, session_id=own, session_epoch=epoch) == code
    closed = await client.call("Fetch", 12, **fetching("t", 0, session_id=own, session_epoch=-1))
    assert closed["session_id"] == 0
    for session_id in (own, 0):
        assert await code_of(client, session_id=session_id, session_epoch=1) == unknown


async def test_a_full_request_may_change_its_form_and_repeat_a_partition(kafka):
    client = await kafka.connect()
    await client.call("Produce", 9, **producing("t", batch(b"a")))
    for level, aborted in [(0, None), (1, [])]:
        request = fetching("t", 0, 0, isolation_level=level)
        request["topics"] *= 2
        response = await client.call("Fetch", 12, **request)
        assert fetched(response) == [[b"a"], []]
        assert response["responses"][0]["partitions"][1]["aborted_transactions"] == aborted
        assert response["responses"][1]["partitions"] == []


async def test_partitions_of_a_session_take_turns(kafka):
    client = await kafka.connect()
    await client.call("Produce", 9, **producing("t", *[batch(bytes(1_000))] * 3))
    session, served = FetchSession(client), []
    for _ in range(6):
        told = await session.fetch({("t", number): 0 for number in range(3)}, max_bytes=10)
        served += [number for (_, number), each in told.items() if each["records"]]
    assert served == [0, 1, 2] * 2


async def test_what_connections_remember_is_bounded(kafka, monkeypatch):
    cache, clock = kafka.server._edge.fetch_cache, kafka.node.ports.clock
    cache.entries_max = 5
    offsets = {("t", number): 0 for number in range(3)}
    first, second, third = [FetchSession(await kafka.connect()) for _ in range(3)]
    await third.fetch({("n" * 250, 0): 0})
    assert (third.id, cache.entries) == (0, 0)
    assert await first.fetch(offsets) == await second.fetch(offsets)
    assert (bool(first.id), second.id, cache.entries) == (True, 0, 4)

    now_ms = clock.monotonic_ms
    with monkeypatch.context() as patch:
        later = type("Later", (), {"monotonic_ms": lambda _: now_ms() + STALE_MS})
        patch.setattr(kafka.server._edge, "clock", later())
        second = FetchSession(second.client)
        await second.fetch(offsets)
    assert (bool(second.id), cache.entries) == (True, 4)
    first.send(offsets)
    assert (await first.client.receive())["error_code"] == Code.FETCH_SESSION_ID_NOT_FOUND

    await second.fetch(offsets | {("t", 3): 0, ("t", 4): 0})
    assert (second.id, cache.entries) == (0, 0)


async def test_a_closed_connection_leaves_nothing(kafka):
    broker, session = kafka.node.broker, FetchSession(await kafka.connect())
    partitions = [each for each in broker._partitions._partitions.values() if each.topic == "t"]
    before = [len(each._listeners) for each in partitions]
    await session.fetch({("t", number): 0 for number in range(3)})
    session.send({("t", 0): 0}, max_wait_ms=600_000)
    await eventually(lambda: kafka.server.under_way == 1)
    session.client.close()
    await eventually(lambda: kafka.server.connections == 0)
    assert [len(each._listeners) for each in partitions] == before
    assert kafka.server._edge.fetch_cache.entries == 0


async def test_a_session_cannot_grow_beyond_the_limit_of_a_request(kafka):
    client = await kafka.connect()
    opened = await client.call("Fetch", 12, **fetching("t", 0, session_epoch=0))
    more = fetching("u", *[0] * 20_000, session_id=opened["session_id"], session_epoch=1)
    client.send("Fetch", 12, **more)
    assert await client.is_closed()


async def test_kafka_python_reads_in_one_session(kafka, monkeypatch):
    epochs, start = [], _Fetching.start

    def noting_the_epoch(self, data, reply):
        version, id_bytes = struct.unpack_from(">h4xh", data, 6)
        at = 14 + id_bytes + (version in FETCH.flexible)
        epochs.append(codec_of(FETCH, "request", version).read(data, at)["session_epoch"])
        return start(self, data, reply)

    monkeypatch.setattr(_Fetching, "start", noting_the_epoch)
    writer = await kafka.connect()
    consumer = await asyncio.to_thread(
        KafkaConsumer, bootstrap_servers=kafka.address, auto_offset_reset="earliest"
    )
    try:
        await asyncio.to_thread(consumer.assign, [TopicPartition("t", n) for n in range(3)])
        for count in range(9):
            await produce(writer, "t", count % 3, b"%d" % count)
            record = await asyncio.to_thread(next, consumer)
            assert (record.partition, record.value) == (count % 3, b"%d" % count)
        assert len(epochs) > 8 and min(epochs[-8:]) > 0, "they are incremental"
    finally:
        await asyncio.to_thread(consumer.close)
