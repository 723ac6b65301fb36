"""Records of the transactions' machine ⇄ key and value in `__transaction_state`.

The key is the transactional id in UTF-8, and a null value forgets it. A value is `_FIXED`, then
the partitions of the ongoing transaction and the unmarked ones, each as a list of topics. The
layout is fixed rather than protobuf, because a failover decodes every id before it answers.
"""

from __future__ import annotations

import struct
from itertools import groupby
from operator import itemgetter
from typing import Final

from logd_wire.errors import DataLossError, ErrorCode, LogdError

from logd.model.ids import TopicPartitionId
from logd.model.transactions import ProducerEpoch
from logd.transactions import Ended, Record, State, TransactionEntry

VERSION: Final = 1
#: Version, state; producer id and epoch of `producer`, `previous_producer` and `last` (-1: none);
#: whether `last` committed, and raised the epoch; timeout, changed, started; the number of topics
#: in both lists.
_FIXED: Final = struct.Struct(">BBqhqhqh??iqqHH")
#: Topic id, and how many partition numbers of four bytes follow.
_TOPIC: Final = struct.Struct(">16sH")
#: By their stored numbers.
_STATES: Final = (
    State.EMPTY,
    State.ONGOING,
    State.PREPARE_COMMIT,
    State.PREPARE_ABORT,
    State.COMPLETE_COMMIT,
    State.COMPLETE_ABORT,
)
_NOBODY: Final = ProducerEpoch(-1, -1)
_NONE_ENDED: Final = Ended(_NOBODY, committed=False, raised_epoch=False)
#: Makes a named tuple without a call in Python, which nearly halves the time of a load.
_new: Final = tuple.__new__


def encode_record(record: Record) -> tuple[bytes, bytes | None]:
    name, entry = record
    if entry is None:
        return name.encode(), None
    last = entry.last or _NONE_ENDED
    ongoing, unmarked = _encode_topics(entry.partitions), _encode_topics(entry.unmarked)
    fixed = _FIXED.pack(
        VERSION,
        _STATES.index(entry.state),
        *entry.producer,
        *(entry.previous_producer or _NOBODY),
        *last.producer,
        last.committed,
        last.raised_epoch,
        entry.timeout_ms,
        entry.changed_ms,
        entry.started_ms,
        len(ongoing),
        len(unmarked),
    )
    return name.encode(), b"".join([fixed, *ongoing, *unmarked])


def _encode_topics(partitions: tuple[TopicPartitionId, ...]) -> list[bytes]:
    topics = []
    for topic_id, some in groupby(partitions, itemgetter(0)):
        numbers = [each.partition for each in some]
        topics.append(
            _TOPIC.pack(topic_id, len(numbers)) + struct.pack(f">{len(numbers)}i", *numbers)
        )
    return topics


def decode_record(key: bytes | None, value: bytes | None) -> Record:
    """Raises LogdError for a newer version, and DataLossError for what no version writes."""
    if value and value[0] > VERSION:
        raise LogdError(
            f"a transaction's record has version {value[0]}, and this node reads {VERSION}",
            code=ErrorCode.UNSUPPORTED_VERSION,
            hint="upgrade logd on this node",
        )
    try:
        if not key:
            raise ValueError("it has no key")
        return _new(Record, (key.decode(), None if value is None else _decode_entry(value)))
    except (struct.error, ValueError, IndexError) as error:
        raise DataLossError(
            f"the record of transactional id {(key or b'')[:64]!r} is malformed: {error}",
            hint="this is a bug of logd, or of what else wrote to the log; please report it",
        ) from None


def _decode_entry(value: bytes) -> TransactionEntry:
    fields = _FIXED.unpack_from(value)
    _, state, producer_id, epoch, previous_id, previous_epoch, last_id, last_epoch = fields[:8]
    committed, raised, timeout_ms, changed_ms, started_ms, ongoing, owed = fields[8:]
    partitions: tuple[TopicPartitionId, ...] = ()
    unmarked, end = partitions, _FIXED.size
    if ongoing or owed:
        partitions, end = _decode_topics(value, end, ongoing)
        unmarked, end = _decode_topics(value, end, owed)
    if end != len(value):
        raise ValueError(f"{len(value) - end} bytes are left over")
    producer = _new(ProducerEpoch, (producer_id, epoch))
    previous = None if previous_id < 0 else _new(ProducerEpoch, (previous_id, previous_epoch))
    last = None
    if last_id >= 0:
        last = _new(Ended, (_new(ProducerEpoch, (last_id, last_epoch)), committed, raised))
    state = _STATES[state]
    return _new(
        TransactionEntry,
        (state, producer, timeout_ms, changed_ms, previous, last, started_ms, partitions, unmarked),
    )


def _decode_topics(value: bytes, at: int, topics: int) -> tuple[tuple[TopicPartitionId, ...], int]:
    partitions: list[TopicPartitionId] = []
    for _ in range(topics):
        topic_id, count = _TOPIC.unpack_from(value, at)
        numbers = struct.unpack_from(f">{count}i", value, at + _TOPIC.size)
        partitions += (TopicPartitionId(topic_id, number) for number in numbers)
        at += _TOPIC.size + 4 * count
    return tuple(partitions), at
