"""AMQP 0-9-1 field tables, with RabbitMQ's type tags. A decoded value keeps its type.

`t`, `l`, `S`, `x`, `A`, `F` and `V` are bool, int, str, bytes, list, dict and None; the other types
are `Typed`. Text that is not UTF-8 is kept with surrogate escapes.
"""

from __future__ import annotations

import struct
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from logd_wire.errors import InvalidRequestError
from logd_wire.limits import KIB

DEPTH_MAX: Final = 32
#: A frame limits what clients send. This leaves room for the headers that a node adds.
TABLE_BYTES_MAX: Final = 256 * KIB
SHORT_BYTES_MAX: Final = 255

Table = dict[str, Any]

_NUMBERS: Final = {
    tag: struct.Struct(">" + code)
    for tag, code in zip("bBsuIilLTfdD", [*"bBhHiIqqQfd", "Bi"], strict=True)
}
_SIZES: Final = {ord(tag): each.size for tag, each in _NUMBERS.items()} | {ord("t"): 1, ord("V"): 0}
_TEXT, _BYTES, _ARRAY, _TABLE = b"SxAF"
_length: Final = struct.Struct(">I").unpack_from


class MalformedError(InvalidRequestError):
    """A field table or properties cannot be decoded, or exceed a limit: AMQP's syntax error."""


class Typed(NamedTuple):
    """A number as it is on the wire."""

    tag: str
    raw: bytes

    @classmethod
    def of(cls, tag: str, number: float) -> Typed:
        return cls(tag, _NUMBERS[tag].pack(number))


def plain(value: Any) -> Any:
    """Return the value with int or float in place of each `Typed`, and str in place of bytes."""
    if isinstance(value, Typed):
        parts = _NUMBERS[value.tag].unpack(value.raw)
        return parts[1] / 10 ** parts[0] if value.tag == "D" else parts[0]
    if isinstance(value, list):
        return [plain(each) for each in value]
    if isinstance(value, dict):
        return {name: plain(each) for name, each in value.items()}
    return to_text(value) if isinstance(value, bytes) else value


def to_text(data: bytes) -> str:
    return data.decode("utf-8", "surrogateescape")


def to_bytes(text: str) -> bytes:
    return text.encode("utf-8", "surrogateescape")


def check_table(data: bytes, at: int = 0) -> int:
    """Return the end of the table whose length field is at `at`; raises MalformedError."""
    try:
        size: int = _length(data, at)[0]
        end = at + 4 + size
        if end > len(data):
            raise _truncated()
        if size > TABLE_BYTES_MAX:
            raise MalformedError(f"a field table has {size} bytes; the limit is {TABLE_BYTES_MAX}")
        if size:
            _check(data, at + 4, end, True, 1)
    except (IndexError, struct.error):
        raise _truncated() from None
    return end


def _check(data: bytes, at: int, end: int, has_names: bool, depth: int) -> None:
    if depth > DEPTH_MAX:
        raise MalformedError(f"a field table is nested more than {DEPTH_MAX} levels deep")
    while at < end:
        if has_names:
            at += data[at] + 1
        tag = data[at]
        if tag in _SIZES:
            at += _SIZES[tag] + 1
        elif tag in (_TEXT, _BYTES):
            at += _length(data, at + 1)[0] + 5
        elif tag in (_TABLE, _ARRAY):
            start = at + 5
            at = start + _length(data, at + 1)[0]
            if at <= end:
                _check(data, start, at, tag == _TABLE, depth + 1)
        else:
            raise MalformedError(f"a field table has a value of the unknown type {chr(tag)!a}")
    if at > end:
        raise _truncated()


def _truncated() -> MalformedError:
    return MalformedError("a field table ends in the middle of a value")


def decode_table(data: bytes, at: int = 0) -> tuple[Table, int]:
    """Return the table whose length field is at `at`, and its end; raises MalformedError."""
    check_table(data, at)
    return _decode(data, at, _TABLE)


def _decode(data: bytes, at: int, tag: int) -> tuple[Any, int]:
    if tag in _SIZES:
        end = at + _SIZES[tag]
        return _scalar(chr(tag), data[at:end]), end
    at, end = at + 4, at + 4 + _length(data, at)[0]
    if tag == _TABLE:
        table: Table = {}
        while at < end:
            tag_at = at + 1 + data[at]
            name = to_text(data[at + 1 : tag_at])
            value, at = _decode(data, tag_at + 1, data[tag_at])
            table.setdefault(name, value)
        return table, end
    if tag == _ARRAY:
        values = []
        while at < end:
            value, at = _decode(data, at + 1, data[at])
            values.append(value)
        return values, end
    return to_text(data[at:end]) if tag == _TEXT else data[at:end], end


def _scalar(tag: str, raw: bytes) -> Typed | int | None:
    if tag == "l":
        return int.from_bytes(raw, signed=True)
    if tag == "t":
        return raw != b"\0"
    return Typed(tag, raw) if raw else None


def encode_table(table: Mapping[str, Any]) -> bytes:
    """Return the table with its length field."""
    return _long(b"".join([short_string(name) + _encode(each) for name, each in table.items()]))


def short_string(text: str) -> bytes:
    """Return the text behind its length; raises MalformedError."""
    data = to_bytes(text)
    if len(data) > SHORT_BYTES_MAX:
        raise MalformedError(f"{text[:64]!a} is longer than {SHORT_BYTES_MAX} bytes")
    return len(data).to_bytes() + data


def _long(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


def _encode(value: object) -> bytes:
    match value:
        case str():
            encoded = b"S" + _long(to_bytes(value))
        case Typed():
            encoded = value.tag.encode() + value.raw
        case bool():
            encoded = b"t" + value.to_bytes()
        case int():
            encoded = b"l" + value.to_bytes(8, signed=True)
        case float():
            encoded = b"d" + _NUMBERS["d"].pack(value)
        case None:
            encoded = b"V"
        case bytes():
            encoded = b"x" + _long(value)
        case list():
            encoded = b"A" + _long(b"".join(map(_encode, value)))
        case Mapping():
            encoded = b"F" + encode_table(value)
        case _:
            raise TypeError(f"a field table cannot hold {type(value).__name__}")
    return encoded
