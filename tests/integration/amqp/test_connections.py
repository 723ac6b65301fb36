"""Bad input, back-pressure, logins and the end of a connection, with a raw client."""

from __future__ import annotations

import asyncio
import ssl
from contextlib import contextmanager

import pytest
from logd_wire.limits import MIB

from logd import __version__
from logd.amqp import frames
from logd.amqp.frames import PROTOCOL_HEADER
from logd.amqp.methods import FRAME, encode
from logd.model.amqp_properties import encode_properties
from logd.model.amqp_values import encode_table
from logd.model.node_config import load_node_config
from logd.tls.store import CertificateStore
from tests.support.amqp_edge import amqp_node, frame, publishing
from tests.support.certificates import Authority
from tests.support.logins import LOCAL
from tests.support.loops import until
from tests.support.rights import rule

BUDGETS = ("produce_bytes", "produce_bytes_per_connection", "fetch_bytes")
LARGE = bytes(1_000_000)


@pytest.fixture
async def amqp(tmp_path):
    async with amqp_node(tmp_path, {f"limits.{name}": "8MiB" for name in BUDGETS}) as running:
        yield running


@contextmanager
def full_disk(amqp):
    writing = amqp.node._driver._rounds.writing
    before, writing.free_bytes_min = writing.free_bytes_min, 2**60
    try:
        yield
    finally:
        writing.free_bytes_min = before


async def code(client, what="connection"):
    return (await client.expect(f"{what}.close"))[0]


async def test_bad_frames_close_only_their_connection(amqp):
    deep = {}
    for _ in range(100):
        deep = {"a": deep}
    publish = encode(1, "basic.publish", b"", b"q", False, False)
    for data, expected in [
        (FRAME.pack(1, 1, 2**31), 501),
        (publish[:-1] + b"x", 501),
        (encode(1, "queue.declare", "q", *[False] * 5, deep), 502),
        (publishing("q", properties=encode_properties({"headers": deep})), 502),
        (encode(1, "basic.qos-ok"), 503),
        (publishing("q", channel=2), 504),
        (publish * 2, 505),
        (encode(5_000, "channel.open", ""), 530),
        (frame(1, b"\0\x63\0\x63"), 540),
        (encode(1, "basic.qos", 1, 0, False), 540),
    ]:
        client = await amqp.open()
        client.write(data)
        assert await code(client) == expected
        client.send("connection.close-ok")
        assert await client.reader.read() == b""
    stranger = await amqp.connect()
    stranger.write(b"GET /")
    assert await stranger.reader.read() == PROTOCOL_HEADER
    await amqp.check_serves()


async def test_a_bad_message_closes_only_its_channel(amqp):
    client = await amqp.open()
    for data, expected in [
        (publishing("q", bytes((16 << 20) + 1)), 406),
        (publishing("q", properties=encode_properties({"user_id": "boss"})), 406),
        (publishing("q", exchange=b"missing"), 404),
    ]:
        client.write(data + publishing("ignored"))
        assert await code(client, "channel") == expected
        client.send("channel.close-ok")
        await client.call("channel.open", "")


async def test_a_slow_handshake_and_missed_heartbeats_close(amqp):
    slow, silent, idle = await amqp.connect(), await amqp.open(heartbeat=60), await amqp.open()
    amqp.sweep(0, 31_000)
    assert await code(slow) == 320
    assert await silent.frame() == (8, b"")
    amqp.sweep(121_000)
    assert await code(silent) == 320
    assert await idle.declare("q") == 0


async def test_half_sent_bodies_are_bounded(amqp):
    async def stall(channels):
        client = await amqp.open()
        for channel in range(2, 2 + channels):
            await client.call("channel.open", "", channel=channel)
        for channel in range(2, 2 + channels):
            client.write(publishing("q", LARGE, channel)[: -(len(LARGE) % 131_064 + 8)])
        return client

    assert "per_connection" in (await (await stall(12)).expect("connection.close"))[1]
    oldest = await stall(5)
    await until(lambda: amqp.server.held_bytes > 4 * MIB)
    for _ in range(3):
        await stall(5)
    await amqp.check_serves()
    assert amqp.server.held_bytes < 9 * MIB
    amqp.sweep(3_000)
    assert await code(oldest) == 506
    for client in amqp.clients:
        client.writer.transport.abort()


