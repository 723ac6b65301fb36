"""The client's channel on real sockets: reconnecting, host names, deadlines and pings."""

import asyncio
import socket
import struct
import subprocess
import sys
from contextlib import asynccontextmanager, suppress

import pytest
from logd_client._transport import methods, sockets
from logd_client._transport.call import Call
from logd_client._transport.channel import Http2Transport
from logd_client._transport.connection import Connection, KeepaliveTimeouts
from logd_proto.v1 import log_pb2
from logd_wire.errors import NetworkError, TimeoutError
from logd_wire.limits import MESSAGE_BYTES_MAX

from tests.support.loops import settle
from tests.support.needs import need_linux
from tests.unit.client import test_http2 as wire
from tests.unit.client.idle_loop import on_idle_loop
from tests.unit.client.test_grpc_transport import server
from tests.unit.client.test_http2 import GOAWAY, HEADERS, PING, RST, frame


def ask(channel, timeout_ms=10_000, method=methods.HELLO):
    return channel.unary(method, log_pb2.HelloRequest(), timeout_ms=timeout_ms)


def answer(stream, message=b""):
    body = frame(wire.DATA, 0, stream, wire.framed(message))
    return wire.headers(stream, wire.GRPC) + body + wire.headers(stream, {"grpc-status": 0}, last=1)


@asynccontextmanager
async def peer(reply, **options):
    """A channel to a server that sends `reply(number of the connection, type, stream)`."""
    served = []

    async def serve(reader, writer):
        served.append(asyncio.current_task())
        number = len(served)
        writer.write(wire.settings())
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            await reader.readexactly(24)
            while True:
                word, _, stream = struct.unpack(">IBI", await reader.readexactly(9))
                await reader.readexactly(word >> 8)
                writer.write(reply(number, word & 0xFF, stream) or b"")
        writer.close()

    async with await asyncio.start_server(serve, "127.0.0.1", 0) as listener:
        port = listener.sockets[0].getsockname()[1]
        channel = Http2Transport(**options).connect(f"127.0.0.1:{port}")
        yield channel
        await channel.close()
        await asyncio.gather(*served)


@pytest.mark.parametrize(
    "refusal", [frame(GOAWAY, 0, 0, bytes(8)), frame(RST, 0, 1, (7).to_bytes(4))]
)
async def test_a_call_that_the_peer_has_not_seen_is_made_again(refusal):
    def reply(connection, kind, stream):
        return kind == HEADERS and (refusal if connection == stream == 1 else answer(stream))

    async with peer(reply) as channel:
        assert await ask(channel) == log_pb2.HelloResponse()


@pytest.mark.parametrize(
    ("first", "words"),
    [
        (frame(RST, 0, 1, (2).to_bytes(4)), "RST_STREAM with error code 2"),
        (frame(wire.PUSH, 4, 1, bytes(4)), "pushes"),
        (answer(1, b"\xff"), "cannot be read"),
        (wire.OK, "0 messages"),
        (wire.headers(1, {"grpc-status": 2, "grpc-message": "%1B[2J"}, last=True), r"\\x1b\[2J"),
    ],
)
async def test_any_other_failure_is_reported_and_the_next_call_works(first, words):
    def reply(connection, kind, stream):
        return kind == HEADERS and (first if connection == stream == 1 else answer(stream))

    async with peer(reply) as channel:
        with pytest.raises(NetworkError, match=words):
            await ask(channel, method=methods.GET_METADATA)
        assert await ask(channel) == log_pb2.HelloResponse()


@on_idle_loop
async def test_a_late_call_gives_its_stream_back():
    def reply(_, kind, stream):
        seen.append((kind, stream))
        return kind == HEADERS and stream != 3 and answer(stream)

    seen = []
    async with peer(reply) as channel:
        await ask(channel)
        with pytest.raises(TimeoutError, match="no answer"):
            await ask(channel, 10, methods.GET_METADATA)
    assert (RST, 3) in seen


async def test_unacknowledged_bytes_are_given_up_as_soon_as_a_ping():
    need_linux("TCP_USER_TIMEOUT")
    async with peer(lambda *_: None, keepalive=KeepaliveTimeouts(ping_s=7)) as channel:
        connected = (await channel._dialer.connection())._socket
        assert connected.getsockopt(socket.IPPROTO_TCP, socket.TCP_USER_TIMEOUT) == 7_000


@on_idle_loop
async def test_pings_keep_a_quiet_stream_until_one_is_not_answered():
    def reply(_, kind, stream):
        if kind == PING:
            pings.append(stream)
            return len(pings) < 3 and frame(PING, 1, 0, bytes(8))
        return None

    pings = []
    async with peer(reply, keepalive=KeepaliveTimeouts(quiet_s=0.01, ping_s=0.2)) as channel:
        with pytest.raises(NetworkError, match="ping timeout"):
            await channel.stream(methods.FETCH).read()
    assert len(pings) == 3


