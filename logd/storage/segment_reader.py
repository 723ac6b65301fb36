"""Reads verified batches from one open segment.

The fast path checks each batch it hands out: CRC-32C, chain of base offsets, leader epoch. What
does not fit goes to the slow path, which walks with every check (`walk`) from the last index entry,
remembers the damaged ranges, and serves what can be believed.
"""

from __future__ import annotations

import struct
from bisect import bisect_right
from dataclasses import dataclass
from typing import NamedTuple

from logd_wire import verify_chain
from logd_wire.checksum import crc32c
from logd_wire.limits import BASE_BATCH_BYTES_MAX, BATCH_BYTES_MAX, BATCH_HEADER_BYTES

from logd.storage.damage import Damage
from logd.storage.handles import Handle
from logd.storage.log_context import LogContext, index_of
from logd.storage.walk import Walker

_HEAD = struct.Struct(">qiibIhi")
_PREFIX = 12
_CRC_FROM = 21
_LARGE_READ_BYTES = 128 * 1024
#: The batches behind a smaller one are verified in one call, which needs no GIL where it is
#: compiled. For larger ones, the package's checksum is quicker.
_SMALL_BATCH_BYTES = 8 * 1024


class ReadResult(NamedTuple):
    """Whole batches, bytes as on disk; the first may begin below the offset asked for."""

    records: bytes
    next_offset: int


@dataclass(slots=True)
class _Want:
    """What a read is to return: from `offset` on, below `limit`, and where to begin looking.

    `position` and `expected` are of a batch at or below `offset`, as the index has them.
    """

    offset: int
    bytes_max: int
    limit: int
    position: int
    expected: int


class _Unreadable(Exception):
    """The fast path met bytes it cannot vouch for."""


def read_segment(
    context: LogContext, handle: Handle, offset: int, bytes_max: int, end: int
) -> ReadResult | None:
    """Return whole batches from the one that holds `offset`, all below `end`.

    None: that batch is damaged. Raises OSError.
    """
    base = handle.segment.base_offset
    relative, position = index_of(context, handle).find_offset(offset - base)
    if context.damage.ranges and context.damage.find(offset) is not None:
        return None
    want = _Want(offset, bytes_max, end, position, base + relative)
    try:
        return _read_fast(context, handle, want)
    except _Unreadable:
        return _read_slowly(context, handle, want)


def _read_fast(context: LogContext, handle: Handle, want: _Want) -> ReadResult:
    interval = context.index_interval
    position, available = want.position, handle.segment.size - want.position
    ahead = min(max(want.bytes_max, BATCH_HEADER_BYTES), 2 * BASE_BATCH_BYTES_MAX)
    length = ahead + interval
    if _LARGE_READ_BYTES <= ahead < available and want.expected == want.offset:
        length = _up_to_border(context, handle, position, ahead) or length
    data = handle.file.pread(min(length, available), position)
    at, expected = _skip_to(data, want.expected, want.offset)
    while at + BATCH_HEADER_BYTES > len(data):
        # The batch asked for begins behind what was read: large batches, small `bytes_max`.
        position, available = position + at, available - at
        if not at or available < BATCH_HEADER_BYTES:
            raise _Unreadable
        data = handle.file.pread(min(ahead + interval, available), position)
        at, expected = _skip_to(data, expected, want.offset)
    size = _batch_size(data, at)
    if at + size > len(data):
        data = handle.file.pread(size, position + at)
        at = 0
    end, next_offset = _take(context, data, at, expected, want)
    if end == at:
        raise _Unreadable
    return tuple.__new__(ReadResult, (data if end - at == len(data) else data[at:end], next_offset))


def _up_to_border(context: LogContext, handle: Handle, position: int, bytes_max: int) -> int:
    """The size of the batches that fit, or of the first one; 0 if the index does not tell.

    Large batches all have an index entry. Their exact size saves reading too much, and a copy.
    """
    positions = index_of(context, handle).positions
    behind = bisect_right(positions, position + bytes_max)
    whole = max(positions[behind - 1] - position, 0) if behind else 0
    size = _batch_size(handle.file.pread(BATCH_HEADER_BYTES, position + whole), 0)
    return (whole or size) if whole + size > bytes_max else 0


