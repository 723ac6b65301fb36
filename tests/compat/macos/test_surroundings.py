"""Sockets without inodes, ports that can be bound twice, and the files of Finder."""

import os
import socket
from types import SimpleNamespace

import pytest
from logd_client import _fork
from logd_client._transport.sockets import Duplicate, Socket
from logd_wire.errors import ConfigError

from logd.backups.folder import Folder
from logd.cli.exits import UsageProblem
from logd.cli.local import console_socket
from logd.cli.local.cluster import _can_be_bound
from logd.node.network.accepting import listen_on
from logd.platform.ports import check_not_served
from logd.storage.data_dir import _refuse_emptied, _refuse_orphans
from logd.storage.real_files import RealFiles
from tests.unit.client.test_fork import in_child

pytestmark = pytest.mark.filterwarnings("ignore:This process:DeprecationWarning")
HOST = "127.0.0.1"


@pytest.fixture
def no_inodes(monkeypatch):
    def fstat(descriptor):
        os.fstat(descriptor)
        return SimpleNamespace(st_ino=0)

    monkeypatch.setattr(_fork, "os", SimpleNamespace(fstat=fstat, dup2=os.dup2))
    monkeypatch.setattr(_fork, "_sockets", {})


@pytest.mark.usefixtures("no_inodes")
def test_a_child_gives_up_only_the_clients_open_sockets():
    kept, closed = Socket(socket.AF_INET), Socket(socket.AF_INET)
    kept.bind((HOST, 0))
    dropped, pipe = Duplicate(kept), _fork.duplicate(kept.fileno())
    os.close(pipe)
    _fork.forget_closed()
    closed.close()
    del dropped
    assert list(_fork._sockets) == [kept.fileno()]
    with socket.create_server((HOST, 0)) as listener:
        assert in_child(listener.getsockname)[1] == str(listener.getsockname())
        assert in_child(kept.getsockname)[1] != str(kept.getsockname())
    kept.close()


@pytest.fixture
def permissive_bind(monkeypatch):
    """SO_REUSEADDR binds beside a listener."""
    real = socket.socket.bind

    def bind(self, address):
        if self.getsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR):
            self.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEPORT, 1)
        real(self, address)

    monkeypatch.setattr(socket.socket, "bind", bind)
    monkeypatch.setattr("logd.platform.ports.IS_LINUX", False)


@pytest.mark.usefixtures("permissive_bind")
def test_a_port_is_left_to_its_listener():
    with socket.create_server((HOST, 0)) as other:
        port = other.getsockname()[1]
        assert not _can_be_bound(port)
        with pytest.raises(OSError, match="in use"):
            listen_on(socket.socket(), (HOST, port), 1)
        with pytest.raises(OSError, match="in use"):
            console_socket.listen(HOST, port)
        with pytest.raises(OSError, match="in use"):
            check_not_served(socket.AF_INET, ("0.0.0.0", port))


@pytest.mark.usefixtures("permissive_bind")
def test_ended_connections_do_not_hold_a_port():
    with socket.create_server((HOST, 0)) as earlier:
        address = earlier.getsockname()
        with socket.create_connection(address):
            earlier.accept()[0].close()
    with listen_on(socket.socket(), address, 1) as again:
        assert again.getsockname() == address


def test_a_backup_passes_over_system_files_and_names_others(tmp_path):
    for name in (".DS_Store", "._x", "Thumbs.db", "Desktop.ini", ".bashrc"):
        (tmp_path / name).touch()
    folder = Folder(tmp_path)
    with pytest.raises(UsageProblem, match=r"such as '\.bashrc'"), folder.locked(writes=True):
        folder.begin("c")
    (tmp_path / ".bashrc").unlink()
    with folder.locked(writes=True):
        folder.begin("c")
    assert folder.cluster_id() == "c"


def test_a_system_file_is_not_taken_for_a_partition(tmp_path):
    (tmp_path / "partitions").mkdir()
    (tmp_path / "partitions/.DS_Store").touch()
    files = RealFiles(tmp_path)
    _refuse_orphans(files)
    with pytest.raises(ConfigError, match="has lost its ledger"):
        _refuse_emptied(files, SimpleNamespace(has_raft_state=True))
