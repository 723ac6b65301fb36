"""Messages of many megabytes over AMQP: their limits, and the memory that they take."""

from __future__ import annotations

import asyncio
import random
import socket
import struct

import pytest
from logd_wire.limits import MIB

from logd.amqp import frames, methods
from logd.amqp.memory import Unfinished
from logd.model.amqp_properties import encode_properties, headers_of
from tests.support.amqp_edge import amqp_node, frame, publishing
from tests.support.kafka import batch, kafka_node, producing
from tests.support.rpc_server import eventually

BODY = random.Random(1).randbytes(16 * MIB)


def announcing(queue, size):
    method = methods.encode(1, "basic.publish", b"", queue.encode(), True, False)
    return method + frame(frames.HEADER, struct.pack(">HHQH", 60, 0, size, 0))


async def confirming(running, *queues, **options):
    client = await running.open()
    for queue in queues:
        await client.declare(queue, **options)
    await client.call("confirm.select", False)
    return client


def sweep_only_by_hand(running):
    """The server's own sweep would note a client's progress at the real time."""
    running.server._listener._sweeper.cancel()


async def body_of(client):
    size, body = struct.unpack_from(">Q", (await client.frame())[1], 4)[0], bytearray()
    while len(body) < size:
        body += (await client.frame())[1]
    return body


@pytest.mark.parametrize("durable", [True, False])
async def test_sixteen_mebibytes_pass_and_become_a_dead_letter(tmp_path, durable):
    async with amqp_node(tmp_path) as running:
        client = await confirming(running, "dead", durable=durable)
        arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
        await client.call("queue.declare", "q", False, durable, False, False, False, arguments)
        client.write(publishing("q", BODY))
        await client.expect("basic.ack")
        tag, *_ = await client.call("basic.get", "q", False)
        assert await body_of(client) == BODY
        await client.consume("dead")
        client.send("basic.reject", tag, False)
        await client.expect("basic.deliver")
        assert await body_of(client) == BODY


@pytest.mark.parametrize("durable", [True, False])
async def test_a_frame_of_properties_is_redelivered_and_becomes_a_dead_letter(tmp_path, durable):
    trace = "x" * (frames.FRAME_BYTES_MAX - 40)
    async with amqp_node(tmp_path) as running:
        client = await confirming(running, "dead", durable=durable)
        arguments = {"x-dead-letter-exchange": "", "x-dead-letter-routing-key": "dead"}
        arguments["x-max-length-bytes"] = 4
        await client.call("queue.declare", "q", False, durable, False, False, False, arguments)
        properties = encode_properties({"headers": {"trace": trace}})
        client.write(publishing("q", b"body", properties=properties))
        await client.expect("basic.ack")
        await client.consume("dead")
        await client.consume("q")
        for tag, added in enumerate(["trace", "trace", "x-death"], 1):
            await client.expect("basic.deliver")
            headers = headers_of((await client.frame())[1][12:])
            assert headers["trace"] == trace and added in headers
            assert (await client.frame())[1] == b"body"
            client.send("basic.reject", tag, tag == 1)


@pytest.mark.parametrize(
    ("settings", "config", "most"),
    [
        ({}, {}, 16 * MIB),
        ({"limits.amqp_message_bytes": "2KiB"}, {}, 2048),
        ({"limits.amqp_message_bytes": "32MiB"}, {}, 32 * MIB),
        ({}, {"max.message.bytes": "20MiB"}, 20 * MIB),
    ],
)
async def test_one_byte_more_is_refused_before_the_body(tmp_path, settings, config, most):
    async with amqp_node(tmp_path, settings) as running:
        client = await confirming(running, "q")
        if config:
            await running.node.broker.topics.alter_topic("q", set_config=config, delete_config=())
        client.write(announcing("q", most + 1))
        code, text, *_ = await client.expect("channel.close")
        assert code == 406 and f"size {most + 1} is larger than max size {most};" in text


async def test_the_limit_of_a_queue_replaces_that_of_the_node(tmp_path):
    async with amqp_node(tmp_path, {"limits.amqp_message_bytes": "2MiB"}) as running:
        client = await confirming(running, "more", "less")
        for queue, limit, answer in (("more", "4MiB", "ack"), ("less", "1MiB", "nack")):
            config = {"max.message.bytes": limit}
            await running.node.broker.topics.alter_topic(queue, set_config=config, delete_config=())
            client.write(publishing(queue, BODY[: 3 * MIB if answer == "ack" else MIB]))
            await client.expect(f"basic.{answer}")


