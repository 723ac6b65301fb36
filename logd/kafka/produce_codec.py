"""Reads Produce requests, and writes the responses in which every batch succeeded. No I/O.

librdkafka sends a request for each batch, and the dicts of the general codec would double the
edge's work for it. The tables stay the definition: a test compares the two.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, lru_cache
from struct import Struct
from typing import Final, NamedTuple

from logd_wire.records import Buffer

from logd.kafka.framing import decode_request
from logd.kafka.primitives import INT16, INT32, encoded_length
from logd.kafka.schema import SCHEMAS
from logd.model.transactions import Transactional
from logd.runtime.records.outcomes import ProduceOutcome

PRODUCE: Final = SCHEMAS["Produce"]
_VERSION_AND_ID: Final = Struct(">6xhi")
_PARTITION_AND_LENGTH: Final = Struct(">iBB")
#: Of the partition, the topic and the request.
_NO_TAGS: Final = bytes(3)
#: With an empty client id and topic name.
_PREAMBLE_END_MIN: Final = 25
_PREAMBLE_END_MAX: Final = 1_024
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


class RequestReader:
    """Reads the requests of one connection.

    A request with one batch often equals the one before, up to the number of its partition. That
    part is compared, not read.
    """

    def __init__(self) -> None:
        self._last: Request | None = None
        #: The bytes of `_last` between its correlation id and its partition.
        self._preamble = b""

    def read(self, frame: Buffer) -> Request:
        """Decode a whole frame in a served version. Raises MalformedError."""
        if self._last and isinstance(frame, bytes) and (request := self._like(self._last, frame)):
            return request
        request = _read_request(frame)
        is_single = len(request.topics) == len(request.batches) == 1
        is_flexible = request.version in PRODUCE.flexible
        if is_single and is_flexible and (at := _preamble_end(request, len(frame))):
            self._last = request._replace(batches=[])
            self._preamble = bytes(frame[_VERSION_AND_ID.size : at])
        return request

    def _like(self, last: Request, frame: bytes) -> Request | None:
        at = _VERSION_AND_ID.size + len(self._preamble)
        if len(frame) < at + _PARTITION_AND_LENGTH.size or not frame.endswith(_NO_TAGS):
            return None
        version, correlation_id = _VERSION_AND_ID.unpack_from(frame)
        if version != last.version or not frame.startswith(self._preamble, _VERSION_AND_ID.size):
            return None
        partition, low, high = _PARTITION_AND_LENGTH.unpack_from(frame, at)
        # A varint of one byte or of two.
        at, length = (at + 5, low) if low < 0x80 else (at + 6, low & 0x7F | high << 7)
        end = len(frame) - len(_NO_TAGS)
        if low & high & 0x80 or not length or at + length - 1 != end:
            return None
        topics = [(last.topics[0][0], [partition])]
        return Request(version, correlation_id, *last[2:6], topics, [frame[at:end]])


def _read_request(frame: Buffer) -> Request:
    (_, version, correlation_id, client_id), fields = decode_request(frame)
    topics: Topics = []
    batches: list[Buffer] = []
    for topic in fields["topic_data"]:
        partitions: list[int] = []
        topics.append((topic["name"], partitions))
        for each in topic["partition_data"]:
            partitions.append(each["index"])
            batches.append(each["records"] or b"")
    name = fields["transactional_id"]
    transactional = Transactional(name, adds=version >= _FIRST_VERSION_OF_V2) if name else None
    head = (transactional, fields["acks"], fields["timeout_ms"])
    return Request(version, correlation_id, client_id, *head, topics, batches)


def _preamble_end(request: Request, frame_bytes: int) -> int:
    """Where the partition is in a flexible request with one batch.

    0 unless the frame has the fewest bytes that can say the same. Tagged fields, padded varints and
    trailing bytes would move it.
    """
    name, size = len(request.topics[0][0].encode()), len(request.batches[0])
    at = _PREAMBLE_END_MIN + len(request.client_id.encode()) + name + (name >= 0x7F)
    if request.transactional:
        name = len(request.transactional.transactional_id.encode())
        at += name + (name >= 0x7F)
    end = at + INT32.size + 1 + (size >= 0x7F) + size + len(_NO_TAGS)
    return at if end == frame_bytes and at <= _PREAMBLE_END_MAX else 0


@cache
def _layout(version: int) -> tuple[bytes, int, bytes]:
    """The empty tags of a struct; how much of `_ANSWER` a version has; what follows that."""
    size = _ANSWER.size - 8 * (version < _FIRST_VERSION_WITH_LOG_START)
    if version in PRODUCE.flexible:
        return b"\0", size, b"\1\0\0"
    return b"", size, b"\0\0\0\0\xff\xff" * (version >= _FIRST_VERSION_WITH_MESSAGE)


def write_success(request: Request, outcomes: Sequence[ProduceOutcome]) -> bytes:
    """The frame of a response with one outcome for each batch."""
    version, topics = request.version, request.topics
    if len(outcomes) == len(topics) == 1:
        (name, (partition,)), outcome = topics[0], outcomes[0]
        before, size, after = _around_single(version, name)
        answer = _ANSWER.pack(
            partition, outcome.base_offset, outcome.log_append_time_ms, outcome.log_start_offset
        )
        body = before + answer[:size] + after
    else:
        body = b"".join(_body(version, topics, outcomes))
    return _SIZE_AND_ID.pack(INT32.size + len(body), request.correlation_id) + body


@lru_cache(maxsize=1_024)
def _around_single(version: int, name: str) -> tuple[bytes, int, bytes]:
    """What precedes the answer of a response with one batch, its size, and what follows."""
    parts = _body(version, [(name, [0])], [ProduceOutcome(0, 0, 0, False, 0, 0, False)])
    *before, answer = parts[:-4]
    return b"".join(before), len(answer), b"".join(parts[-4:])


def _body(version: int, topics: Topics, outcomes: Sequence[ProduceOutcome]) -> list[bytes]:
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
    # The throttle time.
    parts += (b"\0\0\0\0", tags)
    return parts
