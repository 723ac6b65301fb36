"""Reads Produce requests, and writes the responses in which every batch succeeded. No I/O.

The functions here define the compiled ones of logd/native/kafka_codec.c, which serve small
requests. Tests compare both with the tables.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache
from struct import Struct
from typing import Final, NamedTuple

from logd_wire.records import Buffer

from logd.kafka.framing import decode_request
from logd.kafka.primitives import INT16, INT32, encoded_length
from logd.kafka.schema import SCHEMAS
from logd.model.transactions import Transactional
from logd.native import IS_COMPILED, compiled
from logd.runtime.replicas.outcomes import ProduceOutcome

PRODUCE: Final = SCHEMAS["Produce"]
_SIZE_AND_ID: Final = Struct(">ii")
_FIRST_VERSION_WITH_LOG_START: Final = 5
_FIRST_VERSION_WITH_MESSAGE: Final = 8
_FIRST_VERSION_OF_V2: Final = 12
#: Partition, error code 0, base offset, append time and log start offset.
_ANSWER: Final = Struct(">i2xqqq")

#: Each topic's name and the partition of each of its batches.
Topics = list[tuple[str, list[int]]]


class Request(NamedTuple):
    """A Produce request. `batches` are those of all `topics`, in their order."""

    version: int
    correlation_id: int
    client_id: str
    transactional: Transactional | None
    acks: int
    timeout_ms: int
    topics: Topics
    batches: list[Buffer]


def read_request(frame: Buffer) -> Request:
    """Decode a whole frame in a served version. Raises MalformedError."""
    fields = (IS_COMPILED and compiled.read_kafka_produce(frame)) or read_fields(frame)
    version, correlation_id, client_id, name, acks, timeout_ms, topics, batches = fields
    transactional = Transactional(name, adds=version >= _FIRST_VERSION_OF_V2) if name else None
    head = (version, correlation_id, client_id, transactional, acks, timeout_ms)
    return tuple.__new__(Request, (*head, topics, batches))


def read_fields(frame: Buffer) -> tuple[int, int, str, str, int, int, Topics, list[Buffer]]:
    """The fields of a `Request`, with the transactional id as a text that may be empty."""
    (_, version, correlation_id, client_id), fields = decode_request(frame)
    topics: Topics = []
    batches: list[Buffer] = []
    for topic in fields["topic_data"]:
        partitions: list[int] = []
        topics.append((topic["name"], partitions))
        for each in topic["partition_data"]:
            partitions.append(each["index"])
            batches.append(each["records"] or b"")
    head = (fields["transactional_id"] or "", fields["acks"], fields["timeout_ms"])
    return version, correlation_id, client_id, *head, topics, batches


@cache
def _layout(version: int) -> tuple[bytes, int, bytes]:
    """The empty tags of a struct; how much of `_ANSWER` a version has; what follows that."""
    size = _ANSWER.size - 8 * (version < _FIRST_VERSION_WITH_LOG_START)
    if version in PRODUCE.flexible:
        return b"\0", size, b"\1\0\0"
    return b"", size, b"\0\0\0\0\xff\xff" * (version >= _FIRST_VERSION_WITH_MESSAGE)


def write_success(
    request: Request, outcomes: Sequence[ProduceOutcome], throttle_ms: int = 0
) -> bytes:
    """The frame of a response with one outcome for each batch."""
    body = b"".join(_body(request.version, request.topics, outcomes, throttle_ms))
    return _SIZE_AND_ID.pack(INT32.size + len(body), request.correlation_id) + body


def _body(
    version: int, topics: Topics, outcomes: Sequence[ProduceOutcome], throttle_ms: int
) -> list[bytes]:
    tags, size, no_errors = _layout(version)
    flexible, remaining = bool(tags), iter(outcomes)
    parts = [tags, encoded_length(INT32, len(topics), flexible)]
    for name, partitions in topics:
        text = name.encode()
        parts += (
            encoded_length(INT16, len(text), flexible),
            text,
            encoded_length(INT32, len(partitions), flexible),
        )
        for partition in partitions:
            outcome = next(remaining)
            answer = _ANSWER.pack(
                partition, outcome.base_offset, outcome.log_append_time_ms, outcome.log_start_offset
            )
            parts += (answer[:size], no_errors)
        parts.append(tags)
    parts += (INT32.pack(throttle_ms), tags)
    return parts