async def test_each_attempt_looks_the_name_up_and_tries_all_addresses():
    async def resolve(_):
        if not (ports := answers.pop(0)):
            raise socket.gaierror(socket.EAI_NONAME, "not known")
        return [sockets.Endpoint(socket.AF_INET, ("127.0.0.1", port)) for port in ports]

    with socket.socket() as deaf, socket.create_server(("127.0.0.1", 0)) as silent:
        deaf.bind(("127.0.0.1", 0))
        async with server() as address:
            refusing, mute = deaf.getsockname()[1], silent.getsockname()[1]
            answers = [[], [refusing, mute, sockets.host_and_port(address)[1]]]
            transport = Http2Transport(resolve=resolve, keepalive=KeepaliveTimeouts(connect_s=600))
            channel = transport.connect("node:1")
            with pytest.raises(NetworkError, match="DNS resolution failed"):
                await ask(channel, method=methods.GET_METADATA)
            stream = channel.stream(methods.PRODUCE)
            await stream.write(log_pb2.ProduceRequest())
            await channel.close()
            with pytest.raises(NetworkError, match="closed"):
                await stream.read()
    assert answers == []


@on_idle_loop
async def test_after_a_slow_failure_calls_do_not_wait_for_the_next_attempt():
    async def resolve(address):
        if asked:
            await asyncio.Event().wait()
        asked.append(address)
        return await sockets.resolve(address)

    asked = []
    with socket.create_server(("127.0.0.1", 0)) as silent:
        transport = Http2Transport(resolve=resolve, keepalive=KeepaliveTimeouts(connect_s=0.1))
        channel = transport.connect(f"127.0.0.1:{silent.getsockname()[1]}")
        for _ in range(2):
            with pytest.raises(NetworkError, match="timed out"):
                await ask(channel, method=methods.GET_METADATA)
        await channel.close()


async def test_a_message_beyond_the_limit_is_not_sent():
    request = log_pb2.ProduceRequest()
    request.batches.add(records=bytes(MESSAGE_BYTES_MAX))
    async with peer(lambda *_: None) as channel:
        for sending in (
            channel.stream(methods.PRODUCE).write(request),
            channel.unary(methods.GET_METADATA, request, timeout_ms=10_000),
        ):
            with pytest.raises(NetworkError, match="larger than max") as caught:
                await sending
            assert not caught.value.retriable


@pytest.mark.parametrize(
    ("address", "first"),
    [
        ("dns:///127.0.0.1:7", ("127.0.0.1", 7)),
        ("ipv4:127.0.0.1:7", ("127.0.0.1", 7)),
        ("[::1]:7", ("::1", 7)),
        ("localhost:7", ("127.0.0.1", 7)),
        ("unix:///run/a%20b", "/run/a b"),
        ("unix:/run/a", "/run/a"),
    ],
)
async def test_forms_of_an_address(address, first):
    assert (await sockets.resolve(address))[0].where == first


def test_the_client_imports_no_grpc():
    program = "import sys; sys.modules['grpc'] = None; import logd_client.aio, logd_client.app"
    assert subprocess.run([sys.executable, "-c", program], check=False).returncode == 0


@pytest.mark.parametrize("is_lent", [False, True])
async def test_a_ping_leaves_after_the_timers_of_its_slot_unless_the_wire_is_lent(is_lent):
    def has_pinged():
        return frame(PING, 0, 0, bytes(8)) in far.recv(4096, socket.MSG_PEEK)

    near, far = socket.socketpair()
    own, call = sockets.Socket(near.family, near.detach()), Call(b"", is_unary=False)
    connection = Connection(own, None, KeepaliveTimeouts(quiet_s=0), lambda _: None)
    with far:
        connection.start(call)
        connection._watch.cancel()
        connection._ping_if_quiet()
        assert not has_pinged()
        if is_lent:
            lent = connection.lend(call, lambda: lent.give_back(is_intact=True))
        await settle()
        assert has_pinged() != is_lent
        connection.close("the test is over")
        assert has_pinged()


def test_pings_share_slots_and_are_neither_late_nor_too_frequent():
    usual, heard = KeepaliveTimeouts(), [1e9 + n / 256 for n in range(256)]
    assert len({at + usual.until_ping_s(0, at) for at in heard}) == 8
    for at in heard:
        assert 1.3 < usual.until_ping_s(0, at) <= usual.quiet_s
        assert usual.until_ping_s(1, at + 1) == usual.until_ping_s(0, at) - 1
        assert KeepaliveTimeouts(quiet_s=1.05).until_ping_s(0, at) == 1.05
