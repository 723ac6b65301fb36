"""Whether another program serves a port, where `bind` does not tell."""

from __future__ import annotations

import errno
import os
import socket
from contextlib import suppress
from typing import Any, Final

from logd.platform.system import IS_LINUX

_LOOPBACKS: Final = {"0.0.0.0": ("127.0.0.1",), "::": ("127.0.0.1", "::1")}
_CONNECT_S: Final = 0.25


def check_not_served(family: int, address: tuple[Any, ...]) -> None:
    """Raise EADDRINUSE if a listener has the clients of `address`. Call it before `bind`.

    With SO_REUSEADDR, macOS binds one address beside another program's wildcard, and the reverse.
    Without that option it also refuses a port that only has ended connections.
    """
    host, port = address[:2]
    if IS_LINUX or not port or not _is_in_use(family, address):
        return
    if any(_accepts(each, port) for each in _LOOPBACKS.get(host, (host,))):
        raise OSError(errno.EADDRINUSE, os.strerror(errno.EADDRINUSE))


def _is_in_use(family: int, address: tuple[Any, ...]) -> bool:
    try:
        with socket.socket(family) as probe:
            probe.bind(address)
    except OSError as error:
        return error.errno == errno.EADDRINUSE
    return False


def _accepts(host: str, port: int) -> bool:
    with suppress(OSError), socket.create_connection((host, port), _CONNECT_S):
        return True
    return False
