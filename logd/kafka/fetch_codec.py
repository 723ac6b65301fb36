"""The partitions of Fetch as bytes, so that an unchanged one is neither decoded nor encoded.

An *entry* is what a request says about one partition, and an *answer* what a response says. The
tables serve everything else, and stay the definition: a test compares the two. No I/O.
"""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache, lru_cache, partial
from operator import attrgetter
from struct import Struct
from typing import Final

from logd_wire.isolation import Aborted
from logd_wire.records import Buffer

from logd.kafka.codec import Codec, Raw, Side
from logd.kafka.primitives import INT16, INT32, encoded_length, read_tags
from logd.kafka.schema import SCHEMAS, Schema

FIRST_VERSION_BY_ID: Final = 13
FIRST_VERSION_WITH_SESSIONS: Final = 7
FETCH: Final = SCHEMAS["Fetch"]
_FIRST_VERSION_WITH_LOG_START: Final = 5
_FIRST_VERSION_WITH_EPOCH: Final = 9
_FIRST_VERSION_WITH_ZSTD: Final = 10
_FIRST_VERSION_WITH_READ_REPLICA: Final = 11
#: Behind partition, leader epoch and offset.
_LAST_EPOCH_AT: Final = 16
#: A longer list of entries is split in several steps, which bounds the cached layouts.
_SPLIT_MAX: Final = 1_024

#: A topic's name or id, and its entries.
RequestedTopic = tuple[str | bytes, Sequence[bytes]]


class FetchLayout:
    """The layout of entries and answers in one version and isolation level."""

    def __init__(self, version: int, reads_committed: bool) -> None:
        self.version = version
        self.reads_committed = reads_committed
        self.flexible = flexible = version in FETCH.flexible
        self.carries_zstd = version >= _FIRST_VERSION_WITH_ZSTD
        #: The field by which a request names a topic.
        self.naming = "topic_id" if version >= FIRST_VERSION_BY_ID else "topic"
        #: What ends an answer or a topic.
        self.tags = b"\0" * flexible
        has_start = version >= _FIRST_VERSION_WITH_LOG_START
        self._has_epoch = version >= _FIRST_VERSION_WITH_EPOCH
        skipped = 4 * flexible + 8 * has_start
        self.entry = Struct(f">i{'i' * self._has_epoch}q{skipped}xi")
        self._offsets = Struct(">i2xqqq")
        self._offsets_size = self._offsets.size - 8 * (not has_start)
        self._no_transactions = encoded_length(INT32, 0 if reads_committed else -1, flexible)
        self._no_replica = b"\xff\xff\xff\xff" * (version >= _FIRST_VERSION_WITH_READ_REPLICA)
        self._no_transactions += self._no_replica
        self._transaction = Struct(f">qq{flexible:d}x")
        #: What follows `answer_head` in an answer without records.
        self.no_records = encoded_length(INT32, 0, flexible) + self.tags
        answers = FETCH.sides["response"].named("responses").named("partitions")
        #: Encodes any answer from its fields.
        self.answer = Codec(answers.element, version, flexible).encode
        self._one = encoded_length(INT32, 1, flexible)
        #: Size, correlation id, no throttling, no error, and the session id.
        self._frame_head = Struct(f">ii{flexible:d}xi2xi")
        self._frame_head_size = self._frame_head.size - 6 * (version < FIRST_VERSION_WITH_SESSIONS)

    def read_entry(self, entry: bytes) -> tuple[int, ...]:
        """Partition, leader epoch, offset, and the most bytes."""
        values = self.entry.unpack(entry)
        return values if self._has_epoch else (values[0], -1, *values[1:])

    def read_last_epoch(self, entry: bytes) -> int:
        """The leader epoch of the record that the client has read last; -1: it does not say."""
        return INT32.unpack_from(entry, _LAST_EPOCH_AT)[0] if self.flexible else -1

    def answer_head(
        self,
        partition: int,
        high_watermark: int,
        stable_end: int,
        log_start_offset: int,
        aborted: Sequence[Aborted] = (),
    ) -> bytes:
        """An answer without an error, up to the length of its records."""
        offsets = self._offsets.pack(partition, high_watermark, stable_end, log_start_offset)
        if not aborted:
            return offsets[: self._offsets_size] + self._no_transactions
        # kafkajs takes them to be in this order.
        listed = sorted(aborted, key=attrgetter("first_offset"))
        return b"".join(
            (
                offsets[: self._offsets_size],
                encoded_length(INT32, len(listed), self.flexible),
                *(self._transaction.pack(each.producer_id, each.first_offset) for each in listed),
                self._no_replica,
            )
        )

    def frame(
        self,
        correlation_id: int,
        session_id: int,
        topics: int,
        parts: list[bytes],
        throttle_ms: int = 0,
    ) -> list[Buffer]:
        """A response without an error or endpoints, around the encoded `parts` of its topics."""
        count = self._one if topics == 1 else encoded_length(INT32, topics, self.flexible)
        size = len(parts[0]) if len(parts) == 1 else sum(map(len, parts))
        size += self._frame_head_size - INT32.size + len(count) + self.flexible
        head = (
            self._frame_head.pack(size, correlation_id, throttle_ms, session_id)[
                : self._frame_head_size
            ]
            + count
        )
        if len(parts) == 1:
            return [b"".join((head, parts[0], self.tags))]
        last = parts[-1] + self.tags
        return [head + parts[0], *parts[1:-1], *([last] if last else ())]

    def with_throttle(self, frame: bytes, throttle_ms: int) -> bytes:
        """A whole response with another time to pause."""
        at = 2 * INT32.size + self.flexible
        return frame[:at] + INT32.pack(throttle_ms) + frame[at + INT32.size :]

    def topic_head(self, topic: str | bytes, answers: int) -> bytes:
        """What precedes the answers of a topic."""
        if isinstance(topic, str):
            topic = topic.encode()
            topic = encoded_length(INT16, len(topic), self.flexible) + topic
        return topic + encoded_length(INT32, answers, self.flexible)


layout_of: Final = cache(FetchLayout)


@cache
def codec_of(schema: Schema, side: Side, version: int) -> Codec:
    """As the tables' codec, but the `partitions` of a request's topics are read as entries, and a
    response's `responses` are written from a count and their encoded parts."""
    body, layout = schema.sides[side], layout_of(version, False)
    if side == "request":
        raw = Raw(body.named("topics").named("partitions"), partial(_read_entries, layout))
    else:
        raw = Raw(body.named("responses"))
    return Codec(body, version, layout.flexible, raw)


def _read_entries(
    layout: FetchLayout, data: Buffer, at: int, count: int, left: int
) -> tuple[list[bytes], int, int]:
    """The entries without their tagged fields, which only replicas send."""
    size, entries = layout.entry.size, []
    step = size + layout.flexible
    end = at + count * step
    if layout.flexible and bytes(data[at:end])[size::step] != bytes(count):
        for _ in range(count):
            entries.append(bytes(data[at : at + size]))
            _, at, left = read_tags(data, at + size, left)
        return entries, at, left
    for done in range(0, count, _SPLIT_MAX):
        splitter = _splitter(size, layout.flexible, min(count - done, _SPLIT_MAX))
        entries += splitter.unpack_from(data, at + done * step)
    return entries, end, left


@lru_cache(maxsize=128)
def _splitter(size: int, flexible: bool, count: int) -> Struct:
    return Struct(f"{size}s{'x' * flexible}" * count)
