"""What a node asks of macOS's kernel, which a stand-in answers as its manual says."""

import errno
import fcntl
import os
import resource
import runpy
import socket
from pathlib import Path

import pytest

from logd.app.assembly import running_node
from logd.model.node_config import load_node_config
from logd.platform import files, inner_sockets
from logd.platform.resources import allow_open_files
from tests.support.nodes import free_port

F_FULLFSYNC = 51


def syncs(monkeypatch, refusal=None):
    """The module as it is imported on macOS, and the list of the calls that it makes."""
    calls = []

    def control(descriptor, command):
        calls.append((descriptor, command))
        if refusal:
            raise OSError(refusal, os.strerror(refusal))

    monkeypatch.setattr(fcntl, "F_FULLFSYNC", F_FULLFSYNC, raising=False)
    monkeypatch.setattr(fcntl, "fcntl", control)
    monkeypatch.setattr(os, "fsync", lambda descriptor: calls.append((descriptor, "fsync")))
    return runpy.run_path(files.__file__), calls


@pytest.mark.parametrize("name", ["sync", "sync_data"])
def test_a_sync_is_a_full_one(name, monkeypatch):
    module, calls = syncs(monkeypatch)
    module[name](7)
    assert calls == [(7, F_FULLFSYNC)]


def test_a_file_system_without_full_syncs_gets_a_plain_one(monkeypatch):
    module, calls = syncs(monkeypatch, errno.ENOTSUP)
    module["sync"](7)
    assert calls == [(7, F_FULLFSYNC), (7, "fsync")]


@pytest.mark.parametrize("code", [errno.EIO, errno.ENOSPC])
def test_a_failed_full_sync_is_not_hidden(code, monkeypatch):
    module, calls = syncs(monkeypatch, code)
    with pytest.raises(OSError, match=os.strerror(code)):
        module["sync"](7)
    assert calls == [(7, F_FULLFSYNC)]


def test_reserved_space_is_no_hole_and_keeps_what_was_written(tmp_path, monkeypatch):
    monkeypatch.delattr(os, "posix_fallocate", raising=False)
    path, size = tmp_path / "ledger", 2_500_000
    path.write_bytes(b"line")
    with path.open("r+b") as file:
        files.allocate(file.fileno(), size)
        files.allocate(file.fileno(), 2)
    assert path.read_bytes() == b"line".ljust(size, b"\0")
    assert path.stat().st_blocks * 512 >= size


@pytest.mark.parametrize(
    ("soft", "hard", "raised"),
    [
        (256, resource.RLIM_INFINITY, 10_240),
        (20_000, resource.RLIM_INFINITY, 20_000),
        (256, 1_000_000, 10_240),
        (256, 4_096, 4_096),
    ],
)
def test_open_files_rise_to_what_the_kernel_grants(soft, hard, raised, monkeypatch):
    limits = [(soft, hard)]

    def set_limit(_, wanted):
        if not 0 <= wanted[0] <= 24_576:
            raise ValueError("current limit exceeds maximum limit")
        limits.append(wanted)

    monkeypatch.setattr(resource, "getrlimit", lambda _: limits[-1])
    monkeypatch.setattr(resource, "setrlimit", set_limit)
    allow_open_files()
    assert limits[-1] == (raised, hard)


def test_inner_sockets_fit_under_a_long_temporary_folder(tmp_path, monkeypatch):
    monkeypatch.setattr("tempfile.tempdir", str(tmp_path / ("x" * 80)))
    sockets = inner_sockets.FolderSockets()
    path = Path(sockets.address.removeprefix("unix:"))
    with socket.socket(socket.AF_UNIX) as server, socket.socket(socket.AF_UNIX) as client:
        server.bind(str(path))
        server.listen()
        address = sockets.connect(client)
        accepted, peer = server.accept()
        accepted.close()
    assert address == f"unix:{peer}" and len(str(path)) < 104
    assert list(path.parent.iterdir()) == [path]
    inner_sockets.FolderSockets().close()
    assert path.exists(), "the folder of a living process stays"
    sockets.close()
    assert not path.parent.exists()


async def test_no_port_is_bound_twice(tmp_path, monkeypatch):
    bound, bind = [], socket.socket.bind

    def bind_once(made, address):
        if any(each.fileno() >= 0 and each.getsockname() == address for each in bound):
            raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))
        bind(made, address)
        bound.append(made)

    peer = f"127.0.0.1:{free_port()}"
    monkeypatch.setattr(socket.socket, "bind", bind_once)
    monkeypatch.setattr("logd.node.network.reserved_ports.CAN_BIND_TWICE", False)
    listeners = {"grpc": "127.0.0.1:0", "peer": peer, "admin": "", "local": ""}
    flags = {f"listeners.{name}": address for name, address in listeners.items()}
    flags |= {"node.data_dir": str(tmp_path), "cluster.peers": f"1@{peer}"}
    async with running_node(*load_node_config(flags=flags)) as node:
        listening = {each.getsockname()[1] for each in bound if each.fileno() >= 0}
    addresses = (node.config.listeners.grpc, peer)
    assert listening >= {int(address.rpartition(":")[2]) for address in addresses}
