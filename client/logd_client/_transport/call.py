"""One gRPC call on an HTTP/2 stream: its messages in both directions, and its status. No I/O."""

from __future__ import annotations

import binascii
import math
from collections import deque
from collections.abc import Mapping
from typing import Final
from urllib.parse import unquote

from logd_wire.http2.frames import END_STREAM, Piece
from logd_wire.http2.multiplexer import PREFIX, VIEW_BYTES_MIN, StreamState
from logd_wire.http2.status import ERROR_TRAILER, Code, Status

from logd_client._transport.api import Assemble

#: gRPC's mapping. Any other status is UNKNOWN.
_BY_HTTP_STATUS: Final = {
    b"400": Code.INTERNAL,
    b"401": Code.UNAUTHENTICATED,
    b"403": Code.PERMISSION_DENIED,
    b"404": Code.UNIMPLEMENTED,
    **dict.fromkeys((b"429", b"502", b"503", b"504"), Code.UNAVAILABLE),
}
_BY_NUMBER: Final = {b"%d" % code: code for code in Code}
_OK: Final = Status(Code.OK)


class Call(StreamState):
    """The state of one call. `Http2` moves it on."""

    __slots__ = (
        "_has_headers",
        "_missing",
        "_pieces",
        "_prefix",
        "assemble",
        "headers",
        "is_unary",
        "messages",
        "moved_at",
        "status",
    )

    def __init__(self, headers: bytes, *, is_unary: bool) -> None:
        super().__init__(END_STREAM if is_unary else 0)
        self.headers = headers
        self.assemble: Assemble = b"".join
        #: Whether its first message is also its last.
        self.is_unary = is_unary
        #: Received and not read. They stay readable after the end.
        self.messages: deque[bytes] = deque()
        #: None until it has ended.
        self.status: Status | None = None
        #: When a part of a message has last arrived, here or at the peer. The driver sets it.
        self.moved_at = -math.inf
        self._has_headers = False
        self._prefix = b""
        self._missing = 0
        self._pieces: list[Piece] = []

    def on_data(self, data: Piece, message_bytes_max: int) -> Status | None:
        """Take bytes of the response in. Returns a status if they end the call."""
        if not self._has_headers:
            return Status(Code.INTERNAL, "the response has no headers")
        while data:
            if not self._missing:
                wanted = PREFIX.size - len(self._prefix)
                self._prefix += data[:wanted]
                if len(self._prefix) < PREFIX.size:
                    break
                is_compressed, size = PREFIX.unpack(self._prefix)
                if is_compressed:
                    return Status(Code.INTERNAL, "a message is compressed, which was not offered")
                if size > message_bytes_max:
                    details = f"Received message larger than max ({size} vs. {message_bytes_max})"
                    return Status(Code.RESOURCE_EXHAUSTED, details)
                self._prefix, self._missing, data = b"", size, data[wanted:]
            piece, data = data[: self._missing], data[self._missing :]
            self._add(piece)
        return None

    def _add(self, piece: Piece) -> None:
        pieces = self._pieces
        self._missing -= len(piece)
        if not self._missing:
            pieces.append(piece)
            self.messages.append(self.assemble(pieces))
            pieces.clear()
        elif len(piece) >= VIEW_BYTES_MIN:
            pieces.append(piece)
        elif pieces and isinstance(pieces[-1], bytearray):
            pieces[-1] += piece
        else:
            pieces.append(bytearray(piece))

    def on_headers(self, fields: Mapping[bytes, bytes], *, is_last: bool) -> Status | None:
        """Take headers or trailers in. Returns a status if they end the call."""
        if is_last and b"grpc-status" in fields:
            status = _status_of(fields)
            if status is _OK and (self._missing or self._prefix):
                return Status(Code.INTERNAL, "the response ends inside of a message")
            return status
        if not self._has_headers:
            http = fields.get(b":status", b"none")
            if http.startswith(b"1") and not is_last:
                return None
            if http != b"200":
                code, text = _BY_HTTP_STATUS.get(http, Code.UNKNOWN), http.decode("latin-1")
                return Status(code, f"Received http2 header with status: {text}", http_status=text)
            if not fields.get(b"content-type", b"").startswith(b"application/grpc"):
                return Status(Code.UNKNOWN, "the response is not gRPC")
            self._has_headers = True
        return Status(Code.UNKNOWN, "the response has no status") if is_last else None

    def end(self, status: Status) -> None:
        self.status = status
        self.unsent.clear()
        self._pieces.clear()


def _status_of(trailers: Mapping[bytes, bytes]) -> Status:
    code = _BY_NUMBER.get(trailers[b"grpc-status"], Code.UNKNOWN)
    if code is Code.OK:
        return _OK
    details = unquote(trailers.get(b"grpc-message", b"").decode(errors="replace"))
    error = trailers.get(ERROR_TRAILER.encode())
    try:
        # Senders may leave the padding out.
        return Status(code, details, None if error is None else binascii.a2b_base64(error + b"=="))
    except binascii.Error:
        return Status(code, details)
