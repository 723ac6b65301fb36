"""Messages that meet a full socket at either end, and handshakes that do not finish."""

import asyncio
import socket
import ssl
from pathlib import Path
from types import SimpleNamespace

import pytest
from logd_client._transport.call import Call
from logd_client._transport.connection import Connection, KeepaliveTimeouts
from logd_client._transport.security import Certificates
from logd_client._transport.sockets import Socket
from logd_client._transport.tls import Tls
from logd_wire.http2 import multiplexer
from logd_wire.http2.frames import header_block

from logd.node.network.scheduler import Scheduler
from logd.rpc.http2.connection import ServerConnection, Timeouts
from logd.rpc.http2.windows import WindowBudget
from tests.support.certificates import Authority

#: More than a socket takes here, and less than the default high-water mark of a transport.
MESSAGES = [bytes([number]) * 1_000 for number in range(50)]


async def echo_at_the_end(call):
    for message in [await call.receive() for _ in MESSAGES]:
        await call.send(message)


async def offer_at_the_end(call):
    declined = 0
    for message in [await call.receive() for _ in MESSAGES]:
        if not call.offer(message):
            declined += 1
            await call.send(message)
    return None if 0 < declined < len(MESSAGES) else b"a full socket, and only that, declines"


@pytest.fixture
def tls(tmp_path):
    """The node's context, and the client's end."""
    authority = Authority(tmp_path)
    node, context = authority.node(), ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(node.cert, node.key)
    context.set_alpn_protocols(["h2"])
    return context, Tls(Certificates(Path(authority.ca).read_bytes(), None, None), "127.0.0.1")


def serve(handler, context, ended=lambda _: None):
    near, far = socket.socketpair()
    for end in (near, far):
        end.setblocking(False)
        end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4_096)
    server = ServerConnection(
        far,
        Scheduler().share("peer", "grpc"),
        context,
        methods={"/echo": SimpleNamespace(serve=handler)},
        streams_max=1,
        timeouts=Timeouts(handshake_s=60),
        windows=WindowBudget(),
        ended=ended,
    )
    return near, server


async def exchange(handler, messages, context=None, cipher=None):
    near, server = serve(handler, context)
    client = Connection(
        Socket(near.family, near.detach()), cipher, KeepaliveTimeouts(60), lambda _: None
    )
    call, echoed = Call(header_block([(":path", "/echo")]), is_unary=False), []
    try:
        async with asyncio.timeout(30):
            await client.greeted()
            client.start(call)
            for message in messages:
                client.write(call, message)
            while call.status is None:
                await client.change(call)
                while call.messages:
                    echoed.append(client.read(call))
    finally:
        client.close("done")
        server.close()
    return echoed


@pytest.mark.parametrize("echo", [echo_at_the_end, offer_at_the_end])
async def test_every_message_arrives_in_order(echo, tls):
    assert await exchange(echo, MESSAGES) == MESSAGES
    assert await exchange(echo, MESSAGES, *tls) == MESSAGES


async def test_an_answer_of_many_portions_needs_no_further_input(monkeypatch):
    async def answer(_call):
        return bytes(1_000)

    monkeypatch.setattr(multiplexer, "BURST_BYTES", 100)
    assert await exchange(answer, []) == [bytes(1_000)]


@pytest.mark.parametrize("cause", ["stop", "hang-up", "garbage"])
async def test_an_unfinished_handshake_ends_before_its_timeout(tls, cause):
    (context, cipher), ended = tls, asyncio.Event()
    near, server = serve(None, context, lambda _: ended.set())
    with near:
        server.take(b"".join(cipher.encrypt([])))
        if cause == "stop":
            server.drain()
        elif cause == "hang-up":
            near.shutdown(socket.SHUT_WR)
        else:
            near.send(bytes(100))
        assert await asyncio.wait_for(ended.wait(), 30)
