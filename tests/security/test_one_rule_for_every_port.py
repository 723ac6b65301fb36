"""Beyond loopback a port needs TLS and authentication, and a rule is applied or refused."""

from __future__ import annotations

import pytest
from logd_client import Acl, AuthenticationError, InvalidRequestError, aio
from logd_wire.errors import InvalidConfigError

from logd.kafka.errors import Code
from logd.model.node_config import load_node_config
from logd.model.security_settings import LISTENER_NAMES
from tests.security.test_login_admin_port import status
from tests.support.certificates import Authority
from tests.support.kafka import RawClient
from tests.support.logins import EXPOSED, basic, node_at, set_mode, set_user
from tests.support.nodes import free_port

ANN = {"sasl_plain_username": "ann", "sasl_plain_password": "right"}


def listening(name, address):
    flags = {f"listeners.{name}": address}
    return flags | {f"listeners.{name}_advertised": f"1@{address}"} if "outside" in name else flags


@pytest.mark.parametrize("host", ["0.0.0.0", "[::]", "node1"])
@pytest.mark.parametrize("name", LISTENER_NAMES)
def test_no_listener_starts_without_tls(name, host):
    flags = listening(name, f"{host}:1")
    tls = {"tls.cert": "c", "tls.key": "k", "tls.ca": "a"}
    others = ",".join(each for each in LISTENER_NAMES if each != name)
    for lacking in ({}, tls | {"tls.listeners": others}):
        with pytest.raises(InvalidConfigError, match=f"listeners.{name} is .*security.insecure"):
            load_node_config(flags=flags | lacking)
    for way_out in (tls, {"security.insecure": "true"}, listening(name, "127.0.0.1:1")):
        load_node_config(flags=flags | way_out)


@pytest.mark.parametrize("name", ["grpc", "outside"])
async def test_logds_own_ports_need_a_login_in_every_mode(tmp_path, name):
    authority, port = Authority(tmp_path), free_port()
    settings = listening(name, EXPOSED.replace(":0", f":{port}")) | authority.node().settings()
    settings |= {"tls.optional_client_certificates": name}
    bob = authority.user("bob")

    async def who(**login):
        async with aio.Admin(f"localhost:{port}", ssl_cafile=authority.ca, **login) as admin:
            return (await admin.whoami()).principal

    async with node_at(tmp_path / "d", settings, enforced=False) as node:
        with pytest.raises(AuthenticationError, match="no user yet"):
            await who()
        assert await who(ssl_certfile=bob.cert, ssl_keyfile=bob.key) == "User:bob"
        await set_user(node)
        for mode in ("open", "report"):
            await set_mode(node, mode)
            for login in ({}, ANN | {"sasl_plain_username": "nobody"}):
                with pytest.raises(AuthenticationError):
                    await who(**login)
            assert await who(**ANN) == "User:ann"


async def test_on_the_admin_port_only_probes_need_no_login(tmp_path):
    authority = Authority(tmp_path)
    settings, tls = {"listeners.admin": EXPOSED} | authority.node().settings(), authority.context()
    async with node_at(tmp_path / "d", settings, enforced=False) as node:
        await set_user(node)
        assert await status(node, "/livez", tls) == 200
        for path in ("/metrics", "/api/overview"):
            assert await status(node, path, tls) == 401
            assert await status(node, path, tls, Authorization=basic()) == 200


async def test_a_rule_that_would_not_be_applied_is_refused(tmp_path):
    denial = Acl("User:ann", "ALL", "TOPIC", "t", permission="DENY")
    creation = {"resource_type": 2, "resource_name": "t", "resource_pattern_type": 3, "host": "*"}
    creation |= {"principal": "User:ann", "operation": 2, "permission_type": 2}
    async with (
        node_at(tmp_path, enforced=False) as node,
        aio.Admin(node.config.listeners.grpc) as admin,
    ):
        with pytest.raises(InvalidRequestError, match=r"mode is open.*logd security report"):
            await admin.create_acls([denial])
        kafka = await RawClient.connect(node.config.listeners.kafka)
        [result] = (await kafka.call("CreateAcls", 3, creations=[creation]))["results"]
        kafka.close()
        assert result["error_code"] == Code.SECURITY_DISABLED
        assert await admin.list_acls() == []

        await set_user(node, "root", super_user=True)
        await set_mode(node, "report")
        with pytest.raises(InvalidRequestError, match="super user"):
            await admin.create_acls([Acl("User:root", "ALL", "TOPIC", "t", permission="DENY")])
        await admin.create_acls([denial])
        await set_mode(node, "open")
        await admin.delete_acls([denial])
        assert await admin.list_acls() == []