def _take(context: LogContext, data: bytes, at: int, expected: int, want: _Want) -> tuple[int, int]:
    """Return where the verified batches from `at` on end, and the offset behind them."""
    epochs = context.epochs
    epoch = epochs.epoch_at(expected)
    change = epochs.change_after(expected)
    view = memoryview(data)
    unpack = _HEAD.unpack_from
    size, limit = len(data), want.limit
    start, end_max = at, at + want.bytes_max
    while expected < limit and at + BATCH_HEADER_BYTES <= size:
        base, length, leader_epoch, magic, crc, _, delta = unpack(data, at)
        end = at + _PREFIX + length
        if end > size or (end > end_max and at > start):
            break
        if change is not None and base >= change:
            epoch = epochs.epoch_at(base)
            change = epochs.change_after(base)
        if (
            base != expected
            or magic != 2
            or leader_epoch != epoch
            or end <= at
            or crc32c(view[at + _CRC_FROM : end]) != crc
        ):
            break
        at = end
        expected = base + delta + 1
        if length < _SMALL_BATCH_BYTES and expected < limit:
            until = limit if change is None else min(limit, change)
            verified, expected = verify_chain(view[at:end_max], expected, until, epoch)
            at += verified
    return at, expected


def _read_slowly(context: LogContext, handle: Handle, want: _Want) -> ReadResult | None:
    parts: list[bytes] = []
    taken, offset, next_offset = 0, want.offset, want.offset
    for item in walk_segment(context, handle, want.position, want.expected, want.limit):
        if isinstance(item, Damage):
            context.damage.add(item)
            if parts or item.start_offset <= offset < item.end_offset:
                break
            continue
        if item.header.next_offset <= offset:
            continue
        if parts and taken + item.header.size > want.bytes_max:
            break
        parts.append(item.buffer[item.at : item.at + item.header.size])
        taken += item.header.size
        next_offset = item.header.next_offset
        if taken >= want.bytes_max:
            break
    if not parts:
        return None
    return ReadResult(b"".join(parts), next_offset)


def walk_segment(
    context: LogContext, handle: Handle, position: int, expected: int, end_offset: int
) -> Walker:
    """Walk from the batch at `position`, whose base offset is `expected`, past any damage."""
    return Walker(
        handle.file,
        segment_base=handle.segment.base_offset,
        position=position,
        end_position=handle.segment.size,
        expected=expected,
        epochs=context.epochs,
        bound=end_offset,
        resync=True,
        window_bytes=context.index_interval + BATCH_HEADER_BYTES,
    )


def _batch_size(data: bytes, at: int) -> int:
    """Return the size the header at `at` claims; _Unreadable if there is none that can be."""
    if len(data) - at < BATCH_HEADER_BYTES:
        raise _Unreadable
    size: int = _HEAD.unpack_from(data, at)[1] + _PREFIX
    if not BATCH_HEADER_BYTES <= size <= BATCH_BYTES_MAX:
        raise _Unreadable
    return size


def _skip_to(data: bytes, expected: int, offset: int) -> tuple[int, int]:
    """Return position and base offset of the batch that holds `offset`, or of the first one
    whose header is not in `data`.

    Only chained headers are looked at; what is handed out is verified later.
    """
    at = 0
    while True:
        if at + BATCH_HEADER_BYTES > len(data):
            return at, expected
        base, length, _, magic, _, _, delta = _HEAD.unpack_from(data, at)
        if base != expected or magic != 2 or length < BATCH_HEADER_BYTES - _PREFIX or delta < 0:
            raise _Unreadable
        if base + delta >= offset:
            return at, base
        expected = base + delta + 1
        at += length + _PREFIX
