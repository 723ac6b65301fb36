"""An open node says so: TLS without logins in its log, and a plain listener in its status."""

from __future__ import annotations

import pytest
from logd_client import aio

from tests.support.certificates import Authority
from tests.support.logins import EXPOSED, node_at


@pytest.mark.parametrize(
    ("settings", "warns"),
    [
        ({}, True),
        ({"listeners.admin": "127.0.0.1:0"}, False),
        ({"security.insecure": "true"}, False),
        ({"security.admin_password_file": "{}/secret"}, False),
    ],
)
async def test_a_tls_listener_of_an_open_cluster_gets_a_warning(tmp_path, caplog, settings, warns):
    (tmp_path / "secret").write_text("right")
    flags = Authority(tmp_path).node().settings() | {"listeners.admin": EXPOSED}
    flags |= {name: value.format(tmp_path) for name, value in settings.items()}
    async with node_at(tmp_path / "d", flags, enforced=False):
        assert ("`logd security enforce`" in caplog.text) is warns


@pytest.mark.parametrize("listener", ["kafka", "amqp", "schema_registry"])
async def test_the_status_has_each_listener_that_is_exposed_without_tls(tmp_path, listener):
    flags = {f"listeners.{listener}": EXPOSED, "security.insecure": "true"}
    async with (
        node_at(tmp_path / "d", flags, enforced=False) as node,
        aio.Admin(node.config.listeners.grpc) as admin,
    ):
        found = (await admin.describe_security()).listeners
    assert [each.name for each in found if each.exposed and not each.tls] == [listener]
