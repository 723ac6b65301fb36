"""The AMQP listener of a whole node: its port, shared limit, metrics, TLS and stop."""

from __future__ import annotations

import asyncio
import socket
import urllib.request
from contextlib import closing

import pika
import pytest
from logd_wire.errors import ConfigError

from logd.app import running_node
from logd.model.node_config import load_node_config
from logd.node.network.reserved_ports import reserved_ports
from tests.integration.node.test_kafka_listeners import ANY, accepts, configured, free, greeted
from tests.support.certificates import Authority
from tests.support.kafka import RawClient
from tests.support.logins import EXPOSED, node_at, set_user


def connect(address, tls=None):
    parameters = pika.URLParameters(f"amqp://{address}")
    parameters.ssl_options = tls and pika.SSLOptions(tls)
    return pika.BlockingConnection(parameters)


async def test_only_a_default_address_gives_way(tmp_path, caplog):
    def with_default(**listeners):
        listeners = {"grpc": ANY, "admin": "", **listeners}
        flags = {f"listeners.{name}": at for name, at in listeners.items()}
        defaults = {"listeners.amqp": usual, "node.data_dir": str(tmp_path)}
        return load_node_config(flags=flags, defaults=defaults)[0]

    usual = free()
    with reserved_ports(with_default(grpc=usual)) as beside_grpc:
        assert beside_grpc.config.listeners.amqp != usual
    with reserved_ports(with_default()) as first:
        assert (first.config.listeners.amqp, first.taken) == (usual, {})
        async with running_node(with_default()) as node:
            address = node.config.listeners.amqp
            await asyncio.to_thread(lambda: connect(address).close())
        assert f"{usual} is taken, so AMQP clients must use {address}" in caplog.text
        with pytest.raises(ConfigError, match=r"in use \(listeners.amqp chooses another"):
            reserved_ports(with_default(amqp=usual)).__enter__()


async def test_the_limit_is_shared_and_the_metrics_count(tmp_path):
    def publish_and_scrape():
        channels = [connection.channel() for _ in range(3)]
        channels[0].confirm_delivery()
        channels[0].queue_declare("known")
        for key in ("known", *["unknown"] * 4):
            channels[0].basic_publish("", key, b"")
        with socket.create_connection(at.amqp.split(":"), timeout=5) as third:
            assert third.recv(1) == b""
        with urllib.request.urlopen(f"http://{at.admin}/metrics") as page:
            return set(page.read().decode().splitlines())

    config = configured(tmp_path, settings={"limits.connections": "2"}, kafka=ANY, amqp=ANY)
    async with running_node(config) as node:
        at = node.config.listeners
        connection = await asyncio.to_thread(connect, at.amqp)
        with closing(await greeted(at.kafka)), closing(await RawClient.connect(at.kafka)) as third:
            assert await third.is_closed()
            assert await asyncio.to_thread(publish_and_scrape) >= {
                "logd_amqp_connections 1.0",
                "logd_open_connections 2.0",
                "logd_amqp_channels 3.0",
                "logd_amqp_unroutable_total 4.0",
                "logd_amqp_published_total 5.0",
            }
    with pytest.raises(pika.exceptions.ConnectionClosedByBroker, match="320"):
        connection.process_data_events(30)
    assert not accepts(at.amqp)


async def test_beyond_loopback_an_open_cluster_needs_a_login_unless_it_is_insecure(tmp_path):
    async def log_in(login):
        address = f"{login}@127.0.0.1:{node.config.listeners.amqp.rpartition(':')[2]}"
        await asyncio.to_thread(lambda: connect(address, authority.context()).close())

    authority = Authority(tmp_path)
    settings = {"listeners.amqp": EXPOSED, **authority.node().settings()}
    async with node_at(tmp_path / "d", settings, enforced=False) as node:
        await set_user(node)
        await log_in("ann:right")
        with pytest.raises(pika.exceptions.AMQPConnectionError, match="403"):
            await log_in("guest:guest")
    settings["security.insecure"] = "true"
    async with node_at(tmp_path / "d", settings, enforced=False) as node:
        await log_in("guest:guest")
