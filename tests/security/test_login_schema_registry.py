"""TLS and logins on the port of the schema registry."""

from __future__ import annotations

from asyncio import to_thread

import pytest
from logd_wire.errors import InvalidConfigError

from logd.model.node_config import load_node_config
from tests.support.certificates import Authority
from tests.support.logins import EXPOSED, LOCAL, basic, node_at, set_user
from tests.support.registry_http import Rest
from tests.support.rights import rule

SETTING = "listeners.schema_registry"
CHANGE = "PUT /config", {"compatibility": "FULL"}


def client_of(node, tls=None):
    return Rest(node.config.listeners.schema_registry, tls)


async def test_mode_enforced_wants_a_login_and_a_right(tmp_path):
    async with node_at(tmp_path, {SETTING: "127.0.0.1:0"}) as node:
        rest = client_of(node)
        for login in ({}, {"Authorization": basic("ann", "wrong")}):
            assert await to_thread(rest, "GET /subjects", **login) == "401"
            assert rest.headers["WWW-Authenticate"].startswith("Basic")
        assert await to_thread(rest, "GET /subjects", Authorization=basic(), Host="a.example") == []
        assert await to_thread(rest, *CHANGE, Authorization=basic()) == "40301"
        await node.services.security.change_acls(LOCAL, [rule("ALL cluster")])
        assert await to_thread(rest, *CHANGE, Authorization=basic()) == CHANGE[1]


async def test_beyond_loopback_it_needs_tls_and_a_login_in_every_mode(tmp_path):
    with pytest.raises(InvalidConfigError, match=r"schema_registry .* has no TLS"):
        load_node_config(flags={SETTING: EXPOSED})
    authority = Authority(tmp_path)
    settings = {SETTING: EXPOSED} | authority.node().settings()
    async with node_at(tmp_path / "d", settings, enforced=False) as node:
        rest = client_of(node, authority.context())
        await set_user(node)
        assert await to_thread(rest, "GET /subjects") == "401"
        assert await to_thread(rest, "GET /subjects", Authorization=basic()) == []


async def test_insecure_serves_anybody_but_web_pages(tmp_path):
    settings = {SETTING: EXPOSED, "security.insecure": "true"}
    async with node_at(tmp_path, settings, enforced=False) as node:
        rest = client_of(node)
        assert await to_thread(rest, *CHANGE, Host="node1:8081") == CHANGE[1]
        assert await to_thread(rest, *CHANGE, Origin="http://page.example") == "403"


async def test_a_certificate_logs_in(tmp_path):
    authority = Authority(tmp_path)
    settings = {SETTING: "127.0.0.1:0", "tls.client_certificates": "schema_registry"}
    async with node_at(tmp_path / "d", settings | authority.node().settings()) as node:
        await node.services.security.change_acls(LOCAL, [rule("ALL cluster", "bob")])
        for name, expected in (("bob", CHANGE[1]), ("eve", "40301"), ("ann", "401")):
            rest = client_of(node, authority.context(authority.user(name)))
            assert await to_thread(rest, *CHANGE) == expected
