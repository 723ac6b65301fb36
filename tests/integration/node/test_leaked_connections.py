"""One application leaks connections: others still connect, and the operator learns who it is."""

from __future__ import annotations

import asyncio
import socket
import urllib.request
from contextlib import AsyncExitStack, closing, suppress
from dataclasses import replace

import grpc
import pika
import pytest
from logd_client import aio
from logd_wire.errors import BootstrapError, OverloadedError
from logd_wire.http2 import frames

from logd.app import listeners
from logd.cli.exits import one_line
from logd.model.open_files import LOCAL_SOCKETS, FileShares
from logd.node.caller import Caller
from logd.node.listeners.call_limits import CallLimits
from logd.node.listeners.client_calls import ClientCalls
from logd.reports.health import cluster_health, membership_health
from tests.integration.node.test_amqp_listener import connect
from tests.support.kafka import RawClient
from tests.support.logins import LOCAL, basic, node_at, sasl, set_user
from tests.support.loops import until

SETTINGS = {"limits.connections": "10", "listeners.amqp": "127.0.0.1:0"}


def admin_of(node, user):
    login = {"sasl_plain_username": user, "sasl_plain_password": "right"}
    options = {"security_protocol": "SASL_PLAINTEXT", **login} if user else {}
    return aio.Admin(node.config.listeners.grpc, **options)


async def over_amqp(node, stack, user):
    address = f"{user or 'guest'}:right@{node.config.listeners.amqp}"
    with suppress(pika.exceptions.AMQPError):
        stack.push_async_callback(
            asyncio.to_thread, (await asyncio.to_thread(connect, address)).close
        )
        return True
    return False


async def over_kafka(node, stack, user):
    client = stack.enter_context(closing(await RawClient.connect(node.config.listeners.kafka)))
    with suppress(EOFError, ConnectionError):
        # Clients give up after a failed login, and retry after a closed connection.
        assert not user or await sasl(client, name=user) is None
        return bool(await client.call("Metadata", 12, topics=[]))
    return False


async def over_grpc(node, stack, user):
    options = [("grpc.use_local_subchannel_pool", 1)]
    channel = grpc.aio.insecure_channel(node.config.listeners.grpc, options)
    await stack.enter_async_context(channel)
    before = node.services.connections.used_share
    login = [("authorization", basic(user))] if user else []
    stream = channel.stream_stream("/logd.v1.Log/Produce")(metadata=login)
    stack.callback(stream.cancel)
    await until(lambda: stream.done() or node.services.connections.used_share > before)
    return not stream.done()


def metrics(node):
    with urllib.request.urlopen(f"http://{node.config.listeners.admin}/metrics") as page:
        return page.read().decode()


@pytest.mark.parametrize("leak", [over_amqp, over_kafka, over_grpc])
async def test_a_user_leaves_room_for_others_and_the_operator_needs_none(tmp_path, leak):
    async with node_at(tmp_path, SETTINGS) as node, admin_of(node, "root") as admin:
        await set_user(node, "bob")
        await set_user(node, "root", super_user=True)
        async with AsyncExitStack() as stack:
            assert [await leak(node, stack, "ann") for _ in range(11)] == [True] * 9 + [False] * 2
            await until(lambda: node.services.connections.used_share == 0.9)
            assert await leak(node, stack, "bob")
            assert not await leak(node, stack, "root")
            assert "ann" in {each.user for each in (await admin.list_clients()).connections}
            cluster, own = await admin.describe_cluster(), (await admin.describe_quorum()).problems
            [problem] = cluster_health(cluster, [], own, {}).problems
            assert "10 of 10 connections are in use, 9 by User:ann" in problem.message
            assert membership_health(cluster, own).healthy
            await admin.create_topic("still-possible")
            async with aio.Admin(f"unix:{node.config.listeners.local}") as local:
                assert len((await local.list_clients()).connections) >= 10
        await until(lambda: node.services.connections.used_share == 0)
        assert not (await admin.describe_quorum()).problems


@pytest.mark.parametrize(
    ("leak", "other"), [(over_amqp, over_grpc), (over_kafka, over_amqp), (over_grpc, over_kafka)]
)
async def test_an_open_cluster_tells_clients_by_machine_and_listener(tmp_path, leak, other):
    async with node_at(tmp_path, SETTINGS, enforced=False) as node, AsyncExitStack() as stack:
        assert sum([await leak(node, stack, "") for _ in range(11)]) == 9
        assert "logd_connection_limit_used_ratio 0.9" in await asyncio.to_thread(metrics, node)
        assert await other(node, stack, "")
        async with admin_of(node, "") as admin:
            words = dict((await admin.describe_quorum()).problems)["connections_full"]
        assert f"9 by the {leak.__name__[5:]} clients at 127.0.0.1" in words


