"""Protobuf messages around record batches, joined from bytes: the batches are copied once.

protobuf copies them four times on the way out: into the message, into a buffer that grows while it
is written, and into the result. For a request of 1 MiB that takes five times as long.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Final, Protocol

_LENGTH_DELIMITED: Final = 2
#: Below this average size of a batch, protobuf's copies cost less than joining in Python.
JOINED_BYTES_MIN: Final = 4096


class Outgoing(Protocol):
    """What a stream can send: a protobuf message, or a `JoinedMessage`."""

    def SerializeToString(self, *, deterministic: bool = ...) -> bytes:
        """The bytes of the message."""
        ...


class JoinedMessage:
    """A message of one repeated field, `entries`; each entry has `payload`, a field of bytes.

    Both are field numbers. `others` are its other fields, serialized. It is read as any message of
    its type.
    """

    __slots__ = ("_entry_tag", "_parts", "_payload_tag")

    def __init__(self, entries: int, payload: int, others: bytes = b"") -> None:
        self._entry_tag = varint(entries << 3 | _LENGTH_DELIMITED)
        self._payload_tag = varint(payload << 3 | _LENGTH_DELIMITED)
        self._parts: list[bytes] = [others] if others else []

    def __bool__(self) -> bool:
        return bool(self._parts)

    def add(self, entry: Outgoing, payload: bytes) -> None:
        """Add an entry; `entry` holds all of it but the payload."""
        rest = entry.SerializeToString()
        head = self._payload_tag + varint(len(payload))
        length = varint(len(rest) + len(head) + len(payload))
        self._parts += (self._entry_tag + length + rest + head, payload)

    def SerializeToString(self, *, deterministic: bool = False) -> bytes:
        """The bytes of the message: always the same ones."""
        del deterministic
        return b"".join(self._parts)


def with_records(
    message: Outgoing, name: str, records: Sequence[bytes], others: bytes = b""
) -> Outgoing:
    """`message` with these batches as the `records` of the entries in `name`.

    If it has other fields, `others` must repeat them, serialized.
    """
    entries = getattr(message, name)
    if sum(map(len, records)) <= JOINED_BYTES_MIN * len(records):
        for entry, batches in zip(entries, records, strict=True):
            entry.records = batches
        return message
    described: Any = message
    field = described.DESCRIPTOR.fields_by_name[name]
    joined = JoinedMessage(
        field.number, field.message_type.fields_by_name["records"].number, others
    )
    for entry, batches in zip(entries, records, strict=True):
        joined.add(entry, batches)
    return joined


def field_of(number: int, *parts: bytes) -> tuple[bytes, ...]:
    """The parts of a field that holds bytes, or a message, with this content."""
    return varint(number << 3 | _LENGTH_DELIMITED) + varint(sum(map(len, parts))), *parts


def varint(value: int) -> bytes:
    """Encode an unsigned number: seven bits a byte, lowest first."""
    if value <= 0x7F:
        return value.to_bytes()
    encoded = bytearray()
    while value > 0x7F:
        encoded.append(value & 0x7F | 0x80)
        value >>= 7
    encoded.append(value)
    return bytes(encoded)
