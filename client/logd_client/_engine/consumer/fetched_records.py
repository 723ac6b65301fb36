"""Takes large batches out of a `FetchResponse` as it was received, with one copy.

Joining the message, parsing it and reading `records` would make three.
"""

from __future__ import annotations

import re
from collections import deque
from typing import Final

from logd_wire.http2.frames import Piece
from logd_wire.joined import field_of

#: Below this size, protobuf's copies cost less than splitting in Python.
SPLIT_BYTES_MIN: Final = 32 * 1024
_PARTITIONS: Final = 1
_HEAD_BYTES_MAX: Final = 128
#: What `JoinedMessage` writes before the records of an entry that has only numbers beside them.
_HEAD: Final = re.compile(
    rb"\x0a(?P<entry_size>[\x80-\xff]{0,4}[\x00-\x7f])"
    rb"(?P<numbers>(?:[\x08\x20\x28\x30\x38\x40\x48][\x80-\xff]*[\x00-\x7f])*)"
    rb"\x1a(?P<size>[\x80-\xff]{0,4}[\x00-\x7f])"
)


def split_records(pieces: list[Piece]) -> tuple[bytes, list[bytes]]:
    """Return the message without the records of its first entries, and those records.

    From the first entry on that is small, malformed or of another layout, it stays as it is.
    """
    left = sum(map(len, pieces))
    if left < SPLIT_BYTES_MIN:
        return b"".join(pieces), []
    unread = deque(memoryview(piece) for piece in pieces)
    entries: list[bytes] = []
    records: list[bytes] = []
    while left:
        head = _take(unread, _HEAD_BYTES_MAX)
        found = _HEAD.match(head)
        if found is None or not SPLIT_BYTES_MIN <= (size := _size(found)) <= left - found.end():
            entries.append(head)
            break
        unread.appendleft(memoryview(head)[found.end() :])
        entries += field_of(_PARTITIONS, found["numbers"])
        records.append(_take(unread, size))
        left -= found.end() + size
    return b"".join([*entries, *unread]), records


def _size(head: re.Match[bytes]) -> int:
    """The size of the records; 0 unless the entry ends with them."""
    size = _number(head["size"])
    return size if head.end("entry_size") + _number(head["entry_size"]) == head.end() + size else 0


def _number(varint: bytes) -> int:
    value = 0
    for byte in reversed(varint):
        value = value << 7 | byte & 0x7F
    return value


def _take(unread: deque[memoryview], size: int) -> bytes:
    taken = []
    while unread and size > 0:
        piece = unread.popleft()
        if len(piece) > size:
            unread.appendleft(piece[size:])
        taken.append(piece[:size])
        size -= len(piece)
    return b"".join(taken)
