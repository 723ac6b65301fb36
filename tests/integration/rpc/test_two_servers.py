"""One port with two servers: the node's own for logd's client, and grpcio for every other."""

import asyncio
import contextlib
import socket
from dataclasses import asdict
from functools import partial

import grpc
import pytest
from logd_client._transport.channel import Http2Transport
from logd_client._transport.http2 import Http2
from logd_client._transport.security import PLAINTEXT, Certificates, Security
from logd_proto.v1 import log_pb2
from logd_wire.errors import ErrorCode, LogdError, NetworkError, ShuttingDownError
from logd_wire.limits import MIB

from logd.model.security_settings import TlsSection
from logd.node.listeners.call_limits import CallLimits
from logd.platform.inner_sockets import FolderSockets, inner_sockets
from logd.rpc import server as server_module
from logd.rpc.api import Methods, StreamMethod, UnaryMethod
from logd.rpc.credentials import server_credentials
from logd.rpc.http2.connection import Timeouts
from logd.rpc.identity import Identity
from logd.rpc.server import RpcServer
from logd.tls.store import CertificateStore
from tests.support.certificates import Authority
from tests.support.rpc_server import CHANNEL_OPTIONS, ClientStream, call, connect, eventually
from tests.unit.client.test_http2 import GOAWAY, PING, PREFACE, frame, settings

Part = log_pb2.ProduceRequest
WHO, ECHO, FLOOD = "/t/Who", "/t/Echo", "/t/Flood"
RESPONSES = dict.fromkeys((WHO, ECHO, FLOOD, "/t/None"), Part)


class Served(Identity):
    """A server with three methods, which notes each call."""

    def __init__(self, limits):
        self.calls, self.flooded = [], 0
        streams = {ECHO: self._echo, FLOOD: self._flood}
        methods = Methods(
            {WHO: UnaryMethod(Part, self._who)},
            {name: StreamMethod(Part, Part, handler) for name, handler in streams.items()},
        )
        self.server = RpcServer(methods, services=(), limits=limits, identity=self)

    async def log_in(self, call):
        self.calls.append((type(call).__name__, call.certificate()))
        return await super().log_in(call)

    async def _who(self, _request, caller):
        return Part(part=caller.peer.encode())

    async def _echo(self, stream):
        while (request := await stream.read()) is not None:
            await stream.write(request)

    async def _flood(self, stream):
        while True:
            await stream.write(Part(part=bytes(MIB)))
            self.flooded += 1


@contextlib.asynccontextmanager
async def served(limits=None, tls=None, security=PLAINTEXT, host="127.0.0.1"):
    """Yields the server, with a channel of each kind of client."""
    made = Served(limits)
    made.port = await made.server.start(f"{host}:0", tls)
    made.address = f"127.0.0.1:{made.port}"
    made.own = Http2Transport(responses=RESPONSES, security=security).connect(made.address)
    made.other = connect(made.port)
    try:
        yield made
    finally:
        await made.own.close()
        await made.other.close()
        await made.server.stop(0)


async def who(channel):
    return (await channel.unary(WHO, Part(), timeout_ms=20_000)).part.decode()


@contextlib.asynccontextmanager
async def raw(port, opening):
    reader, writer = await asyncio.open_connection("127.0.0.1", port)
    writer.write(opening)
    try:
        yield reader
    finally:
        writer.transport.abort()


async def everything(reader):
    """What arrives until the node closes the connection."""
    async with asyncio.timeout(20):
        try:
            return await reader.read()
        except ConnectionResetError:
            return b""


@pytest.mark.parametrize("host", ["127.0.0.1", "localhost", "0.0.0.0"])
async def test_each_client_has_its_server_and_its_own_address(host):
    async with served(host=host) as it:
        peers = {await who(it.own), (await call(it.other, WHO, b"", Part)).part.decode()}
        assert [kind for kind, _ in it.calls] == ["Http2Call", "GrpcCall"]
        assert [peer.rpartition(":")[0] for peer in peers] == ["ipv4:127.0.0.1"] * 2


@pytest.mark.parametrize("is_intermediate", [False, True])
async def test_both_servers_see_the_same_certificate(tmp_path, is_intermediate):
    authority = Authority(tmp_path, is_intermediate=is_intermediate)
    node, ann = authority.node(), authority.node("ann", ("ann.example", "10.0.0.1"))
    section = TlsSection(
        **asdict(node),
        listeners=("grpc",),
        client_certificates=("grpc",),
        principal="cn",
        peer_ca="",
        peer_names=(),
        peer_fallback=False,
    )
    tls = partial(server_credentials, CertificateStore(section), "grpc")

    def security(pair):
        paths = (authority.ca, pair.cert, pair.key)
        mine = Certificates(*((tmp_path / path).read_bytes() for path in paths))
        return Security(lambda: mine)

    async with served(tls=tls(), security=security(ann)) as it:
        await who(it.own)
        async with grpc.aio.secure_channel(it.address, authority.credentials(ann)) as other:
            await call(other, WHO, b"", Part)
        (first, own), (second, seen) = it.calls
        assert (first, second) == ("Http2Call", "GrpcCall")
        assert own == seen and own.hosts == ("ann.example", "10.0.0.1")
    async with served(tls=tls(), security=security(authority.foreign().user("ann"))) as it:
        with pytest.raises(NetworkError):
            await who(it.own)
        assert not it.calls


