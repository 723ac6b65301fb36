"""The scheduler and its transport on real sockets, with both event loops and both pollers."""

from __future__ import annotations

import asyncio
import os
import random
import socket
from contextlib import ExitStack

import pytest
import uvloop

from logd.fairness import READ_REQUESTS, SLICE_NS
from logd.node.network.metered_scheduler import MeteredScheduler
from logd.node.network.socket_transport import SocketTransport
from logd.platform.polling import LoopPoller, new_poller
from logd.rpc.api import URGENT_METHODS
from logd.runtime.pacing import unpaced
from tests.support.loops import settle, until
from tests.support.needs import need_linux
from tests.support.rpc_broker import FakeBroker
from tests.support.rpc_server import method_table

REQUEST = bytes(100)


class Edge(asyncio.Protocol):
    """The node's end of a connection, which counts each 100 bytes as a request."""

    def __init__(self, rig, client_id):
        self.reads, self.events, self.received = rig.reads, [], bytearray()
        self.client, ours = socket.socketpair()
        for end in (self.client, ours):
            end.setblocking(False)
            # Linux doubles this to its default. That of macOS is 8 KiB.
            for option in (socket.SO_SNDBUF, socket.SO_RCVBUF):
                end.setsockopt(socket.SOL_SOCKET, option, 106_496)
        self.share = rig.scheduler.share(f"ipv4:127.0.0.1:{ours.fileno()}", "kafka")
        self.share.identify("ann", client_id)
        self.transport = SocketTransport(ours, self, self.share)
        rig.callback(self.client.close)
        rig.callback(self.transport.abort)

    def data_received(self, data):
        self.received += data
        self.share.requests = len(self.received) // len(REQUEST)
        self.reads.append((self.share.client_id, len(data)))

    def eof_received(self):
        self.events.append("eof")

    def pause_writing(self):
        self.events.append("pause")

    def resume_writing(self):
        self.events.append("resume")

    def connection_lost(self, exc):
        self.events.append("lost")


class Rig(ExitStack):
    def __init__(self):
        super().__init__()
        self.scheduler, self.reads = MeteredScheduler(), []

    def connect(self, client_id="app"):
        return Edge(self, client_id)


def on_both_loops(scenario):
    async def main():
        with Rig() as rig:
            async with asyncio.timeout(30):
                await scenario(rig)

    @pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])
    @pytest.mark.parametrize("poller", [new_poller, LoopPoller], ids=["native", "portable"])
    def test(run, poller, monkeypatch):
        monkeypatch.setattr("logd.node.network.scheduler.new_poller", poller)
        run(main())

    return test


async def reads_before(rig, crowd, edge, request):
    """How many reads of the crowd's backlog come before a request that is sent amid them."""
    backlog = random.Random(0).randbytes(100_000)
    for each in crowd:
        each.client.sendall(backlog)
    while len(rig.reads) < 100:
        await asyncio.sleep(0)
    rig.reads.clear()
    edge.client.send(request)
    await until(lambda: all(each.received == backlog for each in crowd))
    return rig.reads.index((edge.share.client_id, len(request)))


@on_both_loops
async def test_a_quiet_client_passes_the_backlog_of_many_connections(rig):
    crowd, quiet = [rig.connect("crowd") for _ in range(50)], rig.connect("quiet")
    assert await reads_before(rig, crowd, quiet, REQUEST) <= 5
    assert all(each.share.times_slowed for each in crowd) and not quiet.share.times_slowed


@on_both_loops
async def test_bytes_count_for_the_name_that_a_connection_had_then(rig):
    edge, other = rig.connect("first"), rig.connect("other")
    other.transport.write(b"bye")
    other.transport.abort()
    edge.client.send(REQUEST)
    await until(lambda: edge.received)
    edge.share.identify("bob", "second")
    # This edge ends its connection in the middle of a read.
    edge.data_received = lambda _: edge.transport.abort()
    edge.client.send(REQUEST * 2)
    await until(lambda: "lost" in edge.events)
    totals = rig.scheduler.totals.largest_first()
    assert totals == [("bob", "second", 200, 0), ("ann", "first", 100, 0), ("ann", "other", 0, 3)]


@on_both_loops
async def test_a_member_passes_the_backlog_of_producers_with_its_client_id(rig):
    crowd, member = [rig.connect() for _ in range(50)], rig.connect()
    await member.share.run(asyncio.sleep, 0, urgent=True)
    # Every call of gRPC names its client anew.
    member.share.identify("ann", "app")
    fetch_commit_heartbeat = 3 * REQUEST
    while member.share.lightness > 0:
        before = member.share.requests
        member.client.send(fetch_commit_heartbeat)
        await until(lambda before=before: member.share.requests > before)
    assert await reads_before(rig, crowd, member, fetch_commit_heartbeat) <= 5


@on_both_loops
async def test_a_backlog_of_small_requests_is_read_in_pieces(rig):
    edge = rig.connect()
    edge.client.sendall(REQUEST * 1_000)
    await until(lambda: edge.share.requests == 1_000)
    assert max(size for _, size in rig.reads[1:]) < (READ_REQUESTS + 2) * len(REQUEST)


