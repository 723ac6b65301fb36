"""The ways from bullmq-logd to a node: its own HTTP/2 server, grpcio, TLS and slow links."""

import asyncio
import socket

import pytest

from logd.rpc.http2.opening import OPENING_BYTES_MAX, is_own_plaintext, is_own_tls
from tests.support.bullmq import PATIENCE_S, PROGRAMS, run, running
from tests.support.certificates import Authority
from tests.support.nodes import RealNode
from tests.support.proxy import Proxy
from tests.unit.client.test_http2 import GRPC, HEADERS, headers
from tests.unit.client.test_http2_channel import peer

ROUND_TRIP = PROGRAMS / "round-trip.mts"
TRAFFIC = PROGRAMS / "traffic.mts"


def secured(folder):
    """A node that demands a certificate, and the variables of a client that has one."""
    authority = Authority(folder / "tls")
    node, ann = RealNode(folder / "data", settings=authority.node().environment()), authority.user()
    node.set("LOGD__TLS__CLIENT_CERTIFICATES", "grpc")
    files = {"LOGD_SSL_CAFILE": ann.ca, "LOGD_SSL_CERTFILE": ann.cert, "LOGD_SSL_KEYFILE": ann.key}
    return node, files | {"LOGD_BOOTSTRAP": node.address}


@pytest.mark.parametrize(("protocol", "is_own"), [("", is_own_plaintext), ("SSL", is_own_tls)])
def test_a_node_knows_the_package_by_its_first_bytes(protocol, is_own):
    with socket.create_server(("127.0.0.1", 0)) as server:
        server.settimeout(PATIENCE_S)
        address, opening = f"127.0.0.1:{server.getsockname()[1]}", b""
        with (
            running(ROUND_TRIP, "q", LOGD_BOOTSTRAP=address, LOGD_SECURITY_PROTOCOL=protocol),
            server.accept()[0] as accepted,
        ):
            while is_own(opening) is None and (more := accepted.recv(OPENING_BYTES_MAX)):
                opening += more
    assert is_own(opening)


@pytest.mark.parametrize("fields", [{":status": "404"}, GRPC | {"grpc-status": "12"}])
async def test_a_proxy_without_a_route_is_asked_until_the_timeout(fields):
    def reply(_, kind, stream):
        return kind == HEADERS and headers(stream, fields, last=True)

    async with peer(reply) as proxy:
        said = await asyncio.to_thread(run, ROUND_TRIP, "q", "1000", LOGD_BOOTSTRAP=proxy.address)
    assert said.startswith("LogdError: gave up ")


def test_mutual_tls_carries_large_jobs_and_refuses_a_client_without_a_certificate(tmp_path):
    node, variables = secured(tmp_path)
    with node:
        assert run(TRAFFIC, "10", **variables) == "whole\n"
        variables |= {"LOGD_SSL_CERTFILE": "", "LOGD_SSL_KEYFILE": ""}
        assert run(ROUND_TRIP, "q", "300", **variables).startswith("LogdError: gave up ")


@pytest.mark.long
def test_a_slow_and_distant_link_carries_large_jobs(tmp_path):
    node = RealNode(tmp_path / "data")
    with Proxy(node.port, round_trip_s=0.3, up=250_000, down=250_000) as link:
        node.set("LOGD__LISTENERS__ADVERTISED", link.address)
        with node:
            assert run(TRAFFIC, "2", LOGD_BOOTSTRAP=link.address) == "whole\n"