async def test_large_and_small_messages_pass_both_servers():
    parts = [bytes([n]) * size for n, size in enumerate((0, 9, 5 * MIB, 300, MIB))]
    async with served() as it:
        own, other = it.own.stream(ECHO), ClientStream(it.other, ECHO, Part)
        for write, read in ((own.write, own.read), (other.send, other.receive)):
            for part in parts:
                await write(Part(part=part))
                assert (await read()).part == part


@pytest.mark.parametrize("sockets", [inner_sockets, FolderSockets], ids=["native", "folder"])
async def test_the_socket_of_grpcio_serves_nobody_but_the_listener(sockets, monkeypatch):
    monkeypatch.setattr("logd.rpc.http2.listener.inner_sockets", sockets)
    async with served() as it:
        inner = it.server._listener.inner_address
        async with grpc.aio.insecure_channel(inner, CHANNEL_OPTIONS) as channel:
            for method in (WHO, "/grpc.health.v1.Health/Check"):
                with pytest.raises(LogdError, match="internal"):
                    await call(channel, method, b"", Part)
        assert not it.calls


async def test_an_unknown_method_is_a_typed_error():
    async with served() as it:
        with pytest.raises(LogdError, match="no such method") as caught:
            await it.own.unary("/t/None", Part(), timeout_ms=20_000)
        assert caught.value.code is ErrorCode.UNSUPPORTED_VERSION


@pytest.mark.parametrize("ends", ["call", "connection"])
async def test_a_writer_waits_for_its_reader_and_ends_with_it(ends):
    async with served() as it:
        stream = it.own.stream(FLOOD)
        await stream.write(Part())
        await eventually(lambda: it.flooded >= 7)
        for _ in range(20):
            await who(it.own)
        assert it.flooded == 7
        stream.cancel() if ends == "call" else await it.own.close()
        await eventually(lambda: it.server.calls.under_way == 0)


async def test_a_stop_ends_streams_in_words_and_closes_every_socket():
    async with served() as it, raw(it.port, b"PRI") as undecided:
        own, other = it.own.stream(ECHO), ClientStream(it.other, ECHO, Part)
        await own.write(Part())
        await other.send(b"")
        assert await own.read() == await other.receive() == Part()
        await it.server.stop(20)
        for read in (own.read, other.receive):
            with pytest.raises(ShuttingDownError):
                await read()
        assert await everything(undecided) == b""
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection(("127.0.0.1", it.port))


async def test_a_connection_to_grpcio_counts_as_three_sockets():
    greeting = b"".join(Http2().outgoing())
    async with served(CallLimits(sockets_max=5)) as it:
        await call(it.other, WHO, b"", Part)
        await who(it.own)
        async with raw(it.port, PREFACE + settings()) as reader:
            assert await everything(reader) == b""
        async with raw(it.port, greeting) as last:
            assert await last.read(1)
            async with raw(it.port, greeting) as reader:
                assert await everything(reader) == b""


@pytest.mark.parametrize("length", [0, 30, 40])
async def test_a_client_that_does_not_finish_its_greeting_is_closed(monkeypatch, length):
    monkeypatch.setattr(server_module, "_TIMEOUTS", Timeouts(handshake_s=0.05))
    async with served() as it, raw(it.port, b"".join(Http2().outgoing())[:length]) as reader:
        assert frame(PING, 0, 0, bytes(8)) not in await everything(reader)


@pytest.mark.parametrize(
    ("periods", "last"),
    [((1, 99), frame(PING, 0, 0, bytes(8))), ((99, 1), frame(GOAWAY, 0, 0, bytes(8)))],
    ids=["silent", "idle"],
)
async def test_a_silent_or_idle_client_is_closed(monkeypatch, periods, last):
    monkeypatch.setattr(server_module, "_TIMEOUTS", Timeouts(0.5, 0.02, *periods))
    async with served() as it:
        # The greeting is there before the node looks, however busy the machine is.
        with socket.create_connection(("127.0.0.1", it.port)) as client:
            client.sendall(b"".join(Http2().outgoing()))
            reader, writer = await asyncio.open_connection(sock=client)
            assert (await everything(reader)).endswith(last)
            writer.close()