@on_both_loops
async def test_an_end_that_comes_with_the_last_bytes_is_seen(rig):
    edge = rig.connect()
    edge.client.send(REQUEST)
    edge.client.shutdown(socket.SHUT_WR)
    await until(lambda: "lost" in edge.events, 5)
    assert (edge.received, edge.events, unpaced(rig.scheduler.usage())) == (
        REQUEST,
        ["eof", "lost"],
        [],
    )


@on_both_loops
async def test_bytes_that_arrive_during_a_pause_are_read_after_it(rig):
    edge = rig.connect()
    edge.transport.pause_reading()
    edge.client.send(REQUEST)
    await settle()
    assert not edge.received
    edge.transport.resume_reading()
    await until(lambda: edge.received == REQUEST, 5)


@on_both_loops
async def test_unread_bytes_of_a_paused_connection_cause_no_more_slices(rig):
    edge, slices = rig.connect(), []
    edge.transport.pause_reading()
    edge.client.send(REQUEST)
    await until(lambda: edge.share.has_input, 5)
    await settle()
    rig.scheduler._slice = lambda: slices.append(None)
    await settle()
    assert not slices


@on_both_loops
async def test_a_reset_ends_a_connection_and_its_descriptor_serves_the_next(rig):
    other = rig.connect()
    for unread in (1, 1_000_000, 1):
        edge = rig.connect()
        edge.client.send(REQUEST)
        await until(lambda edge=edge: edge.received == REQUEST, 5)
        edge.transport.write(bytes(unread))
        edge.client.close()
        await until(lambda edge=edge: "lost" in edge.events, 5)
    assert list(rig.scheduler.connections.values()) == [other.share]


@on_both_loops
async def test_a_close_sends_all_output_in_order(rig):
    edge, rng = rig.connect(), random.Random(0)
    pieces = [rng.randbytes(rng.choice([0, 3, 2_000])) for _ in range(3_000)]
    edge.transport.writelines(pieces[:2_000])
    for piece in pieces[2_000:]:
        edge.transport.write(piece)
    edge.transport.close()
    edge.transport.write(b"too late")
    assert edge.events == ["pause"]
    received = b""
    while data := await asyncio.get_running_loop().sock_recv(edge.client, 1 << 16):
        received += data
    await until(lambda: "lost" in edge.events)
    assert (received, edge.share.bytes_out) == (b"".join(pieces), len(received))


@on_both_loops
async def test_a_defect_ends_only_its_own_connection(rig):
    broken, other = rig.connect(), rig.connect()
    broken.received = None
    for each in (broken, other):
        each.client.send(REQUEST)
    await until(lambda: broken.events == ["lost"] and other.received == REQUEST)


@pytest.mark.parametrize(("callback_ns", "slices"), [(0, 2), (SLICE_NS, 11)])
def test_short_callbacks_share_the_gap_between_busy_slices(callback_ns, slices, monkeypatch):
    cpu_ns = steps = 0
    monkeypatch.setattr("logd.node.network.scheduler.thread_time_ns", lambda: cpu_ns)

    async def busy_step():
        nonlocal cpu_ns, steps
        cpu_ns, steps = cpu_ns + 2 * SLICE_NS, steps + 1

    async def main():
        nonlocal cpu_ns
        share = MeteredScheduler().share("ipv4:127.0.0.1:1", "kafka")
        tasks = [asyncio.create_task(share.run(busy_step)) for _ in range(100)]
        while steps < 20:
            await asyncio.sleep(0)
        for _ in range(22):
            cpu_ns += callback_ns
            await asyncio.sleep(0)
        assert steps - 20 == slices
        await asyncio.wait(tasks)

    asyncio.run(main())


@on_both_loops
async def test_steps_keep_their_order_and_only_a_heartbeat_passes_them(rig):
    share, done = rig.connect().share, []

    async def step(name):
        share.charge(SLICE_NS)
        done.append(name)

    tasks = [asyncio.create_task(share.run(step, number)) for number in range(10)]
    await asyncio.create_task(share.run(step, "heartbeat", urgent=True))
    tasks[7].cancel()
    share.detach()
    await asyncio.wait(tasks)
    assert done == [0, "heartbeat", 1, 2, 3, 4, 5, 6, 8, 9]
    assert tasks[7].cancelled()


@on_both_loops
async def test_a_turn_reports_the_load_once_the_loop_has_been_busy(rig):
    edge, loads = rig.connect(), []
    rig.scheduler.on_load = loads.append
    for count in (1, 2):
        rig.scheduler.stalled_ns += 3_600 * 10**9
        edge.client.send(REQUEST)
        await until(lambda count=count: edge.share.requests == count)
    assert len(loads) >= 2 and max(loads[1:]) > 1


def test_the_urgent_methods_are_served_ones():
    methods = method_table(FakeBroker())
    assert {*methods.unary, *methods.streams} >= URGENT_METHODS


@on_both_loops
async def test_the_last_connection_takes_the_epoll_with_it(rig):
    need_linux("/proc, which shows a process's files")
    before = len(os.listdir("/proc/self/fd"))
    for _ in range(2):
        edge = rig.connect()
        edge.client.close()
        await until(lambda edge=edge: "lost" in edge.events)
        assert len(os.listdir("/proc/self/fd")) == before
