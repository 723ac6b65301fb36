"""The Kafka listeners of a whole node: their ports, shared limits, metrics and stop."""

from __future__ import annotations

import asyncio
import socket
from contextlib import ExitStack, closing

import pytest
from logd_client import LogdError, aio
from logd_proto.v1 import log_pb2
from logd_wire.errors import ConfigError, InvalidConfigError

from logd.app import running_node
from logd.model.node_config import load_node_config
from logd.node.network.reserved_ports import reserved_ports
from logd.observe.software import NAMES_MAX, SoftwareLabels
from tests.support.kafka import RawClient
from tests.support.needs import lacking
from tests.support.nodes import free_port
from tests.support.rpc_server import call, connect, hello

ANY = "127.0.0.1:0"


def configured(folder, *, default="", settings=(), **listeners):
    flags = {
        f"listeners.{name}": at for name, at in ({"grpc": ANY, "admin": ANY} | listeners).items()
    }
    flags |= {"node.data_dir": str(folder), **dict(settings)}
    return load_node_config(flags=flags, defaults={"listeners.kafka": default})[0]


def free():
    return f"127.0.0.1:{free_port()}"


def accepts(address):
    host, _, port = address.rpartition(":")
    with socket.socket() as client:
        return client.connect_ex((host, int(port))) == 0


async def greeted(address, name="test"):
    client = await RawClient.connect(address)
    await client.call("ApiVersions", 3, client_software_name=name, client_software_version="1")
    return client


@pytest.mark.parametrize(
    ("listeners", "words"),
    [
        ({"kafka_advertised": "a:1"}, "listeners.kafka is empty"),
        ({"kafka": "a:1", "grpc": "a:1"}, "listeners.kafka and listeners.grpc are both a:1"),
        ({"kafka_outside": "a:1"}, "kafka_outside_advertised does not name this node"),
        ({"kafka_outside_advertised": "1@a:1"}, "listeners.kafka_outside is empty"),
    ],
)
def test_contradictions_are_refused(listeners, words):
    with pytest.raises(InvalidConfigError, match=words):
        configured("data", **listeners)


async def test_only_a_default_address_gives_way(tmp_path, caplog):
    usual = free()
    with reserved_ports(configured(tmp_path, default=usual, grpc=usual)) as beside_grpc:
        assert beside_grpc.config.listeners.kafka != usual
    config = configured(tmp_path, default=usual)
    with ExitStack() as held:
        starting = [held.enter_context(reserved_ports(config)) for _ in range(20)]
        assert [each.taken for each in starting] == [{}, *[{"kafka": usual}] * 19]
        assert len({each.config.listeners.kafka for each in starting}) == 20
        async with running_node(config) as node:
            address = node.broker.image.nodes[1].kafka_address
            (await greeted(address)).close()
        assert f"{usual} is taken, so Kafka clients must use {address}" in caplog.text
        for chosen in ({"kafka": usual}, {"kafka_advertised": usual}):
            with pytest.raises(ConfigError, match=r"in use \(listeners.kafka chooses another"):
                held.enter_context(reserved_ports(configured(tmp_path, default=usual, **chosen)))


@pytest.mark.parametrize(("peer", "early"), [("", True), (ANY, False)])
def test_only_a_single_node_takes_connections_before_it_serves(peer, early):
    with reserved_ports(configured("data", kafka=ANY, peer=peer)) as reserved:
        assert accepts(reserved.config.listeners.kafka) is early
        reserved.listening("kafka")
        assert accepts(reserved.config.listeners.kafka)


async def test_the_loopback_address_includes_ipv6(tmp_path):
    try:
        socket.create_server(("::1", 0), family=socket.AF_INET6).close()
    except OSError:
        lacking("this machine has no IPv6 loopback address")
    async with running_node(configured(tmp_path, kafka=ANY)) as node:
        (await greeted(node.config.listeners.kafka.replace("127.0.0.1", "::1"))).close()


async def test_an_address_comes_changes_and_goes_with_restarts(tmp_path):
    for address in ("", free(), free(), ""):
        async with running_node(configured(tmp_path, kafka=address)) as node:
            image = node.broker.image
            assert image.nodes[1].kafka_address == address


async def test_listeners_share_the_limit_and_the_metrics_and_stop_together(tmp_path):
    inside, outside, grpc = free(), free(), free()
    config = configured(
        tmp_path,
        settings={"limits.connections": "2"},
        kafka=inside,
        kafka_outside=outside,
        kafka_outside_advertised=f"1@{outside}",
        outside=grpc,
        outside_advertised=f"1@{grpc}",
    )
    async with running_node(config) as node, aio.Admin(grpc) as admin:
        assert (await admin.describe_cluster()).members[0].kafka_address == outside
        clients = [await greeted(address, "some-library") for address in (inside, outside)]
        with closing(await RawClient.connect(inside)) as third:
            assert await third.is_closed()
        async with connect(int(grpc.rpartition(":")[2])) as channel:
            await hello(channel)
            with pytest.raises(LogdError, match="2 of 2 connections are in use"):
                await call(channel, "/logd.v1.Log/Append", b"", log_pb2.AppendResponse)
        reader, writer = await asyncio.open_connection(*node.config.listeners.admin.split(":"))
        with closing(writer):
            writer.write(b"GET /metrics HTTP/1.0\r\n\r\n")
            page = (await reader.read()).decode()
        assert 'logd_kafka_clients{software="some-library"} 2.0' in page
        assert "logd_open_connections 2.0" in page
        assert 'api="kafka.ApiVersions"' in page
    for client in clients:
        with closing(client):
            assert await client.is_closed()
    assert not accepts(inside) and not accepts(outside)


def test_clients_cannot_make_series_without_bound():
    labels, seen = SoftwareLabels(), set()
    assert labels.count([{"": 1, "a\nb": 2}, {"": 3}]) == (("other", 2), ("unknown", 4))
    for number in range(100):
        counts = dict(labels.count([{f"name-{number}": 1}]))
        assert sum(counts.values()) == 1
        seen |= set(counts)
    assert len(seen) == NAMES_MAX + 2
