"""Subscriptions and assignments of the protocol type "consumer", for descriptions and lags.

Every version of both begins with a version number and a list of topics. Clients may send anything,
so what cannot be parsed counts as unknown.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

CONSUMER: Final = "consumer"
_HEAD: Final = struct.Struct(">hi")
_NO_USER_DATA: Final = bytes(4)


def subscribed(protocol_type: str, metadata: bytes) -> frozenset[str] | None:
    """The topics that a member reads; None: unknown."""
    topics = _parse(protocol_type, metadata, numbered=False)
    return None if topics is None else frozenset(topics)


def assigned(protocol_type: str, assignment: bytes) -> Mapping[str, Sequence[int]]:
    """Partition numbers by topic; empty if unknown."""
    return _parse(protocol_type, assignment, numbered=True) or {}


def encode_subscription(topics: Sequence[str]) -> bytes:
    return b"".join((_HEAD.pack(0, len(topics)), *map(_name, topics), _NO_USER_DATA))


def encode_assignment(topics: Mapping[str, Sequence[int]]) -> bytes:
    entries = (
        _name(name) + struct.pack(f">i{len(numbers)}i", len(numbers), *numbers)
        for name, numbers in topics.items()
    )
    return b"".join((_HEAD.pack(0, len(topics)), *entries, _NO_USER_DATA))


def _name(name: str) -> bytes:
    encoded = name.encode()
    return len(encoded).to_bytes(2) + encoded


def _parse(protocol_type: str, data: bytes, *, numbered: bool) -> dict[str, Sequence[int]] | None:
    try:
        return dict(_topics(data, numbered)) if protocol_type == CONSUMER else None
    except (struct.error, ValueError):
        return None


def _topics(data: bytes, numbered: bool) -> Iterator[tuple[str, Sequence[int]]]:
    at = _HEAD.size
    for _ in range(_HEAD.unpack_from(data)[1]):
        (size,) = struct.unpack_from(">H", data, at)
        if not size:
            raise ValueError("a topic has no name")
        (name,) = struct.unpack_from(f"{size}s", data, at + 2)
        at += 2 + size
        numbers: Sequence[int] = ()
        if numbered:
            (count,) = struct.unpack_from(">I", data, at)
            numbers = struct.unpack_from(f">{count}i", data, at + 4)
            at += 4 + 4 * count
        yield name.decode(), numbers
