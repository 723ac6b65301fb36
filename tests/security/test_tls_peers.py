"""Only nodes get into the peer port, also while certificates or TLS itself are being changed."""

from __future__ import annotations

import asyncio
import ssl
from contextlib import asynccontextmanager
from pathlib import Path

import grpc
import pytest
from logd_client.aio import Producer
from logd_proto.v1.peer_pb2 import IdentifyRequest
from logd_wire.errors import NetworkError

from logd.app import running_node
from logd.metadata import SetMode
from logd.model.access import Mode, Secret
from logd.model.node_config import load_node_config
from logd.rpc.peers.handlers import build_peer_methods
from logd.rpc.peers.network import PeerNetwork
from logd.tls.names import is_node
from logd.tls.store import CertificateStore
from tests.integration.rpc.test_peer_nodes import Cluster, loaded
from tests.support.certificates import Authority, served
from tests.support.loops import until

Status = grpc.StatusCode
METHODS = build_peer_methods(None, None)
RPCS = [*METHODS.unary, *METHODS.streams]
HEALTH = "/grpc.health.v1.Health/Check"


@asynccontextmanager
async def peer_port(folder, settings):
    flags = {"node.data_dir": str(folder / "data"), "listeners.admin": ""}
    flags |= {"listeners.grpc": "127.0.0.1:0", "listeners.peer": "127.0.0.1:0"}
    async with running_node(*load_node_config(flags=flags | settings)) as node:
        yield node.config.listeners.peer


async def statuses(address, credentials, methods=RPCS, *, request=b""):
    """With `request` None no message is ever sent, so a refusal cannot have waited for one."""
    if credentials is None:
        channel = grpc.aio.insecure_channel(address)
    else:
        channel = grpc.aio.secure_channel(address, credentials)
    async with channel:
        if request is None:
            return {await channel.stream_stream(each)(timeout=20).code() for each in methods}
        return {await channel.unary_unary(each)(request, timeout=20).code() for each in methods}


async def test_every_rpc_needs_the_certificate_of_a_node(tmp_path, caplog):
    ca = Authority(tmp_path)
    async with peer_port(tmp_path, ca.node().settings()) as address:
        assert await statuses(address, None) == {Status.UNAVAILABLE}
        for pair in (None, ca.foreign().node(), ca.expired()):
            assert await statuses(address, ca.credentials(pair)) == {Status.UNAVAILABLE}
        for pair in (ca.user("ann"), ca.user("127.0.0.1"), ca.node("web", ["web.example"])):
            for request in (b"", None):
                found = await statuses(address, ca.credentials(pair), request=request)
                assert found == {Status.PERMISSION_DENIED}
        node = ca.credentials(ca.node("other"))
        # The handlers themselves refuse the empty message.
        assert await statuses(address, node) == {Status.INVALID_ARGUMENT}
        assert await statuses(address, node, [HEALTH]) == {Status.OK}
    assert caplog.text.count("refusing 'CN=ann'") == 1


async def test_peer_ca_and_peer_names_say_who_is_a_node(tmp_path):
    nodes = Authority(tmp_path)
    users = nodes.foreign()
    settings = nodes.node(hosts=["a.logd.svc", "127.0.0.1"]).settings()
    settings |= {"tls.ca": users.ca, "tls.peer_ca": nodes.ca, "tls.peer_names": "*.logd.svc"}
    async with peer_port(tmp_path, settings) as address:
        for pair, status in (
            (nodes.node("b", ["b.logd.svc"]), Status.OK),
            (nodes.node("c"), Status.PERMISSION_DENIED),
            (users.node("b", ["b.logd.svc"]), Status.UNAVAILABLE),
        ):
            assert await statuses(address, nodes.credentials(pair), [HEALTH]) == {status}


def test_names_match_label_by_label():
    names = ["node1.example.com", "logd-*.svc", "::1"]
    assert all(is_node([h], names) for h in ("NODE1.example.com", "logd-7.svc", "0:0:0:0:0:0:0:1"))
    others = ["*.example.com", "node1", "node1.example.com.org", "logd-7.other.svc", "::2", ""]
    assert not is_node(others, names)


async def test_the_peer_port_has_no_reflection(tmp_path):
    methods = [
        f"/grpc.reflection.{version}.ServerReflection/ServerReflectionInfo"
        for version in ("v1", "v1alpha")
    ]
    async with peer_port(tmp_path, {}) as address:
        assert await statuses(address, None, methods) == {Status.UNIMPLEMENTED}


