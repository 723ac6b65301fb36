"""Moving bytes between a socket and `Http2`, on the loop or on a caller's thread."""

from __future__ import annotations

from contextlib import suppress
from typing import Final, Protocol

from logd_wire.http2 import frames
from logd_wire.http2.frames import Piece, after
from logd_wire.platform.sockets import NO_SIGNAL

from logd_client._transport.call import Call
from logd_client._transport.http2 import Http2
from logd_client._transport.sockets import Socket

_PIECES_MAX: Final = 1024
#: No error, and no stream that the server has begun.
_GOAWAY: Final = frames.frame(frames.GOAWAY, 0, 0, bytes(8))


class Cipher(Protocol):
    """See `Tls`, whose module only clients with TLS import."""

    is_established: bool

    def decrypt(self, received: bytes) -> bytes: ...
    def encrypt(self, pieces: list[Piece]) -> list[Piece]: ...


class Wire:
    """A socket with its TLS session and its HTTP/2 machine. It never waits."""

    def __init__(self, connected: Socket, tls: Cipher | None, http2: Http2) -> None:
        self.http2 = http2
        self._socket = connected
        self._tls = tls
        #: What the socket has not taken yet.
        self._backlog: list[Piece] = []

    def _recv(self, bytes_max: int) -> bytes:
        """Bytes for the machine. Raises BlockingIOError, and OSError at the end."""
        received = self._socket.recv(bytes_max)
        if not received:
            raise ConnectionError("Socket closed")
        return received if self._tls is None else self._tls.decrypt(received)

    def _write(self, call: Call, message: bytes) -> bool:
        """Whether `message` has left at once. If not, `_send` goes on. Raises OSError."""
        frame = None if self._backlog else self.http2.sole_frame(call, message)
        if frame is None:
            self.http2.write(call, message)
            return False
        if self._tls is not None:
            frame = b"".join(self._tls.encrypt([frame]))
        try:
            sent = self._socket.send(frame, NO_SIGNAL)
        except BlockingIOError:
            sent = 0
        if sent < len(frame):
            self._backlog = [frame[sent:]]
        return not self._backlog

    def _send(self) -> None:
        """Make one system call. The rest waits in the backlog, so that others get the loop."""
        pieces = self._backlog or self._outgoing()
        if pieces:
            try:
                sent = self._socket.sendmsg(pieces[:_PIECES_MAX], (), NO_SIGNAL)
            except BlockingIOError:
                sent = 0
            self._backlog = after(pieces, sent) or self._outgoing()

    def _send_goaway(self) -> None:
        """Announce the close, unless that would mean waiting or breaking into a frame."""
        if self._socket.is_open and self.http2.is_ready and not self._backlog:
            with suppress(OSError):
                data = _GOAWAY if self._tls is None else b"".join(self._tls.encrypt([_GOAWAY]))
                self._socket.send(data, NO_SIGNAL)

    def _outgoing(self) -> list[Piece]:
        if self._tls is None:
            return self.http2.outgoing()
        return self._tls.encrypt(self.http2.outgoing() if self._tls.is_established else [])


def reason_of(error: Exception) -> str:
    return str(getattr(error, "strerror", None) or error)