async def test_a_queue_with_defaults_takes_no_more_from_producers(tmp_path):
    async with kafka_node(tmp_path) as running:
        await running.node.broker.topics.create_topic("q", partitions=1, config={"queue": "true"})
        client = await running.connect()
        answer = await client.call("Produce", 9, **producing("q", batch(bytes(1040 * 1024))))
        assert answer["responses"][0]["partition_responses"][0]["error_code"] == 10


async def test_messages_that_wait_for_the_budget_stop_the_reading_of_others(tmp_path):
    async with amqp_node(tmp_path, {"limits.produce_bytes": "16MiB"}) as running:
        clients = [await confirming(running, "q") for _ in range(5)]
        large = running.node.broker.budgets["produce"].large
        await large.acquire(large.bytes_max)
        for client in clients:
            client.write(publishing("q", BODY[: 9 * MIB]))
        connections = list(running.server._listener.connections.values())
        await eventually(lambda: large.has_waiters and all(c.wire.paused for c in connections))
        running.sweep(0, 60_000)
        assert 9 * MIB < running.server.held_bytes < 18 * MIB
        await running.check_serves()
        large.release(large.bytes_max)
        await asyncio.gather(*(client.expect("basic.ack") for client in clients))


def test_a_message_that_grows_or_holds_up_nobody_has_not_stalled():
    now_ms, slow, other = [0], object(), object()
    unfinished = Unfinished(MIB, lambda: now_ms[0])
    unfinished.hold(slow, 2 * MIB)
    assert unfinished.held_since_ms(slow) is None
    unfinished.hold(other, MIB)
    for now_ms[0], size, since_ms in ((10, 3 * MIB - 1, 0), (20, 3 * MIB, 20)):
        unfinished.hold(slow, size)
        assert unfinished.held_since_ms(slow) == since_ms


async def test_a_consumer_that_reads_slowly_is_kept_while_others_wait(tmp_path):
    async with amqp_node(tmp_path, {"limits.fetch_bytes": "8MiB"}) as running:
        sweep_only_by_hand(running)
        begun_ms = running.node.ports.clock.monotonic_ms()
        slow, waiting = await confirming(running, "a", "b"), await running.open()
        for queue in "ab":
            slow.write(publishing(queue, BODY))
            await slow.expect("basic.ack")
        slow.writer.get_extra_info("socket").setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 65536)
        await slow.consume("a")
        await slow.expect("basic.deliver")
        await waiting.consume("b")
        await eventually(lambda: running.node.services.records.readers_wait_for_memory)
        await slow.frame()
        received = 0
        for step in range(9):
            while received < step * 2 * MIB:
                received += len((await slow.frame())[1])
            running.server.sweep(begun_ms + step * 1_500)
        await waiting.expect("basic.deliver")


@pytest.mark.parametrize("durable", [True, False])
@pytest.mark.parametrize("size", [7 * MIB, 9 * MIB])
async def test_gets_that_nobody_reads_are_on_the_budget_and_give_way(tmp_path, size, durable):
    """A queue in memory has both messages ready in the same turn of the loop."""
    async with amqp_node(tmp_path, {"limits.fetch_bytes": "8MiB"}) as running:
        budget = running.node.broker.budgets["fetch"]
        sweep_only_by_hand(running)
        reader = await confirming(running, "q", durable=durable)
        for _ in range(2):
            reader.write(publishing("q", BODY[:size]))
            await reader.expect("basic.ack")
        getters = [await running.open() for _ in range(2)]
        for deaf in getters:
            deaf.turn_deaf()
            deaf.send("basic.get", "q", False)
        wires = [each.wire for each in running.server._listener.connections.values()]
        await eventually(lambda: any(each.is_congested for each in wires) and budget.has_waiters)
        assert size <= budget.held + budget.large.held < 2 * size
        connections = running.server.connections
        running.sweep(0, 3_000)
        await eventually(lambda: running.server.connections < connections)
        # The other get has waited for the memory, and was not told that the queue is empty.
        await eventually(lambda: any(each.is_congested for each in wires))
