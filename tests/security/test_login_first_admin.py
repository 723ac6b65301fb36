"""The two ways to a first administrator: a password file, and the socket file."""

from __future__ import annotations

import os
import socket
import subprocess
from urllib.parse import quote

import grpc.aio
import pytest
from logd_wire.errors import AuthenticationError, AuthError, ConfigError

from logd.metadata import ClusterImage
from logd.node.logins.founding import Founding, read_password
from logd.node.logins.origin import Origin
from logd.runtime.adapters import SystemRng
from logd.testing import run
from tests.support.logins import node_at, set_mode, who

SETTING = "security.admin_password_file"


@pytest.fixture
def secret(tmp_path):
    (tmp_path / "secret").write_text("right\n")
    return tmp_path / "secret"


@pytest.mark.parametrize("text", [" pä ", " pä \n", " pä \r\n", "\ufeff pä \r\n\r\n"])
@pytest.mark.parametrize("encoding", ["utf-8", "utf-16"])
def test_only_line_endings_and_a_byte_order_mark_are_dropped(secret, text, encoding):
    secret.write_bytes(text.encode(encoding))
    assert read_password(str(secret)) == " pä "


@pytest.mark.parametrize(
    ("content", "problem"),
    [
        (b"\n", "empty"),
        (b"a\nb", "not one line"),
        (b"\xff", "not UTF-8"),
        (b"a" * 1025, "too long"),
    ],
    ids=range(4),
)
def test_an_unusable_password_file_is_refused(secret, content, problem):
    secret.write_bytes(content)
    with pytest.raises(ConfigError, match=f"{SETTING}: .* is {problem}"):
        read_password(str(secret))


async def test_a_start_without_its_file_founds_nothing(tmp_path, secret):
    with pytest.raises(ConfigError, match="No such file"):
        await node_at(tmp_path / "d", {SETTING: f"{secret}.missing"}).__aenter__()
    async with node_at(tmp_path / "d", {SETTING: str(secret)}, enforced=False) as node:
        assert node.services.logins.mode == "enforced"


def test_no_node_serves_before_it_knows_that_the_cluster_is_secured(secret):
    async def scenario(cluster):
        async def assert_secured(node):
            logins = cluster.processes[node].node.services.logins
            assert logins.mode == "enforced"
            login = await logins.with_password(Origin("", True), "admin", b"right")
            await cluster.admin(node=node, principal=login.caller.principal).describe_cluster()

        await assert_secured(1)
        secret.unlink()
        await cluster.add(4, peers=[1])
        await assert_secured(4)
        await set_mode(cluster.processes[3].node, "open")
        await cluster.stop(3)
        await set_mode(cluster.process.node, "enforced")
        await cluster.restart(3)
        await assert_secured(3)
        with pytest.raises(AuthenticationError):
            await cluster.admin().describe_cluster()
        with pytest.raises(AuthError, match="User:ann may not"):
            await cluster.admin(principal="User:ann").create_topic("t")

    run(scenario, nodes=3, config={SETTING: str(secret)})


def test_an_open_cluster_stops_a_founder_with_the_file_and_warns_others(secret, caplog):
    founding = Founding(str(secret), SystemRng())
    founding.check(ClusterImage())
    assert "the cluster is open" in caplog.text
    founding.prepare()
    with pytest.raises(ConfigError, match="so it is open"):
        founding.check(ClusterImage())


async def who_at(path):
    async with grpc.aio.insecure_channel(f"unix:{quote(str(path))}") as channel:
        return await who(channel)


async def test_the_socket_file_is_private_replaces_a_stale_one_and_goes(tmp_path_factory):
    directory = tmp_path_factory.mktemp("ä %41?#")
    path = directory / "local.sock"
    with socket.socket(socket.AF_UNIX) as killed:
        killed.bind(str(path))
    mask = os.umask(0)
    try:
        async with node_at(directory):
            assert path.stat().st_mode & 0o077 == 0
            assert await who_at(path) == "Node:1"
            subprocess.run(["cp", "-a", directory, f"{directory}-copy"], check=True)
    finally:
        os.umask(mask)
    assert not path.exists()


async def test_a_node_serves_without_a_socket_file_that_it_cannot_have(tmp_path_factory, caplog):
    root = tmp_path_factory.mktemp("s")
    reasons = {
        "x" * 108: "longer than 107 bytes",
        "missing/s": "No such file",
        "a/meta.json": "another kind of file",
        "a/local.sock": "another process listens",
    }
    async with node_at(root / "a"):
        for path, reason in reasons.items():
            async with node_at(root / "b", {"listeners.local": str(root / path)}, enforced=False):
                assert reason in caplog.text
        assert await who_at(root / "a/local.sock") == "Node:1"
