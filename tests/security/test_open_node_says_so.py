"""TLS without logins keeps nobody out, and the log says so."""

from __future__ import annotations

import pytest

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
