"""Kafka's varints, lengths and tagged fields, and the limits of a message."""

from __future__ import annotations

from struct import Struct
from typing import Final

from logd_wire.errors import InvalidRequestError
from logd_wire.joined import varint
from logd_wire.limits import KIB
from logd_wire.records import Buffer

INT16: Final = Struct(">h")
INT32: Final = Struct(">i")
STRING_BYTES_MAX: Final = 2**15 - 1
#: Array elements and tagged fields in one message. An element of one byte decodes into an object
#: of hundreds, so the size of the frame alone bounds neither memory nor time.
ELEMENTS_MAX: Final = 100_000
#: A smaller value is cheaper to copy than to pass on as a buffer of its own.
COPIED_BYTES_MAX: Final = 16 * KIB


class MalformedError(InvalidRequestError):
    """Bytes that are not a request of a served API. The connection cannot continue."""


def beyond_end(data: Buffer) -> MalformedError:
    return MalformedError(f"a field exceeds the frame of {len(data)} bytes")


def not_utf8(at: int) -> MalformedError:
    return MalformedError(f"the string before byte {at} is not UTF-8")


def too_many() -> MalformedError:
    return MalformedError(f"the request has more than {ELEMENTS_MAX} elements", hint="split it")


def read_varint(data: Buffer, at: int) -> tuple[int, int]:
    """The unsigned varint at `at`, and where it ends. Raises MalformedError."""
    value = shift = 0
    for byte in data[at : at + 5]:
        value |= (byte & 0x7F) << shift
        shift += 7
        at += 1
        if byte < 0x80:
            return value, at
    if shift < 35:
        raise beyond_end(data)
    raise MalformedError(f"the varint before byte {at} has more than 5 bytes")


def read_tags(data: Buffer, at: int, left: int) -> tuple[dict[int, Buffer], int, int]:
    """The tagged fields at `at`, where they end, and how many of `left` elements remain.

    Raises MalformedError.
    """
    count, at = read_varint(data, at)
    if count > left:
        raise too_many()
    found: dict[int, Buffer] = {}
    for _ in range(count):
        tag, at = read_varint(data, at)
        size, at = read_varint(data, at)
        found[tag] = data[at : (at := at + size)]
    if at > len(data):
        raise beyond_end(data)
    return found, at, left - count


def encoded_length(layout: Struct, value: int, flexible: bool) -> bytes:
    """The length of a string, of bytes or of an array; -1 for null."""
    return varint(value + 1) if flexible else layout.pack(value)
