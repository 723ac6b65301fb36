"""What each listener accepts with TLS, and how a process starts and renews."""

from __future__ import annotations

import asyncio
import os
import re
import signal
import ssl
from contextlib import asynccontextmanager
from pathlib import Path

import pytest
import uvloop

from logd.app import running_node
from logd.http.connection import HttpLimits
from logd.http.server import HttpServer
from logd.kafka.connection import ConnectionPhase
from logd.model.node_config import load_node_config
from logd.model.security_settings import exposed_listeners
from logd.tls.store import CertificateStore
from tests.support.certificates import Authority, served
from tests.support.kafka import RawClient, batch, fetching, frame, kafka_node, producing
from tests.support.logins import EXPOSED
from tests.support.loops import until
from tests.support.needs import IS_LINUX
from tests.support.nodes import RealNode, free_port

HTTP2 = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n\0\0\0\4\0\0\0\0\0"
GREETINGS = {
    **dict.fromkeys(("grpc", "outside", "peer"), HTTP2),
    **dict.fromkeys(("kafka", "kafka_outside"), frame("ApiVersions", 0)),
    "admin": b"GET /livez HTTP/1.0\r\n\r\n",
}
TLS_ALERT = b"\x15"
on_both_loops = pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"])


@asynccontextmanager
async def listening(folder, settings):
    """The addresses of a node that has every listener."""
    flags = {f"listeners.{name}": "127.0.0.1:0" for name in GREETINGS}
    for name in ("listeners.outside", "listeners.kafka_outside"):
        flags[name] = f"127.0.0.1:{free_port()}"
        flags[f"{name}_advertised"] = f"1@{flags[name]}"
    flags["node.data_dir"] = str(folder / "data")
    async with running_node(*load_node_config(flags=flags | settings)) as node:
        yield node.config.listeners


async def reply(address, context, request, size=1):
    try:
        client = await RawClient.connect(address, ssl=context)
        try:
            client.writer.write(request)
            return await client.reader.read(size)
        finally:
            client.close()
    except (ssl.SSLError, ConnectionResetError, BrokenPipeError):
        return b""


async def answering(at, context, alpn=("h2",)):
    """The names of the listeners that answer this client."""
    if context and alpn:
        context.set_alpn_protocols(alpn)
    return {
        name
        for name, request in GREETINGS.items()
        if await reply(getattr(at, name), context, request) not in (b"", TLS_ALERT)
    }


@pytest.mark.filterwarnings("ignore:ssl.TLSVersion.TLSv1_1 is deprecated")
async def test_listeners_speak_tls_from_1_2_on_and_nothing_else(tmp_path):
    ca = Authority(tmp_path)
    pair = ca.node()
    async with listening(tmp_path, pair.settings() | {"tls.listeners": "all,admin"}) as at:
        for version, expected in (("TLSv1_1", ()), ("TLSv1_2", GREETINGS), ("TLSv1_3", GREETINGS)):
            context = ca.context(pair)
            context.set_ciphers("ALL:@SECLEVEL=0")
            context.minimum_version = context.maximum_version = ssl.TLSVersion[version]
            assert await answering(at, context) == set(expected)
        assert await answering(at, None) == set()
        assert await answering(at, ca.context(pair), ()) == {"kafka", "kafka_outside", "admin"}


async def test_chosen_listeners_require_a_client_certificate(tmp_path):
    ca = Authority(tmp_path)
    settings = ca.node().settings() | {"tls.client_certificates": "grpc,kafka,admin"}
    async with listening(tmp_path, settings) as at:
        assert await answering(at, ca.context(ca.user())) == set(GREETINGS)
        for pair in (None, ca.foreign().user(), ca.expired()):
            assert await answering(at, ca.context(pair)) == {"outside", "kafka_outside"}


def contexts(ca):
    store = CertificateStore(load_node_config(flags=ca.node().settings())[0].tls)
    return lambda: store.current.context


