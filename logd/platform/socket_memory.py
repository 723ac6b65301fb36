"""What the kernel holds for a TCP socket, and bounds on that. Only Linux tells, or is bounded."""

from __future__ import annotations

import socket
from contextlib import suppress
from struct import Struct
from typing import Final

from logd.platform.system import IS_LINUX

_TCP_NOTSENT_LOWAT: Final = 25
_SO_MEMINFO: Final = 55
_SO_BUF_LOCK: Final = 72
#: `SK_MEMINFO_RMEM_ALLOC` and `SK_MEMINFO_WMEM_QUEUED`.
_MEMORY: Final = Struct("=I16xI")
_LINGER_NO_TIME: Final = Struct("ii").pack(1, 0)


def queued_bytes(connected: socket.socket) -> tuple[int, int]:
    """The memory of its unread input, and of the output that its peer has not acknowledged."""
    if IS_LINUX:
        # Sandboxes with a network stack of their own refuse the options of this module.
        with suppress(OSError):
            return _MEMORY.unpack(
                connected.getsockopt(socket.SOL_SOCKET, _SO_MEMINFO, _MEMORY.size)
            )
    return 0, 0


def limit_unsent(connected: socket.socket, bytes_max: int) -> None:
    """Bound the output that waits for the peer's window, not what is in flight; 0: no bound."""
    _set(connected, socket.IPPROTO_TCP, _TCP_NOTSENT_LOWAT, bytes_max)


def limit_unread(connected: socket.socket, bytes_max: int) -> None:
    """Bound the input that it holds; 0: the kernel sizes that again, from Linux 5.14 on."""
    if bytes_max:
        # The kernel doubles the value.
        _set(connected, socket.SOL_SOCKET, socket.SO_RCVBUF, bytes_max // 2)
    else:
        _set(connected, socket.SOL_SOCKET, _SO_BUF_LOCK, 0)


def discard_on_close(connected: socket.socket) -> None:
    """Otherwise the kernel keeps the output of a closed socket for minutes."""
    _set(connected, socket.SOL_SOCKET, socket.SO_LINGER, _LINGER_NO_TIME)


def _set(connected: socket.socket, level: int, option: int, value: int | bytes) -> None:
    if IS_LINUX:
        with suppress(OSError):
            connected.setsockopt(level, option, value)
