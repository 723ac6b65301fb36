"""Order, back-pressure, limits and the end of Kafka connections."""

from __future__ import annotations

import asyncio
import struct
import threading
from contextlib import asynccontextmanager

import pytest

from logd.kafka.apis import APIS
from logd.kafka.connection import OWED_MAX, ConnectionPhase
from logd.kafka.responses import PendingResponse, ResponseQueue
from logd.kafka.server import PHASE_TIMEOUTS_MS
from logd.kafka.stream import Stream
from logd.node.caller import Caller
from logd.node.services.produce_writer import Batch
from logd.observe import ApiMeter
from logd.runtime.adapters import SystemClock
from logd.runtime.callbacks import ANSWERS, CallbackQueue
from tests.integration.kafka.test_records import fetched, produced
from tests.support.kafka import batch, fetching, frame, kafka_node, producing
from tests.support.rpc_server import eventually

LARGE = bytes(900_000)


@asynccontextmanager
async def stalled_disk(kafka):
    go_on = threading.Event()
    blocked = kafka.node.ports.disk.write(go_on.wait)
    try:
        yield
    finally:
        go_on.set()
        await blocked


async def test_produce_requests_overlap_and_are_answered_in_order(kafka):
    client = await kafka.connect()
    async with stalled_disk(kafka):
        for _ in range(OWED_MAX):
            client.send("Produce", 9, **producing("t", batch(b"a")))
            client.send("Produce", 9, **producing("absent", batch(b"a")))
        client.send("Fetch", 12, **fetching("t", 0))
        await eventually(lambda: kafka.server.under_way > OWED_MAX)
        assert kafka.node.broker.budgets["produce"].held == len(batch(b"a")) * OWED_MAX // 2
    for offset in range(OWED_MAX):
        assert produced(await client.receive()) == [(0, offset)]
        assert produced(await client.receive()) == [(3, -1)]
    assert fetched(await client.receive()) == [[b"a"] * OWED_MAX]


async def test_a_produce_request_times_out(kafka):
    client = await kafka.connect()
    # The timer of this request is still set when the next one needs an earlier one.
    await client.call("Produce", 9, **producing("t", batch(b"a")) | {"timeout_ms": 2**31 - 1})
    async with stalled_disk(kafka):
        for timeout_ms in (1, 1_100):
            client.send("Produce", 9, **producing("t", batch(b"a")) | {"timeout_ms": timeout_ms})
        assert [produced(await client.receive()) for _ in range(2)] == [[(7, -1)]] * 2
    assert produced(await client.call("Produce", 9, **producing("t", batch(b"a")))) == [(0, 3)]


async def test_requests_that_arrive_together_are_answered_in_few_writes(kafka, monkeypatch):
    writes, write = [], Stream.write
    monkeypatch.setattr(Stream, "write", lambda *args: (writes.append(1), write(*args)))
    client = await kafka.connect()
    async with stalled_disk(kafka):
        for version in [9] * 100 + [3] * 100:
            client.send("Produce", version, **producing("t", batch(b"a")))
        await eventually(lambda: kafka.server.under_way == 200)
    for offset in range(200):
        assert produced(await client.receive()) == [(0, offset)]
    assert len(writes) < 10


@pytest.mark.parametrize(("count", "at_once"), [(1, True), (2, False)])
async def test_only_a_lone_response_leaves_without_a_turn_of_the_loop(count, at_once):
    class Response(PendingResponse):
        def frame(self):
            return b"r"

    writes, responses = [], [Response(1, 1) for _ in range(count)]
    queue = ResponseQueue(SystemClock(), CallbackQueue(ANSWERS), writes.append, writes.append)
    for each in responses:
        queue.add(each)
    for each in responses:
        each.missing = 0
        queue.wake()
    assert bool(writes) == at_once
    await queue.drain()
    assert writes == [[b"r" * count]]


@pytest.mark.parametrize("size", [10, 9, 2_000])
async def test_requests_before_an_unusable_one_are_answered(tmp_path, size):
    async with kafka_node(tmp_path, {"limits.kafka_frame_bytes": "1KiB"}) as kafka:
        await kafka.node.broker.topics.create_topic("t", partitions=1)
        client = await kafka.connect()
        good = frame("Produce", 9, **producing("t", batch(b"a")))
        client.writer.write(good + struct.pack(">i", size) + good[4:].ljust(size, b"\0")[:size])
        client.expect("Produce", 9)
        assert produced(await client.receive()) == [(0, 0)]
        assert await client.is_closed()