async def test_a_consumer_that_never_reads_holds_little_memory_and_yields_it(amqp):
    client, deaf = await amqp.open(), await amqp.open()
    await client.declare("q")
    await deaf.consume("q")
    deaf.turn_deaf()
    client.write(publishing("q", LARGE) * 30)
    await client.declare("q")
    wire = list(amqp.server._listener.connections.values())[1].wire
    await until(lambda: wire.is_congested)
    await amqp.check_serves()
    assert wire._transport.get_write_buffer_size() < 3 * MIB
    budget = amqp.node.broker.budgets["fetch"]
    assert 0 < budget.held < 4 * MIB
    needy = asyncio.create_task(budget.acquire(8 * MIB))
    await until(lambda: amqp.sweep(0, 3_000) or needy.done())
    budget.release(8 * MIB)
    await client.consume("q")
    for _ in range(30):
        await client.expect("basic.deliver")


async def test_a_client_that_ignores_its_returns_is_not_read(amqp):
    deaf = await amqp.open()
    deaf.turn_deaf()
    deaf.write(publishing("nowhere", LARGE) * 20)
    [connection] = amqp.server._listener.connections.values()
    await until(lambda: connection.wire.paused)
    assert amqp.server.unroutable < 12
    deaf.writer.transport.resume_reading()
    for _ in range(20):
        await deaf.expect("basic.return")


async def test_a_full_disk_blocks_publishes_but_not_acks_or_other_channels(amqp):
    client = await amqp.open()
    await client.declare("q")
    client.write(publishing("q") * 2)
    await client.call("basic.qos", 0, 1, False)
    await client.consume("q")
    await client.expect("basic.deliver")
    with full_disk(amqp):
        client.write(publishing("q"))
        await client.expect("connection.blocked")
        client.write(publishing("q") * 2)
        client.send("basic.ack", 1, False)
        await client.expect("basic.deliver")
        await client.call("channel.open", "", channel=2)
        client.write(publishing("q", LARGE) * 10)
        await until(lambda: amqp.server.held_bytes > 2 * MIB)
        await amqp.open()
        assert amqp.server.held_bytes < 4 * MIB
    await client.expect("connection.unblocked")
    assert await client.declare("q") == 13


async def test_a_confirm_waits_for_every_queue_and_a_stop_for_the_confirm(amqp):
    client = await amqp.open()
    await client.declare("disk")
    await client.declare("memory", durable=False)
    await client.call("confirm.select", False)
    both = publishing("memory", properties=encode_properties({"headers": {"CC": ["disk"]}}))
    with full_disk(amqp):
        client.write(both * 2 + publishing("nowhere"))
        await client.expect("basic.return")
        assert await client.expect("basic.ack") == (3, False)
        await client.expect("connection.blocked")
        assert await client.declare("memory", durable=False) == 2
        stopping = asyncio.create_task(amqp.server.stop(60))
    await client.expect("connection.unblocked")
    assert await client.expect("basic.ack") == (2, True)
    assert await code(client) == 320
    await stopping


async def test_a_lost_publisher_that_is_blocked_frees_its_memory(amqp):
    client = await amqp.open()
    await client.declare("q")
    with full_disk(amqp):
        client.write(publishing("q"))
        await client.expect("connection.blocked")
        client.write(publishing("q") * 5)
        client.writer.close()
        await until(lambda: amqp.sweep(4_000) or not amqp.server.connections)
        assert amqp.server.held_bytes == 0
    await until(lambda: not (amqp.server.under_way or amqp.node.broker.budgets["produce"].held))


async def test_a_clean_close_keeps_what_was_published(amqp):
    client = await amqp.open()
    client.send("queue.declare", "q", False, True, False, False, True, {})
    client.write(publishing("q") * 1_000)
    await client.call("connection.close", 200, "", 0, 0)
    assert await (await amqp.open()).declare("q") == 1_000


async def test_kombu_raises_its_prefetch_while_it_consumes(amqp):
    client = await amqp.open(product="py-amqp")
    await client.declare("q")
    client.write(publishing("q") * 3)
    await client.call("basic.qos", 0, 1, False)
    await client.consume("q")
    await client.expect("basic.deliver")
    await client.call("basic.qos", 0, 2, False)
    await client.expect("basic.deliver")
    assert await client.declare("q") == 1


