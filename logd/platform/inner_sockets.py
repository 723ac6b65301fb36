"""Unix sockets between two parts of one process, with addresses as gRPC writes them."""

from __future__ import annotations

import itertools
import os
import re
import shutil
import socket
import tempfile
from contextlib import suppress
from pathlib import Path
from typing import Final

from logd.platform.system import IS_LINUX

_ABSTRACT: Final = "unix-abstract:"
_FILE: Final = "unix:"
_FOLDER: Final = re.compile(r"logd-sockets-(\d{1,9})-\w+")
#: It leaves room in a socket's path, and gRPC would escape none of its characters.
_FITTING_PARENT: Final = re.compile(r"[\w/.-]{1,60}", re.ASCII)


class AbstractSockets:
    """Sockets without files, which only Linux has. A server listens at `address`."""

    def __init__(self) -> None:
        self.address = self._new_address()

    def connect(self, client: socket.socket) -> str:
        """Connect `client` to the server, and return the address that the server sees."""
        address = self._new_address()
        client.bind(address.replace(_ABSTRACT, "\0"))
        client.connect(self.address.replace(_ABSTRACT, "\0"))
        return address

    def close(self) -> None:
        """Nothing outlives the sockets."""

    def _new_address(self) -> str:
        return f"{_ABSTRACT}logd-{os.urandom(16).hex()}"


class FolderSockets:
    """Sockets in a temporary folder that only this user can enter. A server listens at `address`.

    The folder of a process that was killed stays until the next one is made.
    """

    def __init__(self) -> None:
        parent = tempfile.gettempdir()
        if not _FITTING_PARENT.fullmatch(parent):
            parent = "/tmp"
        _remove_orphans(Path(parent))
        self._folder = Path(tempfile.mkdtemp(prefix=f"logd-sockets-{os.getpid()}-", dir=parent))
        self._numbers = itertools.count()
        self.address = f"{_FILE}{self._folder}/server"

    def connect(self, client: socket.socket) -> str:
        """Connect `client` to the server, and return the address that the server sees."""
        path = self._folder / f"{next(self._numbers):x}"
        client.bind(str(path))
        # The socket keeps its address without the file.
        path.unlink()
        client.connect(self.address.removeprefix(_FILE))
        return f"{_FILE}{path}"

    def close(self) -> None:
        """Remove the folder; idempotent. Connections stay open."""
        shutil.rmtree(self._folder, ignore_errors=True)


def _remove_orphans(parent: Path) -> None:
    for folder in parent.glob("logd-sockets-*"):
        with suppress(OSError):
            named = _FOLDER.fullmatch(folder.name)
            if named and folder.lstat().st_uid == os.geteuid() and _has_ended(int(named[1])):
                shutil.rmtree(folder)


def _has_ended(pid: int) -> bool:
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return True
    return False


InnerSockets = AbstractSockets | FolderSockets


def inner_sockets() -> InnerSockets:
    """Return the kind that this system has. Raises OSError."""
    return AbstractSockets() if IS_LINUX else FolderSockets()
