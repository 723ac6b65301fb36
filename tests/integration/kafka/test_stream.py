"""Back-pressure of a connection's output."""

from __future__ import annotations

import asyncio
import socket

from logd.kafka.stream import Stream
from logd.node.network.scheduler import Scheduler
from logd.node.network.socket_transport import SocketTransport


async def test_output_that_nobody_reads_holds_up_drain():
    stream = Stream(memoryview(bytearray(8)), lambda: None)
    ours, theirs = socket.socketpair()
    with theirs:
        ours.setblocking(False)
        SocketTransport(ours, stream, Scheduler().share("peer", "kafka"))
        stream.write([b"head", bytes(8 << 20)])
        draining = asyncio.create_task(stream.drain())
        await asyncio.wait([draining], timeout=0)
        assert not draining.done()
    await draining