async def test_a_stop_answers_writes_and_ends_waiting_reads(kafka):
    writer, reader, idle = [await kafka.connect() for _ in range(3)]
    async with stalled_disk(kafka):
        reader.send("Fetch", 12, **fetching("t", 0, max_wait_ms=60_000))
        writer.send("Produce", 9, **producing("t", batch(b"a")))
        await eventually(lambda: kafka.node.broker.budgets["produce"].held > 0)
        stopping = asyncio.create_task(kafka.server.stop(60))
        assert await reader.is_closed()
        assert await idle.is_closed()
    assert produced(await writer.receive()) == [(0, 0)]
    await stopping
    assert await writer.is_closed()


async def test_a_stop_does_not_reset_a_producer_that_still_sends(kafka):
    client = await kafka.connect()
    async with stalled_disk(kafka):
        client.send("Produce", 9, **producing("t", batch(b"a")))
        await eventually(lambda: kafka.node.broker.budgets["produce"].held > 0)
        stopping = asyncio.create_task(kafka.server.stop(60))
        client.send("Produce", 9, **producing("t", batch(LARGE)))
    await stopping
    assert produced(await client.receive()) == [(0, 0)]
    assert await client.reader.read() == b""


@pytest.mark.timeout(30)
async def test_a_stop_does_not_wait_for_a_busy_consumer(kafka):
    client, busy = await kafka.connect(), await kafka.connect_deaf()
    await kafka.node.broker.topics.create_topic("wide", partitions=9)
    await client.call("Produce", 9, **producing("wide", *[batch(LARGE)] * 9))
    busy.send("Fetch", 12, **fetching("wide", *[0] * 9))
    budget = kafka.node.broker.budgets["fetch"]
    await eventually(lambda: budget.held and not kafka.server.under_way)
    await kafka.server.stop(3_600)
    assert budget.held == 0


async def test_unusable_bytes_are_refused_in_words(kafka, caplog):
    cases = {
        b"\x16\x03\x01\x02\x00": "speaks TLS",
        b"GET / HTTP/1.1\r\n": "listeners.admin",
        b"PRI * HTTP/2.0\r\n": "listeners.grpc",
        b"\x7f\xff\xff\xff": "limits.kafka_frame_bytes",
        struct.pack(">ihh", 50 << 20, 999, 0): "API key 999",
        struct.pack(">ihh", 100, 0, 2): "Produce is served in versions 3 to 12, not 2",
        struct.pack(">ihhih", 10, 0, 3, 1, 500): "exceeds the frame",
    }
    for data, words in cases.items():
        for _ in range(2):
            client = await kafka.connect()
            client.writer.write(data)
            assert await client.is_closed()
        assert caplog.text.count(words) == 1


async def test_a_newer_api_versions_gets_the_list_in_version_0(kafka):
    client = await kafka.connect()
    request = frame("ApiVersions", 4)
    client.writer.write(request[:6] + b"\0\x09" + request[8:])
    client.expect("ApiVersions", 0)
    response = await client.receive()
    assert (response["error_code"], len(response["api_keys"])) == (35, len(APIS))
    assert response["api_keys"][0] == {"api_key": 0, "min_version": 0, "max_version": 12}


async def test_stalled_frames_do_not_block_others_and_are_ended(kafka, caplog):
    stalled = [await kafka.connect() for _ in range(20)]
    for each in stalled:
        each.writer.write(struct.pack(">ihh", 99 << 20, 0, 9))
    client = await kafka.connect()
    response = await client.call("Produce", 9, **producing("t", *[batch(LARGE)] * 3))
    assert produced(response) == [(0, 0)] * 3
    assert kafka.server.connections == 21
    now_ms = kafka.node.ports.clock.monotonic_ms()
    kafka.server.sweep(now_ms + 31_000)
    await eventually(lambda: kafka.server.connections == 1)
    assert "did not complete its request" in caplog.text
    kafka.server.sweep(now_ms + 601_000)
    assert await client.is_closed()


async def test_the_sweep_reaches_the_connections_of_every_piece(kafka, monkeypatch):
    monkeypatch.setattr("logd.node.listeners.tcp_listener._SWEPT_PER_ITERATION", 2)
    monkeypatch.setitem(PHASE_TIMEOUTS_MS, ConnectionPhase.RECEIVING, 0)
    clients = [await kafka.connect() for _ in range(5)]
    await eventually(lambda: kafka.server.connections == 5)
    clients[-1].writer.write(struct.pack(">ihh", 1_000, 0, 9))
    await eventually(lambda: kafka.server.connections == 4)
    assert await clients[-1].is_closed()


