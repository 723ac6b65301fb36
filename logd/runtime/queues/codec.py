"""Turns and checkpoints as control batches of one record."""

from __future__ import annotations

import itertools
from collections.abc import Iterable, Iterator
from functools import cache
from typing import Any, Final, get_args

from google.protobuf.message import DecodeError
from logd_proto.v1 import queue_record_pb2
from logd_wire import Buffer, Compression, WireRecord, decode_batch, encode_batch, read_header
from logd_wire.batch import as_control
from logd_wire.compression import compress, decompress
from logd_wire.limits import KIB

from logd.model.machines import InconsistentLogError
from logd.queues.columns import Piece
from logd.queues.steps import ClockMark, Step, Turn
from logd.runtime.by_type import OneOf, Schema, snake_case_names
from logd.runtime.writer.control_types import QUEUE_CHECKPOINT, QUEUE_TURN, ControlType

#: A part ends with the piece that takes it beyond this size, and no piece is larger.
PART_BYTES: Final = 256 * KIB
#: The name of the first piece of a numbered part. It holds the number, in decimal digits.
_PART: Final = "part"

_STEP_NAMES: Final = snake_case_names(get_args(Step))
#: The fields of steps that hold messages, if they are tuples.
_NESTED: Final = frozenset({"notices", "members", "claims", "jobs", "targets", "ticks", "reports"})


@cache
def _steps() -> OneOf[Step]:
    return OneOf(Schema({}, {}), _STEP_NAMES)


def _control(kind: ControlType, value: bytes, now_ms: int) -> bytes:
    return as_control(encode_batch([WireRecord(0, now_ms, kind.key, value)]))


def _fields(value: Any) -> dict[str, Any]:
    """Those that are not empty. protobuf fills a message from a dict without running Python."""
    fields = dict(itertools.compress(zip(value._fields, value, strict=True), value))
    if not _NESTED.isdisjoint(fields):
        nested = [name for name in fields if name in _NESTED and isinstance(fields[name], tuple)]
        fields |= {name: list(map(_fields, fields[name])) for name in nested}
    if "member" in fields:
        fields["member"] = _fields(fields["member"])
    return fields


def encode_turn(turn: Turn, now_ms: int, clock: ClockMark | None = None) -> bytes:
    steps = [{_STEP_NAMES[type(step)]: _fields(step)} for step in turn.steps]
    message = queue_record_pb2.QueueTurn(
        number=turn.number, seen_end=turn.seen_end, checkpoint=turn.checkpoint, steps=steps
    )
    clock = clock or turn.clock
    message.clock_cluster = clock.cluster
    if any(clock[:-1]):
        message.clock_lag_ms, message.clock_steps = clock.lag_ms, clock.steps
        message.clock_stepped_ms, message.clock_behind_ms = clock.stepped_ms, clock.behind_ms
    return _control(QUEUE_TURN, message.SerializeToString(), now_ms)


def _value(batches: Buffer, position: int, kind: ControlType) -> bytes | None:
    records = decode_batch(batches, position, verify=False)
    return records[0].value if records and records[0].key == kind.key else None


def decode_turn(batches: Buffer, position: int = 0) -> Turn | None:
    """The turn in a control batch; None if it holds something else."""
    value = _value(batches, position, QUEUE_TURN)
    if value is None:
        return None
    try:
        message = queue_record_pb2.QueueTurn.FromString(value)
        steps = tuple(filter(None, map(_steps().read, message.steps)))
    except (DecodeError, ValueError) as error:
        raise InconsistentLogError(f"a turn cannot be decoded: {error}") from error
    if len(steps) < len(message.steps):
        raise InconsistentLogError(f"turn {message.number} has a step of a later release")
    clock = ClockMark(
        message.clock_lag_ms,
        message.clock_steps,
        message.clock_stepped_ms,
        message.clock_behind_ms,
        message.clock_cluster,
    )
    return Turn(message.number, message.seen_end, message.checkpoint, steps, clock)


def encode_checkpoint(
    pieces: Iterable[Piece], now_ms: int, part_bytes: int = PART_BYTES
) -> Iterator[bytes]:
    """The parts are numbered, because other batches may lie between them."""
    parts = (
        queue_record_pb2.QueueCheckpointPart(names=[_PART], pieces=[b"%d" % number])
        for number in itertools.count()
    )
    part, size = next(parts), 0
    for name, data in pieces:
        for start in range(0, len(data), part_bytes):
            if size > part_bytes:
                yield _control(QUEUE_CHECKPOINT, part.SerializeToString(), now_ms)
                part, size = next(parts), 0
            packed = compress(data[start : start + part_bytes], Compression.ZSTD, 1)
            part.names.append(name)
            part.pieces.append(packed)
            size += len(name) + len(packed) + 8
    part.last = True
    yield _control(QUEUE_CHECKPOINT, part.SerializeToString(), now_ms)


def decode_checkpoint(batches: Iterable[tuple[Buffer, int]]) -> Iterator[Piece]:
    """The pieces of the checkpoint that begins with the first batch, a buffer and a position."""
    numbered_parts = 0
    for buffer, position in batches:
        is_control = read_header(buffer, position).is_control
        value = _value(buffer, position, QUEUE_CHECKPOINT) if is_control else None
        if value is None:
            if numbered_parts:
                continue
            break
        part = queue_record_pb2.QueueCheckpointPart.FromString(value)
        pieces = zip(part.names, part.pieces, strict=True)
        if numbered_parts or _PART in part.names:
            if next(pieces) != (_PART, b"%d" % numbered_parts):
                break
            numbered_parts += 1
        for name, packed in pieces:
            yield name, decompress(packed, Compression.ZSTD)
        if part.last:
            return
    raise InconsistentLogError("a turn points to a checkpoint that is not complete")
