"""What crowds of clients make a node hold is counted, bounded, and given back."""

from __future__ import annotations

import asyncio
import gc
import os
import socket
from contextlib import ExitStack, suppress
from itertools import count

import pytest
from logd_wire import Compression, WireRecord, encode_batch
from logd_wire.limits import KIB, MIB

from logd.kafka.fetch_table import Row
from logd.node.network import socket_buffers
from logd.node.network.scheduler import Scheduler
from logd.node.network.socket_buffers import SocketBuffers
from logd.node.network.socket_transport import SocketTransport
from logd.platform.socket_memory import queued_bytes
from logd.runtime.budget import OWN_BYTES, RESERVE_BYTES, ByteBudget, ResponseMemory
from logd.runtime.readers.fetch_session import FREE_SUBSCRIPTIONS, SUBSCRIPTION_BYTES
from tests.integration.kafka.test_records import produced
from tests.support.amqp_edge import amqp_node
from tests.support.kafka import batch, fetching, kafka_node, producing
from tests.support.loops import until


def records_of(response):
    return bytes(response["responses"][0]["partitions"][0]["records"] or b"")


async def test_a_response_takes_a_reserve_before_a_loan_and_gives_both_back():
    budget = ByteBudget(2 * RESERVE_BYTES)
    first, second, third = (ResponseMemory(budget) for _ in range(3))
    assert first.widen(RESERVE_BYTES + 100) == RESERVE_BYTES + 100
    assert (budget.held, budget.reserves.held) == (100, RESERVE_BYTES - OWN_BYTES)
    assert second.try_hold(RESERVE_BYTES)
    assert third.widen(RESERVE_BYTES) == third.reserve_bytes == OWN_BYTES
    assert not third.try_hold(RESERVE_BYTES) and budget.held == 100
    waiting = asyncio.ensure_future(third.hold(RESERVE_BYTES))
    await until(lambda: budget.reserves.has_waiters)
    first.trim(OWN_BYTES + 1)
    await waiting
    for each in (first, second, third):
        each.sent()
    assert budget.held == budget.reserves.held == 0


async def test_fetches_beyond_the_cache_take_turns_and_keep_no_rows(tmp_path):
    async with kafka_node(tmp_path) as kafka:
        await kafka.node.broker.topics.create_topic("t", partitions=1)
        cache, request = kafka.server._edge.fetch_cache, fetching("t", *[0] * 300, max_wait_ms=9)
        cache.entries_max, cache.turns.bytes_max = 10, 1_000
        crowd, small = [await kafka.connect() for _ in range(5)], await kafka.connect()
        assert cache.turns.try_acquire(1_000)
        for each in crowd:
            each.send("Fetch", 11, **request)
        await until(lambda: len(cache.turns._waiters) == 5)
        assert await small.call("Fetch", 11, **fetching("t", 0))
        crowd.pop().close()
        await until(lambda: len(cache.turns._waiters) == 4)
        cache.turns.release(1_000)
        for each in crowd:
            assert len((await each.receive())["responses"][0]["partitions"]) == 300
        assert cache.turns.held == 0
        gc.collect()
        assert sum(type(each) is Row for each in gc.get_objects()) == 1


async def test_stalled_readers_give_up_the_reserves_that_another_waits_for(tmp_path, monkeypatch):
    monkeypatch.setattr("logd.kafka.server.CONTENDED_TIMEOUT_MS", 0)
    async with kafka_node(tmp_path) as kafka:
        await kafka.node.broker.topics.create_topic("t", partitions=1)
        client, stored = await kafka.connect(), batch(os.urandom(100 * KIB))
        await client.call("Produce", 9, **producing("t", stored))
        budget = kafka.node.broker.budgets["fetch"]
        assert budget.try_acquire(budget.bytes_max)
        reserves, budget.reserves.bytes_max = budget.reserves, RESERVE_BYTES
        deaf = await kafka.connect_deaf()
        for _ in range(200):
            deaf.send("Fetch", 11, **fetching("t", 0))
        connections = kafka.server._listener.connections.values()
        await until(lambda: any(each.stream.congested for each in connections))
        async with asyncio.timeout(30):
            while kafka.server.connections > 1:
                assert records_of(await client.call("Fetch", 11, **fetching("t", 0)))
        await until(lambda: reserves.held == 0)


async def test_a_producer_rests_after_the_loop_has_inflated_for_long(tmp_path, monkeypatch):
    """The quiet client's request is read while the other's batches are still on their way."""
    monkeypatch.setattr("logd.node.services.produce_writer._INFLATING_NS_MAX", -1)
    async with kafka_node(tmp_path) as kafka:
        broker = kafka.node.broker
        await broker.topics.create_topic("jobs", config={"queue": "true"})
        iterations, seen, submit = count(), [], broker.queues.submit
        monkeypatch.setattr(
            broker.queues, "submit", lambda *a, **k: (seen.append(now[0]), submit(*a, **k))
        )
        now = [0]

        async def count_iterations():
            while True:
                now[0] = next(iterations)
                await asyncio.sleep(0)

        client = await kafka.connect()
        sent = encode_batch([WireRecord(0, 5, None, bytes(999), ())], compression=Compression.ZSTD)
        counting = asyncio.ensure_future(count_iterations())
        for _ in range(8):
            client.send("Produce", 9, **producing("jobs", sent))
        offsets = [produced(await client.receive())[0] for _ in range(8)]
        counting.cancel()
        assert len(set(seen)) == 8, "each has an iteration of its own"
        assert [code for code, _ in offsets] == [0] * 8 and offsets == sorted(offsets)
        await until(lambda: broker.budgets["produce"].held == 0)


