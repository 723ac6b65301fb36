"""Subscriptions and assignments of the protocol type "consumer".

Every version of both begins with a version number and a list of topics. Clients may send anything,
so what cannot be parsed counts as unknown.
"""

from __future__ import annotations

import struct
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from logd.groups.subscriptions import Topics
from logd.model.ids import TopicPartitionId

CONSUMER: Final = "consumer"
_HEAD: Final = struct.Struct(">hi")
_VERSION_BYTES: Final = 2
_NO_USER_DATA: Final = bytes(4)


def subscribed(protocol_type: str, metadata: bytes) -> frozenset[str] | None:
    """The topics that a member reads; None: unknown."""
    topics = _parse(protocol_type, metadata, numbered=False)
    return None if topics is None else frozenset(topics)


def assigned(protocol_type: str, assignment: bytes) -> Mapping[str, Sequence[int]]:
    """Partition numbers by topic; empty if unknown."""
    return _parse(protocol_type, assignment, numbered=True) or {}


def owned(metadata: bytes) -> Mapping[str, Sequence[int]]:
    """The partitions that a subscription lists behind its user data, from version 1 on."""
    try:
        _, at = _topics(metadata, _VERSION_BYTES, numbered=False)
        (size,) = struct.unpack_from(">i", metadata, at)
        return _topics(metadata, at + 4 + max(size, 0), numbered=True)[0]
    except (struct.error, ValueError):
        return {}


def user_data(assignment: bytes) -> bytes | None:
    """What an assignor has added to an assignment; None: the bytes are no assignment."""
    try:
        _, at = _topics(assignment, _VERSION_BYTES, numbered=True)
    except (struct.error, ValueError):
        return None
    return assignment[at + 4 :]


def existing(partitions: Mapping[str, Sequence[int]], topics: Topics) -> Iterator[TopicPartitionId]:
    """The ids of those partitions that exist."""
    return (
        TopicPartitionId(topics[name].topic_id, number)
        for name, numbers in partitions.items()
        if name in topics
        for number in numbers
        if 0 <= number < topics[name].partitions
    )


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
        return _topics(data, _VERSION_BYTES, numbered)[0] if protocol_type == CONSUMER else None
    except (struct.error, ValueError):
        return None


def _topics(data: bytes, at: int, numbered: bool) -> tuple[dict[str, Sequence[int]], int]:
    """The list of topics that begins at `at`, and where it ends."""
    topics: dict[str, list[int]] = {}
    (entries,) = struct.unpack_from(">i", data, at)
    at += 4
    for _ in range(entries):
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
        # A client that does not sort its partitions names a topic several times.
        topics.setdefault(name.decode(), []).extend(numbers)
    return {name: tuple(each) for name, each in topics.items()}, at
