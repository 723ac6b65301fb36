"""Small messages that meet a full socket, at the client's end and at the node's."""

import asyncio
import socket
from types import SimpleNamespace

import pytest
from logd_client._transport.call import Call
from logd_client._transport.connection import Connection, KeepaliveTimeouts
from logd_client._transport.sockets import Socket
from logd_wire.http2.frames import header_block

from logd.node.scheduler import Scheduler
from logd.rpc.http2.connection import ServerConnection, Timeouts
from logd.rpc.http2.windows import WindowBudget

MESSAGES = [bytes([number]) * 1_000 for number in range(100)]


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


@pytest.mark.parametrize("echo", [echo_at_the_end, offer_at_the_end])
async def test_every_message_arrives_in_order(echo):
    near, far = socket.socketpair()
    for end in (near, far):
        end.setblocking(False)
        end.setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 4_096)
    server = ServerConnection(
        far,
        Scheduler().share("peer", "grpc"),
        None,
        methods={"/echo": SimpleNamespace(serve=echo)},
        streams_max=1,
        timeouts=Timeouts(handshake_s=60),
        windows=WindowBudget(),
        ended=lambda _: None,
    )
    client = Connection(
        Socket(near.family, near.detach()), None, KeepaliveTimeouts(60), lambda _: None
    )
    call, echoed = Call(header_block([(":path", "/echo")]), is_unary=False), []
    try:
        async with asyncio.timeout(30):
            await client.greeted()
            client.start(call)
            for message in MESSAGES:
                client.write(call, message)
            while call.status is None:
                await client.change(call)
                while call.messages:
                    echoed.append(client.read(call))
    finally:
        client.close("done")
        server.close()
    assert echoed == MESSAGES
