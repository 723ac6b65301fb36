"""The tutorial and the guide to `Admin` run as written, and print what they show."""

from __future__ import annotations

import pytest

from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import ROOT, free_ports
from tests.support.reader import Reader, shows


@pytest.mark.timeout(300)
def test_the_tutorial(tmp_path):
    port = free_ports(9)
    page = (ROOT / "docs/tutorial.md").read_text()
    # The tests of the wheels cover the install.
    page = page.partition('pip install "$LOGD" pytest\n```')[2]
    page = page.replace("logd serve --dev\n", f"logd serve --dev --port {port} --console-port 0\n")
    page = page.replace("logd dev up\n", f"logd dev up --base-port {port} --console-port 0\n")
    one_node, three_nodes = page.split("Stop the worker and the node with Ctrl-C.")
    environ = clean_environ(tmp_path) | {
        "XDG_STATE_HOME": str(tmp_path),
        "LOGD_BOOTSTRAP": f"127.0.0.1:{port}",
        "LOGD__LISTENERS__ADMIN": "127.0.0.1:0",
        "LOGD__LISTENERS__KAFKA": "127.0.0.1:0",
        "LOGD__LISTENERS__AMQP": "127.0.0.1:0",
    }
    (folder := tmp_path / "shop").mkdir()
    with Reader(folder, environ) as reader:
        reader.follow(one_node)
        reader.press_ctrl_c()
        try:
            reader.follow(three_nodes)
        finally:
            Shell(environ).process("dev", "down", "--delete", "-y")


def test_the_guide_to_admin(tmp_path):
    page = (ROOT / "docs/streams/admin.md").read_text()
    with serve() as node, Reader(tmp_path, clean_environ(tmp_path)) as reader:
        reader.follow(page.replace("localhost:7171", node.grpc))


def test_other_output_than_the_shown_is_seen():
    assert shows("ID  STATE\n1 passed in …\n", "ID STATE\r\n1 passed in 0.3s\r\n")
    assert not shows("1 passed in …", "1 failed in 0.3s")
    assert not shows("tea", "tea\ntea")