async def test_a_frame_that_waits_for_its_turns_is_no_stall(kafka):
    client, swept = await kafka.connect(), 0
    await client.call("ApiVersions", 3)
    (share,) = kafka.node.scheduler.connections.values()
    call = asyncio.create_task(client.call("Produce", 9, **producing("t", batch(LARGE))))
    while not call.done():
        if share.awaits_read:
            swept += 1
            kafka.server.sweep(kafka.node.ports.clock.monotonic_ms() + 31_000)
        await asyncio.sleep(0)
    assert swept and produced(await call) == [(0, 0)]


async def test_clients_that_never_read_give_way(tmp_path, caplog):
    async with kafka_node(tmp_path, {"limits.fetch_bytes": "8MiB"}) as kafka:
        await kafka.node.broker.topics.create_topic("t", partitions=1)
        budget, client = kafka.node.broker.budgets["fetch"], await kafka.connect()
        await client.call("Produce", 9, **producing("t", batch(LARGE)))
        for _ in range(14):
            deaf = await kafka.connect_deaf()
            deaf.writer.write(frame("Fetch", 12, **fetching("t", 0)) * 100)
        while "did not read its responses" not in caplog.text:
            assert fetched(await client.call("Fetch", 12, **fetching("t", 0))) == [[LARGE]]
            assert budget.held <= budget.bytes_max
    assert budget.held == 0


async def test_a_connection_beyond_the_limit_is_closed(tmp_path, caplog):
    async with kafka_node(tmp_path, {"limits.connections": "1"}) as kafka:
        await kafka.connect()
        assert await (await kafka.connect()).is_closed()
    assert "limits.connections" in caplog.text


@pytest.mark.parametrize("version", [7, 12])
async def test_a_produce_request_wakes_no_task(kafka, monkeypatch, version):
    async def produce(sequence):
        records = batch(b"a", producer_id=7, producer_epoch=0, base_sequence=sequence)
        return produced(await client.call("Produce", version, **producing("t", records)))

    client, wakes, wake = await kafka.connect(), [], Stream.wake
    await produce(0)
    monkeypatch.setattr(Stream, "wake", lambda stream: (wakes.append(1), wake(stream)))
    assert [await produce(each) for each in (1, 2, 1)] == [[(0, 1)], [(0, 2)], [(0, 1)]]
    assert not wakes


async def test_the_callback_leaves_waits_and_errors_to_the_task(kafka):
    client, budget = await kafka.connect(), kafka.node.broker.budgets["produce"]
    fields = producing("t", batch(b"a"))
    await client.call("Produce", 9, **fields)
    budget.overdraw(budget.bytes_max)
    client.send("Produce", 9, **fields)
    await eventually(lambda: budget.has_waiters)
    client.send("Produce", 9, **fields)
    budget.release(budget.bytes_max)
    assert [produced(await client.receive()) for _ in range(2)] == [[(0, 1)], [(0, 2)]]
    client.writer.write(struct.pack(">ihhih", 10, 0, 9, 1, 500))
    assert await client.is_closed()


async def test_the_callback_starts_no_fetch_before_earlier_writes_are_answered(kafka):
    client = await kafka.connect()
    await client.call("Fetch", 12, **fetching("t", 0))
    async with stalled_disk(kafka):
        client.send("Produce", 9, **producing("t", batch(b"a")))
        await eventually(lambda: kafka.server.under_way == 1)
        client.send("Fetch", 12, **fetching("t", 0))
        await eventually(lambda: kafka.server.under_way == 2)
    assert produced(await client.receive()) == [(0, 0)]
    assert fetched(await client.receive()) == [[b"a"]]


async def test_a_large_write_stays_behind_those_that_wait_for_their_pass(kafka):
    offsets = {}
    writer = kafka.node.services.records.writer(
        Caller("test"),
        lambda sent, result: offsets.update({sent.id: result.base_offset}),
        meter=ApiMeter(),
        where="a test",
    )
    for number, value in enumerate([b"a", b"b", LARGE, b"c"]):
        assert not writer.start([Batch(number, writer.topic_id("t"), 0, -1, -1, batch(value))])
    await eventually(lambda: len(offsets) == 4)
    assert offsets == {number: number for number in range(4)}
