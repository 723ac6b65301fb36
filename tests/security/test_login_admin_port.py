"""Who may read what on the admin port."""

from __future__ import annotations

import asyncio
import json
from contextlib import closing
from http.client import HTTPConnection, HTTPSConnection

from logd.http.endpoints import Endpoints
from logd.http.messages import Request
from logd.http.sync_times import SyncTimes
from logd.http.watch import NodeWatch
from logd.model.access import CLUSTER_NAME, Operation, Resource, Rule
from logd.node.audit import NO_LOGIN
from tests.support.certificates import Authority
from tests.support.logins import EXPOSED, EXPOSED_ADMIN, LOCAL, basic, denials, node_at, set_mode


async def status(node, path, tls=None, **headers):
    def get():
        at = "127.0.0.1:" + node.config.listeners.admin.rpartition(":")[2]
        with closing(HTTPSConnection(at, context=tls) if tls else HTTPConnection(at)) as client:
            client.request("GET", path, headers=headers)
            response = client.getresponse()
            response.read()
            assert ("WWW-Authenticate" in response.headers) == (response.status == 401)
            return response.status

    return await asyncio.to_thread(get)


async def allow_describe(node, principal):
    rule = Rule(principal, Operation.DESCRIBE, Resource.CLUSTER, CLUSTER_NAME)
    await node.services.security.change_acls(LOCAL, [rule])


async def test_on_loopback_metrics_refuse_a_foreign_host(tmp_path):
    async with node_at(tmp_path) as node:
        for host in ("localhost", "LOCALHOST:1", "127.0.0.1:1", "[::1]:1"):
            assert await status(node, "/metrics", Host=host) == 200
        for host in ("page.example", "localhost.example", "127.0.0.1.example:1"):
            assert await status(node, "/metrics", Host=host) == 403
        await set_mode(node, "report")
        assert await status(node, "/metrics", Host="page.example") == 403
        assert await status(node, "/metrics", Host="host.docker.internal") == 200
        assert await status(node, "/livez", Host="proxy.example") == 200
        await set_mode(node, "enforced")
        for path in ("/metrics", "/livez"):
            assert await status(node, path, Host="page.example") == 403
            for host in ("host.docker.internal", "node.localhost:1"):
                assert await status(node, path, Host=host) == 200


async def test_beyond_loopback_metrics_need_a_right_and_probes_do_not(tmp_path):
    async with node_at(tmp_path, EXPOSED_ADMIN) as node:
        await set_mode(node, "report")
        assert await status(node, "/metrics") == 200
        assert denials(node) == [("User:ANONYMOUS", NO_LOGIN)]
        await set_mode(node, "enforced")
        assert await status(node, "/livez", Host="node.example") == 200
        assert await status(node, "/metrics") == 401
        assert await status(node, "/metrics", Authorization=basic()) == 403
        await allow_describe(node, "User:ann")
        assert await status(node, "/metrics", Authorization=basic()) == 200
        assert await status(node, "/metrics", Authorization=basic("ann", "wrong")) == 401


async def test_a_certificate_logs_in_and_a_starting_node_tells_nothing(tmp_path):
    authority = Authority(tmp_path)
    settings = {"listeners.admin": EXPOSED, "tls.client_certificates": "admin"}
    async with node_at(tmp_path / "d", settings | authority.node().settings()) as node:
        await allow_describe(node, "User:bob")
        for name, expected in (("bob", 200), ("eve", 403), ("ann", 401)):
            tls = authority.context(authority.user(name))
            assert await status(node, "/metrics", tls) == expected

        starting = Endpoints(NodeWatch(node.config, node.ports, SyncTimes(), version=""))
        assert (await starting(Request("GET", "/metrics", ""))).status == 503
        reasons = json.loads((await starting(Request("GET", "/readyz", ""))).body)["reasons"]
        assert reasons[0] == {"name": "starting", "message": ""}
