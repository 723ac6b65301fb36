"""TLS between buffers. The socket stays a plain one, which a forked child can close in silence."""

from __future__ import annotations

import contextlib
import ssl
from typing import Final

from logd_wire.http2.frames import Piece

_RECORD_BYTES: Final = 16_384


class TlsSession:
    """One end of a TLS connection. Its methods raise ssl.SSLError, which is an OSError."""

    def __init__(self, context: ssl.SSLContext, host: str | None = None) -> None:
        """Without `host` it is the server's end."""
        self.is_established = False
        self._in, self._out = ssl.MemoryBIO(), ssl.MemoryBIO()
        self.session = context.wrap_bio(self._in, self._out, host is None, host)
        self._shake_hands()

    def _shake_hands(self) -> None:
        with contextlib.suppress(ssl.SSLWantReadError):
            self.session.do_handshake()
            if self.session.selected_alpn_protocol() != "h2":
                raise ConnectionError("the peer does not offer HTTP/2")
            self.is_established = True

    def decrypt(self, received: bytes) -> bytes:
        self._in.write(received)
        if not self.is_established:
            self._shake_hands()
        records = []
        with contextlib.suppress(ssl.SSLWantReadError, ssl.SSLZeroReturnError):
            while self.is_established and (record := self.session.read(_RECORD_BYTES)):
                records.append(record)
        return b"".join(records)

    def encrypt(self, pieces: list[Piece]) -> list[Piece]:
        """What to send for `pieces`, after what the session itself has to say."""
        rest = memoryview(b"".join(pieces))
        while rest:
            rest = rest[self.session.write(rest) :]
        return [self._out.read()] if self._out.pending else []
