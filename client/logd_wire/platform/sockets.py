"""Flags, options and calls of sockets that not every system has."""

from __future__ import annotations

import _socket
import contextlib
import errno
import os
import select
import socket
import struct
import sys
from collections.abc import Callable, Iterable
from typing import Final

#: The flag of a send that raises no SIGPIPE. Where it is 0, see `suppress_sigpipe`.
NO_SIGNAL: Final = int(getattr(socket, "MSG_NOSIGNAL", 0))
#: The family of Unix sockets; None on Windows.
UNIX_FAMILY: Final[int | None] = getattr(socket, "AF_UNIX", None)
CAN_POLL: Final = hasattr(select, "poll")
#: How long a refusal takes beyond the round trip. Windows repeats a refused attempt to connect.
REFUSAL_SECONDS: Final = 2.5 if sys.platform == "win32" else 0.0

#: Of macOS. Python has no name for it.
_SO_NOSIGPIPE: Final = 0x1022
_TCP_USER_TIMEOUT: Final[int | None] = getattr(socket, "TCP_USER_TIMEOUT", None)
_TCP_INFO: Final = getattr(socket, "TCP_INFO", None) if sys.platform == "linux" else None
#: Of Linux's `tcp_info`: `tcpi_bytes_acked` and `tcpi_notsent_bytes`.
_PROGRESS: Final = struct.Struct("=120xQ16xI")
#: A send of joined pieces copies them, so it joins little more than a socket takes at once.
_JOINED_BYTES: Final = 256 * 1024
#: `os.strerror` does not know the codes of Windows's sockets.
_CONNECT_ERRORS: Final = {
    errno.ECONNREFUSED: "Connection refused",
    errno.ECONNRESET: "Connection reset by peer",
    errno.EHOSTUNREACH: "No route to host",
    errno.ENETUNREACH: "Network is unreachable",
    errno.ETIMEDOUT: "Connection timed out",
}

if sys.platform == "win32":

    class NativeSocket(_socket.socket):
        """A socket that gevent does not patch, with the `sendmsg` that Windows lacks."""

        def sendmsg(
            self, pieces: Iterable[bytes | bytearray | memoryview], _ancillary: object, flags: int
        ) -> int:
            joined = bytearray()
            for piece in pieces:
                joined += memoryview(piece)[: _JOINED_BYTES - len(joined)]
                if len(joined) == _JOINED_BYTES:
                    break
            return self.send(joined, flags)

    def native_pair() -> tuple[_socket.socket, _socket.socket]:
        """Return two connected sockets that gevent does not patch."""
        one, other = socket.socketpair()
        return _socket.socket(fileno=one.detach()), _socket.socket(fileno=other.detach())

    def poller(*descriptors: int) -> Callable[[float], object]:
        raise NotImplementedError("Windows has no poll")

else:
    NativeSocket = _socket.socket
    native_pair = _socket.socketpair

    def poller(*descriptors: int) -> Callable[[float], object]:
        """Return a call that waits so many milliseconds for input, and is true if there is some.

        It needs `CAN_POLL`.
        """
        watched = select.poll()
        for descriptor in descriptors:
            watched.register(descriptor, select.POLLIN)
        return watched.poll


def suppress_sigpipe(made: _socket.socket) -> None:
    """On macOS, keep the sends of this socket from raising SIGPIPE.

    Python ignores that signal, but an application may have restored its default.
    """
    if sys.platform == "darwin":
        # The option is refused once the peer has reset the connection.
        with contextlib.suppress(OSError):
            made.setsockopt(socket.SOL_SOCKET, _SO_NOSIGPIPE, 1)


def connect_error(code: int) -> OSError:
    """Return the error for a socket's SO_ERROR, in the same words on every system."""
    return OSError(code, _CONNECT_ERRORS.get(code) or os.strerror(code))


def limit_retransmission(connected: _socket.socket, seconds: float) -> None:
    """On Linux, give up bytes that stay unacknowledged for so long. After a close, the kernel would
    go on sending them for minutes, and they could arrive behind those of the next connection."""
    if _TCP_USER_TIMEOUT is not None:
        # A Unix socket lacks the option.
        with contextlib.suppress(OSError):
            connected.setsockopt(socket.IPPROTO_TCP, _TCP_USER_TIMEOUT, int(seconds * 1000))


def upload_progress(connected: _socket.socket) -> tuple[int, int]:
    """The bytes that the peer's host has acknowledged, and those that wait to leave this one.

    Both are 0 where the system does not tell.
    """
    acknowledged = waiting = 0
    if _TCP_INFO is not None:
        with contextlib.suppress(OSError, struct.error):
            info = connected.getsockopt(socket.IPPROTO_TCP, _TCP_INFO, _PROGRESS.size)
            acknowledged, waiting = _PROGRESS.unpack(info)
    return acknowledged, waiting
