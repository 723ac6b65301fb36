"""The transport of clients and nodes, on links that are slow, long or forgetful."""

import asyncio
import socket
from contextlib import asynccontextmanager

import pytest
from logd_client._transport import connection
from logd_client._transport.channel import Http2Transport
from logd_client._transport.connection import KeepaliveTimeouts
from logd_proto.v1.log_pb2 import ProduceRequest
from logd_wire.errors import NetworkError
from logd_wire.http2 import frames

from logd.node.network.scheduler import Scheduler
from logd.rpc.binding import BoundMethod
from logd.rpc.http2.connection import Timeouts
from logd.rpc.http2.listener import Listener
from logd.rpc.http2.windows import GROWTH_BYTES_MAX
from tests.support.proxy import Proxy

QUICK = KeepaliveTimeouts(quiet_s=0.5, ping_s=0.7)
SMALL, LARGE = ProduceRequest(part=b"x"), ProduceRequest(part=bytes(200_000))


def channel_to(address, keepalive=QUICK):
    responses = {"/echo": ProduceRequest, "/drain": ProduceRequest}
    return Http2Transport(responses=responses, keepalive=keepalive).connect(address)


async def echo(call):
    return await call.receive()


async def drain(call):
    while await call.receive():
        pass


@asynccontextmanager
async def linked(keepalive=QUICK, ping_s=20.0, **link):
    scheduler = Scheduler()
    listener = Listener(
        {"/echo": BoundMethod(echo, False), "/drain": BoundMethod(drain, True)},
        streams_max=10,
        sockets_max=None,
        timeouts=Timeouts(ping_s=ping_s),
        new_share=lambda peer: scheduler.share(peer, "grpc"),
    )
    with Proxy(await listener.bind("127.0.0.1:0"), **link) as proxy:
        listener.accept(None)
        channel = channel_to(proxy.address, keepalive)
        try:
            yield channel, proxy, listener
        finally:
            await channel.close()
            listener.drain()
            await listener.close(0)


@pytest.mark.parametrize("way", ["up", "down"])
async def test_a_call_that_moves_outlasts_its_timeout_and_the_pings_of_both_ends(way, monkeypatch):
    monkeypatch.setattr(connection, "_RECEIPT_S", 0.1)
    async with linked(ping_s=0.3, **{way: 100_000}) as (channel, proxy, _):
        for request in (LARGE, SMALL):
            assert await channel.unary("/echo", request, timeout_ms=1_200) == request
        assert proxy.connections == 1


async def test_an_upload_that_stops_moving_ends():
    def freeze(_way, total):
        if total > 50_000:
            proxy.held.set()

    async with linked(break_when=freeze, up=200_000) as (channel, proxy, _):
        with pytest.raises(NetworkError, match="ping timeout"):
            await channel.unary("/echo", LARGE, timeout_ms=10_000)


async def test_an_idle_connection_is_probed_and_replaced_only_if_it_is_gone():
    async with linked(KeepaliveTimeouts(quiet_s=0.001, probe_s=1)) as (channel, proxy, _):
        for is_dropped, connections in ((False, 1), (False, 1), (True, 2)):
            if is_dropped:
                proxy.forget()
            assert await channel.unary("/echo", SMALL, timeout_ms=10_000) == SMALL
            assert proxy.connections == connections
            while channel._dialer.ready():
                await asyncio.sleep(0)


async def test_the_window_of_a_distant_writer_grows_until_its_call_ends():
    async with linked(KeepaliveTimeouts(), round_trip_s=0.1) as (channel, _, listener):
        stream = channel.stream("/drain")
        for _ in range(25):
            await stream.write(LARGE)
        assert GROWTH_BYTES_MAX - listener._windows.free_bytes > 500_000
    assert listener._windows.free_bytes == GROWTH_BYTES_MAX


async def test_an_upload_to_a_server_without_receipts_lasts_while_its_host_takes_bytes():
    loop = asyncio.get_running_loop()
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 2_000)
        server.setblocking(False)
        channel = channel_to(f"127.0.0.1:{server.getsockname()[1]}")
        call = asyncio.create_task(channel.unary("/echo", LARGE, timeout_ms=20_000))
        with (await loop.sock_accept(server))[0] as peer:
            peer.send(frames.frame(frames.SETTINGS, 0, 0))
            for _ in range(40):
                await loop.sock_recv(peer, 1_200)
                await asyncio.wait([call], timeout=0.05)
                assert not call.done()
            with pytest.raises(NetworkError):
                await call
        await channel.close()
