"""Streams over gRPC to a node that is frozen: the connection stands, and nothing comes."""

from __future__ import annotations

import asyncio
import time

import pytest
from logd_client._engine.cluster import HELLO_TIMEOUT_MS, METADATA_TIMEOUT_MS
from logd_client._transport import methods
from logd_client._transport.channel import Http2Transport
from logd_client._transport.connection import KeepaliveTimeouts
from logd_proto.v1 import log_pb2
from logd_wire.errors import LogdError, NetworkError, TimeoutError

from tests.support.proxy import Proxy
from tests.support.rpc_server import ClientStream, Serving

#: The usual times would be waited for.
QUICK = Http2Transport(keepalive=KeepaliveTimeouts(quiet_s=0.2, ping_s=0.3))
#: Gives no node up while a test runs.
PATIENT = Http2Transport(keepalive=KeepaliveTimeouts(quiet_s=600, ping_s=600, connect_s=600))


def test_a_frozen_node_is_given_up_within_five_seconds() -> None:
    assert KeepaliveTimeouts().quiet_s + KeepaliveTimeouts().ping_s <= 4
    assert max(HELLO_TIMEOUT_MS, METADATA_TIMEOUT_MS) <= 2_000


async def test_a_stream_to_a_frozen_node_ends(edge: Serving, stopwatch) -> None:
    with Proxy(edge.port, lambda *_: False) as proxy:
        patient, channel = PATIENT.connect(proxy.address), QUICK.connect(proxy.address)
        waiting = asyncio.ensure_future((await _open_stream(patient)).read())
        stream = await _open_stream(channel)
        proxy.held.set()
        with stopwatch.under(3), pytest.raises(NetworkError, match="ping timeout"):
            await asyncio.wait_for(stream.read(), 30)
        assert not waiting.done(), "with equal timeouts, the older stream would end first"
        waiting.cancel()
        await patient.close()
        # It is found again once it goes on, by a new connection.
        proxy.held.clear()
        (await _open_stream(channel)).cancel()
        await channel.close()


async def test_a_stream_on_which_nothing_happens_stays(edge: Serving) -> None:
    """As long as the node answers pings, however often it is pinged in the usual way."""
    own = Http2Transport(keepalive=KeepaliveTimeouts(quiet_s=1.05)).connect(
        f"127.0.0.1:{edge.port}"
    )
    pings = [("grpc.keepalive_time_ms", 1_050), ("grpc.http2.max_pings_without_data", 0)]
    other = edge.connect([*pings, ("grpc.http2.ping_timeout_ms", 2_500)])
    streams = own.stream(methods.FETCH), ClientStream(other, methods.FETCH, log_pb2.FetchResponse)
    await streams[0].write(log_pb2.FetchRequest(credit_bytes=1))
    await streams[1].send(log_pb2.FetchRequest(credit_bytes=1))
    readings = [asyncio.ensure_future(each) for each in (streams[0].read(), streams[1].receive())]
    # More pings than a node forgives.
    done, _ = await asyncio.wait(readings, timeout=5.5)
    assert not done, [reading.exception() for reading in done]
    for reading, stream, channel in zip(readings, streams, (own, other), strict=True):
        reading.cancel()
        stream.cancel()
        await channel.close()


async def _open_stream(channel):
    """A stream to a node that has just answered. A busy machine may miss a ping of `QUICK`."""
    hello = log_pb2.HelloRequest(protocol_version=1)
    deadline = time.monotonic() + 10
    while True:
        try:
            stream = channel.stream(methods.FETCH)
            await stream.write(log_pb2.FetchRequest(credit_bytes=1))
            await channel.unary(methods.HELLO, hello, timeout_ms=2_000)
            return stream
        except LogdError:
            assert time.monotonic() < deadline


async def test_a_call_to_a_frozen_node_ends_with_its_time(edge: Serving, stopwatch) -> None:
    with Proxy(edge.port, lambda *_: False) as proxy:
        channel = PATIENT.connect(proxy.address)
        proxy.held.set()
        call = channel.unary(methods.GET_METADATA, log_pb2.GetMetadataRequest(), timeout_ms=300)
        with stopwatch.under(2), pytest.raises(TimeoutError):
            await asyncio.wait_for(call, 30)
        await channel.close()
