"""Over TLS, the end of a stream loses nothing in either direction."""

from __future__ import annotations

import asyncio
import socket
import ssl
from contextlib import suppress

import pytest
import uvloop

from logd.http.messages import text_response
from logd.http.server import HttpServer
from logd.model.node_config import load_node_config
from logd.node.network.tls_transport import connect_accepted
from logd.tls.store import CertificateStore
from tests.support.amqp_edge import amqp_node, publishing
from tests.support.certificates import Authority
from tests.support.kafka import batch, frame, kafka_node, producing
from tests.support.loops import until

pytestmark = [
    pytest.mark.parametrize("run", [asyncio.run, uvloop.run], ids=["asyncio", "uvloop"]),
]


@pytest.fixture(scope="module")
def ca(tmp_path_factory):
    return Authority(tmp_path_factory.mktemp("ca"))


@pytest.fixture(scope="module")
def contexts(ca):
    store = CertificateStore(load_node_config(flags=ca.node().settings())[0].tls)
    return lambda: store.current.context


def connected(address, ca):
    host, _, port = address.rpartition(":")
    plain = socket.create_connection((host, int(port)), 30)
    return ca.context().wrap_socket(plain, server_hostname=host)


def notify(client):
    """Send close_notify, and do not wait for the node's."""
    client.setblocking(False)
    with suppress(ssl.SSLWantReadError):
        client.unwrap()
    client.settimeout(30)


class Sipping(asyncio.BufferedProtocol):
    """Takes 1 000 bytes at a time, and pauses after each."""

    def __init__(self):
        self.buffer, self.received, self.lost = bytearray(1_000), bytearray(), asyncio.Event()

    def connection_made(self, transport):
        self.transport = transport

    def get_buffer(self, _hint):
        return self.buffer

    def buffer_updated(self, size):
        self.received += self.buffer[:size]
        self.transport.pause_reading()
        asyncio.get_running_loop().call_soon(self.transport.resume_reading)

    def connection_lost(self, _error):
        self.lost.set()


@pytest.mark.parametrize("ending", ["notice", "close", "garbage"])
def test_a_slow_reader_gets_all_that_came_before_the_end(run, ca, contexts, ending):
    data = bytes(range(251)) * 2_000

    def send(address):
        with connected(address, ca) as client:
            client.sendall(data)
            if ending == "notice":
                notify(client)
            elif ending == "garbage":
                socket.socket.sendall(client, b"\x17\3\3\0\x20" + bytes(32))

    async def scenario():
        with socket.create_server(("127.0.0.1", 0)) as listening:
            listening.setblocking(False)
            address = f"127.0.0.1:{listening.getsockname()[1]}"
            sending = asyncio.create_task(asyncio.to_thread(send, address))
            accepted, _ = await asyncio.get_running_loop().sock_accept(listening)
        reader = Sipping()
        await connect_accepted(accepted, reader, contexts(), handshake_s=30)
        await asyncio.gather(sending, reader.lost.wait())
        assert reader.received == data

    run(scenario())


def test_kafka_stores_what_a_client_sent_before_it_closed(run, ca, contexts, tmp_path):
    request = frame("Produce", 9, **producing("t", batch(bytes(200)), acks=0))

    def send(address):
        with connected(address, ca) as client:
            client.sendall(request * 3_000)

    async def scenario():
        async with kafka_node(tmp_path, tls=contexts) as k:
            await k.node.broker.topics.create_topic("t", partitions=1)
            await asyncio.to_thread(send, k.address)
            await until(lambda: k.server.connections == 0)
            client = await k.connect(ssl=ca.context())
            [topic] = (await client.call("Produce", 9, **producing("t", batch(b"last"))))[
                "responses"
            ]
            assert topic["partition_responses"][0]["base_offset"] == 3_000

    run(scenario())


def test_a_stopping_kafka_listener_reads_on_after_its_last_response(run, ca, contexts, tmp_path):
    request = frame("Produce", 9, **producing("t", batch(b"x")))

    async def scenario():
        async with kafka_node(tmp_path, tls=contexts) as k:
            await k.node.broker.topics.create_topic("t", partitions=1)
            with await asyncio.to_thread(connected, k.address, ca) as client:
                client.sendall(request)
                assert await asyncio.to_thread(client.recv, 4_096)
                [connection] = k.server._listener.connections.values()
                connection.stop()
                assert await asyncio.to_thread(client.recv, 4_096) == b""
                # More than the sockets hold: a node that had closed would reset the connection.
                await asyncio.to_thread(client.sendall, bytes(2**24))
                assert k.server.connections == 1
            await until(lambda: k.server.connections == 0)

    run(scenario())


def test_amqp_keeps_what_a_client_published_before_it_closed(run, ca, contexts, tmp_path):
    async def scenario():
        async with amqp_node(tmp_path, tls=contexts) as a:
            client, counter = [await a.connect(ssl=ca.context()) for _ in range(2)]
            for each in (client, counter):
                await each.open()
            await client.declare("q")
            client.writer.write(publishing("q", bytes(200)) * 3_000)
            client.writer.close()
            await until(lambda: a.server.connections == 1)
            assert await counter.declare("q") == 3_000

    run(scenario())


def test_the_admin_port_answers_a_client_that_has_ended_its_output(run, ca, contexts):
    async def handler(_request):
        return text_response(200, "fine")

    def ask(address):
        with connected(address, ca) as client:
            # The request and the end arrive together.
            if hasattr(socket, "TCP_CORK"):
                client.setsockopt(socket.IPPROTO_TCP, socket.TCP_CORK, 1)
            client.sendall(b"GET /livez HTTP/1.0\r\n\r\n")
            socket.socket.shutdown(client, socket.SHUT_WR)
            return client.recv(4_096)

    async def scenario():
        server = HttpServer(handler, tls=contexts)
        address = await server.start("127.0.0.1:0")
        assert b"fine" in await asyncio.to_thread(ask, address)
        await server.stop(1)

    run(scenario())
