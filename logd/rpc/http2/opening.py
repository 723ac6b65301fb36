"""Recognizes logd's own clients by the first bytes of their connections. No I/O."""

from __future__ import annotations

from typing import Final

from logd_wire.http2 import frames

#: The marks of bullmq-logd. Node.js compresses its headers, which older nodes cannot read, so the
#: package does not use the marks of the Python client.
_HPACK_CLIENT: Final = 0xF10E
_HPACK_CLIENT_ALPN: Final = "logd-hpack/h2"

_SETTINGS: Final = {frames.SETTING.pack(each, 1) for each in (frames.OWN_CLIENT, _HPACK_CLIENT)}
#: A mark is among the first so many settings.
_SETTINGS_MAX: Final = 8
_SETTINGS_AT: Final = len(frames.PREFACE) + frames.HEAD.size
_TLS_HANDSHAKE: Final = 0x16
_TLS_HEAD_BYTES: Final = 5
_TLS_RECORD_BYTES_MAX: Final = 2**14
_ALPN_ENTRIES: Final = tuple(
    bytes((len(name),)) + name.encode() for name in (frames.OWN_CLIENT_ALPN, _HPACK_CLIENT_ALPN)
)

#: So many bytes always decide.
OPENING_BYTES_MAX: Final = _TLS_HEAD_BYTES + _TLS_RECORD_BYTES_MAX


def is_own_plaintext(opening: bytes) -> bool | None:
    """None: more bytes are needed, which a client sends without waiting for the server."""
    if not frames.PREFACE.startswith(opening[: len(frames.PREFACE)]):
        return False
    if len(opening) < _SETTINGS_AT:
        return None
    word = frames.HEAD.unpack_from(opening, len(frames.PREFACE))[0]
    if word & 0xFF != frames.SETTINGS:
        return False
    size = frames.SETTING.size
    end = _SETTINGS_AT + size * min((word >> 8) // size, _SETTINGS_MAX)
    if any(opening[at : at + size] in _SETTINGS for at in range(_SETTINGS_AT, end, size)):
        return True
    return False if len(opening) >= end else None


def is_own_tls(opening: bytes) -> bool | None:
    """The same for a listener with TLS, whose first record is the ClientHello."""
    if opening and opening[0] != _TLS_HANDSHAKE:
        return False
    if len(opening) < _TLS_HEAD_BYTES:
        return None
    end = _TLS_HEAD_BYTES + int.from_bytes(opening[3:_TLS_HEAD_BYTES])
    if end > OPENING_BYTES_MAX:
        return False
    return any(each in opening[:end] for each in _ALPN_ENTRIES) if len(opening) >= end else None