@pytest.mark.parametrize("words", ["does not speak TLS", "certificate that this node refuses"])
async def test_a_node_says_why_it_does_not_talk_to_another(tmp_path, caplog, words):
    ca = Authority(tmp_path)
    config, _ = load_node_config(flags=ca.node().settings() | {"listeners.peer": "localhost:1"})
    network = PeerNetwork(CertificateStore(config.tls))
    other = ca.foreign().node().settings() if "certificate" in words else {}
    async with peer_port(tmp_path, other) as address:
        channel = network.connect(address)
        with pytest.raises(NetworkError):
            await channel.unary("/logd.v1.Peer/Identify", IdentifyRequest(), timeout_ms=20_000)
        await until(lambda: words in caplog.text)
        await channel.close()
        await network.close()


async def test_an_enforced_cluster_warns_of_a_plaintext_peer_port(tmp_path, caplog):
    config = loaded(
        tmp_path, listeners__peer="127.0.0.1:0", listeners__admin="", security__insecure="true"
    )
    async with running_node(config) as node:
        assert "NOT SECURE" not in caplog.text
        await node.broker.submit(
            SetMode(mode=Mode.ENFORCED, secret=Secret(bytes(32)), force=True, request_id=b"r" * 16)
        )
        await until(lambda: f"peer port {node.config.listeners.peer} controls" in caplog.text)


class Loaded(Cluster):
    """Three nodes, and a producer that writes to every partition all the time."""

    def __init__(self, folder, settings):
        super().__init__(folder)
        self.settings = settings
        self.rounds = 0

    def flags(self, number):
        return super().flags(number) | {"listeners.admin": ""} | self.settings

    @asynccontextmanager
    async def running(self):
        try:
            await self.start(1, 2, 3)
            await until(lambda: all(len(n.broker.image.voters) == 3 for n in self.nodes.values()))
            await self.nodes[1].broker.topics.create_topic("t", partitions=3, replication_factor=3)
            async with asyncio.TaskGroup() as tasks:
                writing = tasks.create_task(self._write())
                await self.in_sync()
                yield self
                writing.cancel()
        finally:
            await self.stop(*self.nodes)

    async def _write(self):
        async with Producer([f"127.0.0.1:{port}" for port, _ in self.ports.values()]) as producer:
            while True:
                for partition in range(3):
                    written = await producer.send_and_wait("t", b"x" * 999, partition=partition)
                    assert written.offset == self.rounds
                self.rounds += 1
                await asyncio.sleep(0.05)

    async def in_sync(self):
        await until(lambda: not any(n.gauges().under_replicated for n in self.nodes.values()))
        wanted = self.rounds + 2
        await until(lambda: self.rounds >= wanted)

    async def restart(self, *numbers):
        for number in numbers:
            await self.stop(number)
            async with asyncio.timeout(30):
                await self.start(number)
            await self.in_sync()


async def test_three_nodes_under_load_change_their_authority(tmp_path, monkeypatch, caplog):
    monkeypatch.setattr("logd.app.tls.RELOAD_S", 0.05)
    old = Authority(tmp_path)
    new = old.foreign()
    in_use, renewed = old.node(), new.node()
    async with Loaded(tmp_path, in_use.settings() | {"tls.listeners": "peer"}).running() as nodes:
        caplog.set_level("INFO")
        for name in ("ca", "key", "cert"):
            Path(getattr(in_use, name)).write_text(Path(getattr(renewed, name)).read_text())
        await until(lambda: caplog.text.count("using the certificate") == 3)
        await nodes.in_sync()
        assert [each.message for each in caplog.records if each.name == "logd.peer"] == []
        for _, port in nodes.ports.values():
            address = f"127.0.0.1:{port}"
            assert await served(address, new.context(renewed)) == renewed.der()
            assert await statuses(address, new.credentials(old.node("x"))) == {Status.UNAVAILABLE}
        # The leader's channel to this node dates from the old authority.
        await nodes.restart(min(set(nodes.nodes) - set(nodes.leaders())))


async def test_a_cluster_under_load_moves_to_tls_one_node_at_a_time(tmp_path):
    ca = Authority(tmp_path)
    pair = ca.node()
    settings = pair.settings() | {"tls.listeners": "none", "tls.peer_fallback": "true"}
    async with Loaded(tmp_path, settings).running() as nodes:
        settings["tls.listeners"] = "peer"
        for number, (_, port) in nodes.ports.items():
            with pytest.raises((ssl.SSLError, ConnectionError)):
                await served(f"127.0.0.1:{port}", ca.context(pair))
            await nodes.restart(number)
            assert await served(f"127.0.0.1:{port}", ca.context(pair)) == pair.der()
