"""Reads Produce requests, and writes the responses in which every batch succeeded. No I/O.

librdkafka sends a request for each batch, and the table-driven codec would cost as much as the
node's work for that batch. The tables stay the definition: a test compares the two.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import cache
from struct import Struct
from typing import Final, NamedTuple

from logd_wire.records import Buffer

from logd.kafka.primitives import INT16, INT32, MalformedError, Reader, encoded_length
from logd.kafka.schema import SCHEMAS
from logd.runtime.records.outcomes import ProduceOutcome

PRODUCE: Final = SCHEMAS["Produce"]
_HEADER: Final = Struct(">6xhih")
_ACKS_AND_TIMEOUT: Final = Struct(">hi")
_SIZE_AND_ID: Final = Struct(">ii")
_FIRST_VERSION_WITH_LOG_START: Final = 5
_FIRST_VERSION_WITH_MESSAGE: Final = 8
#: Partition, error code 0, base offset, append time and log start offset.
_ANSWER: Final = Struct(">i2xqqq")

#: Each topic's name and the partition of each of its batches.
Topics = list[tuple[str, list[int]]]


class Request(NamedTuple):
    """A Produce request. `batches` are those of all `topics`, in their order."""

    version: int
    correlation_id: int
    client_id: str
    is_transactional: bool
    acks: int
    timeout_ms: int
    topics: Topics
    batches: list[Buffer]


def read_request(frame: Buffer) -> Request:
    """Decode a whole frame in a served version. Raises MalformedError."""
    data = Reader(frame)
    version, correlation_id, size = data.unpack(_HEADER)
    client_id = data.text(size) if size > 0 else ""
    if flexible := version in PRODUCE.flexible:
        data.flexible = True
        data.tags()
    size = data.length(INT16)
    is_transactional = size > 0 and bool(data.text(size))
    acks, timeout_ms = data.unpack(_ACKS_AND_TIMEOUT)
    topics: Topics = []
    batches: list[Buffer] = []
    for _ in data.array("topic_data"):
        if (size := data.length(INT16)) < 0:
            raise MalformedError("the field name is null")
        partitions: list[int] = []
        topics.append((data.text(size), partitions))
        for _ in data.array("partition_data"):
            partitions += data.unpack(INT32)
            size = data.length(INT32)
            batches.append(data.take(size) if size > 0 else b"")
            if flexible:
                data.tags()
        if flexible:
            data.tags()
    if flexible:
        data.tags()
    return Request(
        version, correlation_id, client_id, is_transactional, acks, timeout_ms, topics, batches
    )


@cache
def _layout(version: int) -> tuple[bytes, int, bytes]:
    """The empty tags of a struct; how much of `_ANSWER` a version has; what follows that."""
    size = _ANSWER.size - 8 * (version < _FIRST_VERSION_WITH_LOG_START)
    if version in PRODUCE.flexible:
        return b"\0", size, b"\1\0\0"
    return b"", size, b"\0\0\0\0\xff\xff" * (version >= _FIRST_VERSION_WITH_MESSAGE)


def write_success(request: Request, outcomes: Iterable[ProduceOutcome]) -> bytes:
    """The frame of a response with one outcome for each batch."""
    tags, size, no_errors = _layout(request.version)
    flexible, remaining = bool(tags), iter(outcomes)
    parts = [tags, encoded_length(INT32, len(request.topics), flexible)]
    for name, partitions in request.topics:
        text = name.encode()
        parts += (
            encoded_length(INT16, len(text), flexible),
            text,
            encoded_length(INT32, len(partitions), flexible),
        )
        for partition in partitions:
            outcome = next(remaining)
            answer = _ANSWER.pack(partition, outcome.base_offset, -1, outcome.log_start_offset)
            parts += (answer[:size], no_errors)
        parts.append(tags)
    # The throttle time.
    parts += (b"\0\0\0\0", tags)
    body = b"".join(parts)
    return _SIZE_AND_ID.pack(INT32.size + len(body), request.correlation_id) + body