@on_both_loops
def test_kafka_carries_large_frames_and_waits_for_a_slow_reader(tmp_path, run):
    ca = Authority(tmp_path)
    values = [os.urandom(size) for size in (999_000, 1, 16_384, 32_700, 900_000, 7, 40_000) * 2]

    async def scenario():
        async with kafka_node(tmp_path / "d", tls=contexts(ca)) as k:
            await k.node.broker.topics.create_topic("t", partitions=5)
            client = await k.connect(ssl=ca.context())
            for value in values:
                client.send("Produce", 9, **producing("t", *[batch(value)] * 5))
            for offset in range(len(values)):
                [topic] = (await client.receive())["responses"]
                assert topic["partition_responses"][0]["base_offset"] == offset
            offsets = [0] * 8 + list(range(len(values)))
            for offset in offsets:
                client.send("Fetch", 12, **fetching("t", *[offset] * 5))
            [connection] = k.server._listener.connections.values()
            await until(lambda: connection.phase is ConnectionPhase.SENDING)
            assert 0 < k.node.meters.requests.of("kafka.Fetch").ok < 8
            for offset in offsets:
                [topic] = (await client.receive())["responses"]
                assert values[offset] in bytes(topic["partitions"][4]["records"])
            client.close()
            await until(lambda: k.server.connections == 0)

    run(scenario())


@on_both_loops
def test_unfinished_handshakes_keep_nobody_out_of_the_admin_port(tmp_path, run):
    ca = Authority(tmp_path)

    async def scenario():
        server = HttpServer(None, HttpLimits(connections_max=1, head_s=600), tls=contexts(ca))
        address = await server.start("127.0.0.1:0")
        silent = await RawClient.connect(address)
        assert await served(address, ca.context())
        assert await asyncio.wait_for(silent.is_closed(), 20)
        silent.close()
        await server.stop(5)

    run(scenario())


async def test_sighup_renews_every_listener_of_a_node_without_the_extra(tmp_path):
    ca, admin = Authority(tmp_path), f"127.0.0.1:{free_port()}"
    settings = {"LOGD__LISTENERS__ADMIN": admin, "LOGD__TLS__LISTENERS": "all,admin"}
    node = RealNode(tmp_path / "data", settings=ca.node().environment() | settings)
    with node.with_kafka():
        earlier = await RawClient.connect(node.kafka, ssl=ca.context())
        renewed = ca.node(days=30).der()
        os.kill(node.pid, signal.SIGHUP)
        await until(lambda: node.log_tail().count("using the certificate") == 2)
        ca.expired("node")
        os.kill(node.pid, signal.SIGHUP)
        await until(lambda: "node.pem expired on" in node.log_tail())
        for address in (node.address, node.kafka, admin):
            assert await served(address, ca.context()) == renewed
        assert (await earlier.call("ApiVersions", 0))["error_code"] == 0
        earlier.close()
        page = await reply(admin, ca.context(), b"GET /metrics HTTP/1.0\r\n\r\n", -1)
        metrics = dict(re.findall(r"\nlogd_tls_(\w+) (\S+)", page.decode()))
        assert round(float(metrics["certificate_expires_seconds"]) / 86_400) == 30
        assert float(metrics["reload_failures_total"]) >= 1
        if IS_LINUX:
            assert "cryptography" not in Path(f"/proc/{node.pid}/maps").read_text()
        assert node.stop() == 0


def test_without_tls_a_listener_beyond_loopback_ends_the_start(tmp_path):
    node = RealNode(tmp_path / "data", settings={"LOGD__LISTENERS__ADMIN": EXPOSED})
    node.launch()
    assert node.wait(30) == 2
    node.set("LOGD__SECURITY__INSECURE", "true")
    with node.traced("env", "--default-signal=HUP"):
        os.kill(node.pid, signal.SIGHUP)
        assert node.wait(30) == -signal.SIGHUP


def test_a_default_node_listens_on_loopback_only():
    config, _ = load_node_config()
    assert exposed_listeners(config.listeners, config.tls) == []