async def test_busy_and_silent_sockets_leave_room_within_the_open_files(tmp_path, monkeypatch):
    monkeypatch.setattr("logd.app.listeners.file_shares", lambda _: FileShares(16, 20))
    monkeypatch.setattr("logd.rpc.http2.listener._GRACE_S", 0)
    async with node_at(tmp_path, enforced=False) as node, AsyncExitStack() as stack:
        assert sum([await over_grpc(node, stack, "") for _ in range(9)]) == 4
        for _ in range(30):
            stack.enter_context(socket.create_connection(node.config.listeners.grpc.split(":")))
        async with admin_of(node, "") as admin:
            words = dict((await admin.describe_quorum()).problems)["connections_full"]
        assert "12 of 12 sockets of listeners.grpc" in words


async def test_calls_are_shared_too_and_the_reserve_is_bounded_and_needs_the_right(tmp_path):
    async with node_at(tmp_path) as node, AsyncExitStack() as stack:
        calls = ClientCalls(CallLimits(calls_max=10), node.services.connections, "grpc", len)

        def admitted(caller):
            before = calls.under_way
            with pytest.raises(OverloadedError):
                for _ in range(99):
                    stack.enter_context(calls.admitted(caller, may_use_reserve=True))
            return calls.under_way - before

        assert [admitted(Caller(name, f"User:{name}")) for name in "abc"] == [9, 1, 0]
        assert admitted(LOCAL) == 58


async def test_with_no_socket_left_the_error_points_to_the_local_one(tmp_path, monkeypatch):
    monkeypatch.setattr("logd.app.listeners.file_shares", lambda _: FileShares(16, 21))
    monkeypatch.setattr("logd.rpc.http2.listener._GRACE_S", 3_600)
    async with node_at(tmp_path, enforced=False) as node, AsyncExitStack() as stack:
        # Each takes three of the 21 sockets.
        assert sum([await over_grpc(node, stack, "") for _ in range(7)]) == 4
        async with admin_of(node, "") as admin:
            with pytest.raises(BootstrapError) as raised:
                await admin.list_clients()
        assert "--local DATA_DIR" in one_line(raised.value)
        async with aio.Admin(f"unix:{node.config.listeners.local}") as local:
            assert len((await local.list_clients()).connections) >= 4


async def test_idle_connections_give_way_beyond_the_limit_of_connections(tmp_path, monkeypatch):
    monkeypatch.setattr(listeners, "_IDLE_CONNECTIONS", 2)
    monkeypatch.setattr("logd.rpc.http2.listener._GRACE_S", 0)
    opening = frames.frame(frames.SETTINGS, 0, 0, frames.SETTING.pack(frames.OWN_CLIENT, 1))
    async with node_at(tmp_path, SETTINGS, enforced=False) as node, AsyncExitStack() as stack:
        for _ in range(20):
            idle = socket.create_connection(node.config.listeners.grpc.split(":"))
            stack.enter_context(idle).sendall(frames.PREFACE + opening)
            assert await asyncio.to_thread(idle.recv, 1)
        assert len(node.scheduler.connections) == 12


def over_the_socket_file(node, stack):
    """A connection that stays idle; None if it is refused."""
    leaked = stack.enter_context(socket.socket(socket.AF_UNIX))
    leaked.settimeout(30)
    with suppress(ConnectionError):
        leaked.connect(node.config.listeners.local)
        leaked.sendall(frames.PREFACE + frames.frame(frames.SETTINGS, 0, 0))
        if leaked.recv(4_096):
            leaked.sendall(frames.frame(frames.SETTINGS, frames.ACK, 0))
            return leaked
    return None


async def test_the_socket_file_takes_few_connections(tmp_path, monkeypatch):
    monkeypatch.setattr(listeners, "_LOCAL_LIMITS", replace(listeners._LOCAL_LIMITS, idle_ms=None))
    async with node_at(tmp_path) as node, AsyncExitStack() as stack:
        leaked = [await asyncio.to_thread(over_the_socket_file, node, stack) for _ in range(40)]
        assert sum(map(bool, leaked)) == LOCAL_SOCKETS


async def test_the_socket_file_ends_idle_connections(tmp_path, monkeypatch):
    limits = replace(listeners._LOCAL_LIMITS, idle_ms=500)
    monkeypatch.setattr(listeners, "_LOCAL_LIMITS", limits)
    async with node_at(tmp_path) as node, AsyncExitStack() as stack:
        leaked = await asyncio.to_thread(over_the_socket_file, node, stack)
        with suppress(ConnectionError):
            while await asyncio.to_thread(leaked.recv, 4_096):
                pass
        async with aio.Admin(f"unix:{node.config.listeners.local}") as local:
            assert await local.list_clients()
