"""The vocabulary of HTTP/2 (RFC 9113): frames, and header blocks on their way out."""

from __future__ import annotations

import struct
from collections.abc import Iterable
from typing import Final

Piece = bytes | bytearray | memoryview

PREFACE: Final = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
#: The length and the type share the first word. The flags and the stream follow.
HEAD: Final = struct.Struct(">IBI")
SETTING: Final = struct.Struct(">HI")

# Types.
DATA: Final = 0
HEADERS: Final = 1
RST_STREAM: Final = 3
SETTINGS: Final = 4
PUSH_PROMISE: Final = 5
PING: Final = 6
GOAWAY: Final = 7
WINDOW_UPDATE: Final = 8
CONTINUATION: Final = 9

# Flags.
ACK: Final = 0x1
END_STREAM: Final = 0x1
END_HEADERS: Final = 0x4
PADDED: Final = 0x8
PRIORITY: Final = 0x20

# Settings.
ENABLE_PUSH: Final = 2
MAX_CONCURRENT_STREAMS: Final = 3
INITIAL_WINDOW_SIZE: Final = 4
MAX_FRAME_SIZE: Final = 5
MAX_HEADER_LIST_SIZE: Final = 6
#: The first setting of logd's client. It promises that every header comes from `header_block`, so
#: that a node can serve the connection without grpcio. Other servers ignore it.
OWN_CLIENT: Final = 0xF10D
#: Says the same among the protocols that a TLS handshake offers. No server selects it.
OWN_CLIENT_ALPN: Final = "logd/h2"

# Error codes.
NO_ERROR: Final = 0
REFUSED_STREAM: Final = 7
CANCEL: Final = 8
ENHANCE_YOUR_CALM: Final = 11

DEFAULT_WINDOW: Final = 65_535
DEFAULT_FRAME_BYTES: Final = 16_384
FRAME_BYTES_MAX: Final = 2**24 - 1
#: The largest stream id, and the largest window.
UINT31_MAX: Final = 2**31 - 1
#: Begins the first header block: with a table of size 0, no setting of the peer concerns us.
NO_HEADER_TABLE: Final = b"\x20"


class ProtocolError(Exception):
    """The peer has broken the rules of HTTP/2, or a limit. The connection cannot go on."""


def frame(kind: int, flags: int, stream: int, payload: bytes = b"") -> bytes:
    return HEAD.pack(len(payload) << 8 | kind, flags, stream) + payload


def header_block(fields: Iterable[tuple[str, str]]) -> bytes:
    """HPACK literals that are never indexed: valid on any connection, and fit for a password."""
    return b"".join(b"\x10" + _string(name) + _string(value) for name, value in fields)


def _string(text: str) -> bytes:
    data = text.encode()
    if len(data) < 0x7F:
        return bytes((len(data),)) + data
    length, rest = [0x7F], len(data) - 0x7F
    while rest > 0x7F:
        length.append(rest & 0x7F | 0x80)
        rest >>= 7
    return bytes((*length, rest)) + data


def header_fields(block: bytes) -> dict[bytes, bytes]:
    """What `header_block` has written. Raises ProtocolError for anything else of HPACK."""
    fields, at = {}, int(block.startswith(NO_HEADER_TABLE))
    try:
        while at < len(block):
            if block[at] != 0x10:
                raise ProtocolError("a header is not a literal")
            name, at = _string_at(block, at + 1)
            fields[name], at = _string_at(block, at)
    except IndexError:
        raise ProtocolError("a header block is cut off") from None
    return fields


def _string_at(block: bytes, at: int) -> tuple[bytes, int]:
    length, shift = block[at], 0
    if length > 0x7F:
        raise ProtocolError("a header has a Huffman code")
    goes_on = length == 0x7F
    while goes_on and shift <= 21:
        at += 1
        length, shift, goes_on = length + ((block[at] & 0x7F) << shift), shift + 7, block[at] > 0x7F
    end = at + 1 + length
    if goes_on or end > len(block):
        raise ProtocolError("a header block is cut off")
    return block[at + 1 : end], end


def header_frames(stream: int, block: bytes) -> bytes:
    """HEADERS, and CONTINUATION for what one frame cannot hold."""
    size = DEFAULT_FRAME_BYTES
    if len(block) <= size:
        return frame(HEADERS, END_HEADERS, stream, block)
    return b"".join(
        frame(
            CONTINUATION if at else HEADERS,
            END_HEADERS if at + size >= len(block) else 0,
            stream,
            block[at : at + size],
        )
        for at in range(0, len(block), size)
    )


def unpadded(flags: int, payload: Piece) -> Piece:
    if not flags & PADDED:
        return payload
    if not payload or payload[0] >= len(payload):
        raise ProtocolError("a frame has more padding than bytes")
    return payload[1 : len(payload) - payload[0]]


def number(payload: Piece, what: str) -> int:
    """The payload of a frame that is one word."""
    if len(payload) != 4:
        raise ProtocolError(f"{what} has {len(payload)} bytes")
    return int.from_bytes(payload)


def after(pieces: list[Piece], sent: int) -> list[Piece]:
    """What is left of `pieces` when a socket has taken so many bytes."""
    for index, piece in enumerate(pieces):
        if sent < len(piece):
            return [memoryview(piece)[sent:], *pieces[index + 1 :]]
        sent -= len(piece)
    return []