async def kombu_with(amqp, *steps):
    """A number is a prefetch, and a name a new consumer of an empty queue."""
    client = await amqp.open(product="py-amqp")
    for queue in "ab":
        await client.declare(queue)
    for step in steps:
        if isinstance(step, int):
            client.send("basic.qos", 0, step, False)
        else:
            client.send("basic.consume", step, step.encode(), *[False] * 4, {})
    for step in steps:
        await client.expect("basic.qos-ok" if isinstance(step, int) else "basic.consume-ok")
    return client


@pytest.mark.parametrize(
    ("steps", "held"),
    [
        pytest.param((2, "a", "b"), (2, 2), id="nameko"),
        pytest.param((2, "a", 2, "b"), (2, 2), id="one-after-the-other"),
        pytest.param((1, "a", 3, "b"), (1, 3), id="rising"),
        pytest.param((3, "a", 1, "b"), (3, 1), id="falling"),
        pytest.param((2, "a", "b", 2), (2, 0), id="celery-starts"),
        pytest.param((2, "a", "b", 2, 4), (4, 0), id="celery-raises"),
        pytest.param((2, "a", "b", 2, 1), (1, 0), id="celery-lowers"),
    ],
)
async def test_kombus_consumers_share_only_a_prefetch_that_is_set_while_they_run(amqp, steps, held):
    client = await kombu_with(amqp, *steps)
    for queue, count in zip("ab", held, strict=True):
        client.write(publishing(queue) * 5)
        for _ in range(count):
            assert (await client.expect("basic.deliver"))[0] == queue.encode()
        assert await client.declare(queue) == 5 - count


async def test_celery_starts_with_one_prefetch_for_all_its_queues(amqp, monkeypatch):
    monkeypatch.setattr("logd.amqp.prefetch._START_S", 600)
    client = await kombu_with(amqp, 1, "a", "b")
    client.write(publishing("a"))
    await client.expect("basic.deliver")
    client.write(publishing("b"))
    assert await client.declare("b") == 1


async def test_the_port_announces_rabbitmqs_version_beside_its_own(amqp):
    client = await amqp.connect()
    client.write(frames.PROTOCOL_HEADER)
    told = (await client.expect("connection.start"))[2]
    assert (told["product"], told["product_version"]) == ("logd", __version__)
    assert told["version"] == "4.2.0"


async def test_logins_and_rights_hold_only_until_they_are_revoked(tmp_path):
    async with amqp_node(tmp_path, enforced=True) as amqp:
        for login in [(), ("PLAIN", b"\0ann\0wrong"), ("PLAIN", b"x"), ("AMQPLAIN", b"x")]:
            await (stranger := await amqp.connect()).start(*login)
            assert await code(stranger) == 403
        security, rights = amqp.node.services.security, [rule("ALL topic q")]
        await security.change_acls(LOCAL, rights, [])
        writer = await amqp.open("PLAIN", b"\0ann\0right")
        reader = await amqp.open(
            "AMQPLAIN", encode_table({"LOGIN": "ann", "PASSWORD": "right"})[4:]
        )
        await reader.declare("q")
        await reader.consume("q")
        writer.write(publishing("q"))
        await reader.expect("basic.deliver")
        await security.change_acls(LOCAL, [], rights)
        writer.write(publishing("q"))
        assert await code(reader, "channel") == await code(writer, "channel") == 403
        await writer.call("connection.update-secret", b"right", "")
        writer.send("connection.update-secret", b"wrong", "")
        assert await code(writer) == 403
        await security.remove_user(LOCAL, "ann")
        assert await code(reader) == 320


async def test_a_certificate_logs_in_over_tls(tmp_path):
    ca = Authority(tmp_path)
    context = CertificateStore(load_node_config(flags=ca.node().settings())[0].tls).current.context
    context.load_verify_locations(ca.ca)
    context.verify_mode = ssl.CERT_REQUIRED
    async with amqp_node(tmp_path / "d", enforced=True, tls=lambda: context) as amqp:
        await amqp.node.services.security.change_acls(LOCAL, [rule("ALL topic q", "bob")], [])
        client = await (await amqp.connect(ssl=ca.context(ca.user("bob")))).open("EXTERNAL", b"")
        await client.declare("q")
        client.write(publishing("q", LARGE))
        await client.call("basic.get", "q", True)
        client.send("basic.get", "other", True)
        assert "User:bob may not" in (await client.expect("channel.close"))[1]