async def test_subscriptions_beyond_the_budget_are_refused_until_others_end(tmp_path):
    async with kafka_node(tmp_path) as kafka:
        broker = kafka.node.broker
        await broker.topics.create_topic("t", partitions=1)
        topic_id = broker.image.topic_named("t").topic_id
        broker.subscriptions.bytes_max = 30 * SUBSCRIPTION_BYTES
        first, second = broker.fetch_session("a"), broker.fetch_session("b")

        def added(session, ids):
            return sum(session.add(each, topic_id, 0, 0, -1) is None for each in ids)

        assert (added(first, range(40)), added(second, range(40))) == (30, FREE_SUBSCRIPTIONS)
        assert second.add(99, topic_id, 0, 0, -1).retriable
        first.close()
        second.remove(0)
        assert added(second, range(40, 80)) == 30 - FREE_SUBSCRIPTIONS + 1
        second.close()
        assert broker.subscriptions.held == 0


async def test_a_connection_that_leaks_channels_is_closed_and_others_go_on(tmp_path):
    async with amqp_node(tmp_path) as amqp:
        budget, leaking = amqp.node.broker.subscriptions, await amqp.open()
        budget.bytes_max = 20 * 8 * KIB
        for number in range(2, 21):
            await leaking.call("channel.open", "", channel=number)
        amqp.sweep(0)
        await amqp.check_serves()
        leaking.send("channel.open", "", channel=21)
        assert (await leaking.expect("connection.close"))[0] == 506
        assert budget.held <= 2 * 8 * KIB


class Sockets(ExitStack):
    """Connections on a scheduler whose buffers have a budget."""

    def __init__(self, bytes_max):
        super().__init__()
        self.scheduler = Scheduler()
        self.buffers = self.scheduler.buffers = SocketBuffers(bytes_max)
        self._listening = self.enter_context(socket.create_server(("127.0.0.1", 0)))

    def connect(self):
        client = self.enter_context(socket.socket())
        client.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 4096)
        client.connect(self._listening.getsockname())
        accepted, _ = self._listening.accept()
        accepted.setblocking(False)
        client.setblocking(False)
        transport = SocketTransport(accepted, asyncio.Protocol(), self.scheduler.share("a:1", ""))
        self.callback(transport.abort)
        return client, accepted, transport


async def test_the_kernel_takes_little_for_each_of_a_crowd_and_all_for_a_few():
    with Sockets(8 * MIB) as sockets:
        crowd = [sockets.connect() for _ in range(100)]
        for *_, transport in crowd:
            transport.write(bytes(MIB))
        queued = [queued_bytes(accepted)[1] for _, accepted, _ in crowd]
        assert queued[0] > 256 * KIB > queued[-1]
        assert sum(queued) < 24 * MIB
        for *_, transport in crowd[2:]:
            transport.abort()
        sockets.buffers.sweep()
        assert crowd[0][1].getsockopt(socket.IPPROTO_TCP, socket.TCP_NOTSENT_LOWAT) == 0


@pytest.mark.parametrize(("stalled", "stay"), [(2, 2), (6, 2)])
async def test_only_those_that_do_not_read_are_closed_and_only_in_need(monkeypatch, stalled, stay):
    now_s = [0.0]
    monkeypatch.setattr(socket_buffers, "_now_s", lambda: now_s[0])
    with Sockets(4 * MIB) as sockets:
        (client, _, reader), *crowd = (sockets.connect() for _ in range(1 + stalled))
        reader.write(bytes(4 * MIB))
        for *_, transport in crowd:
            transport.write(bytes(3 * MIB))
        sockets.buffers.sweep()
        assert not any(transport.is_closing() for *_, transport in crowd), "they have time"
        received = 0
        while received < 512 * KIB:
            received += len(await asyncio.get_running_loop().sock_recv(client, MIB))
        now_s[0] += 2
        sockets.buffers.sweep()
        assert not reader.is_closing()
        assert sum(not transport.is_closing() for *_, transport in crowd) == stay


async def test_receive_buffers_stop_growing_while_too_much_is_unread():
    with Sockets(256 * KIB) as sockets:
        crowd = [sockets.connect() for _ in range(8)]
        for client, accepted, transport in crowd:
            accepted.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 200 * KIB)
            transport.pause_reading()
            with suppress(BlockingIOError):
                client.send(bytes(MIB))
        await until(lambda: all(each.is_unread for each in sockets.scheduler.connections.values()))
        sockets.buffers.sweep()
        sizes = {each.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) for _, each, _ in crowd}
        assert sizes == {128 * KIB}
