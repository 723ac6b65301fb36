"""Walks over consecutive stored batches; the definition of `chain.c`."""

from __future__ import annotations

from struct import Struct
from typing import TYPE_CHECKING, Final

from logd_wire.batch import CONTROL_BIT, CRC_POSITION, MAGIC, MARKER_BITS
from logd_wire.checksum import crc32c
from logd_wire.limits import BATCH_HEADER_BYTES
from logd_wire.records import Buffer

from logd.native import IS_COMPILED

__all__ = ["pass_visible", "verify_chain"]

_HEAD: Final = Struct(">qiibI2xi")
#: The length, the low byte of the attributes, and the number of records.
_SHAPE: Final = Struct(">8xi10xB34xi")
_LENGTH_PREFIX_BYTES: Final = 12


def pure_verify_chain(data: Buffer, offset: int, limit: int, epoch: int, /) -> tuple[int, int]:
    """Return the size of the valid batches at the start of `data`, and the offset behind them.

    They are whole, have the leader epoch `epoch`, follow each other from `offset` on, and end at
    `limit` or below.
    """
    at, size = 0, len(data)
    while 0 <= offset < limit and at + BATCH_HEADER_BYTES <= size:
        base, length, leader_epoch, magic, crc, delta = _HEAD.unpack_from(data, at)
        end = at + _LENGTH_PREFIX_BYTES + length
        if not (at + BATCH_HEADER_BYTES <= end <= size and 0 <= delta < limit - offset):
            break
        is_next = base == offset and leader_epoch == epoch and magic == MAGIC
        if not is_next or crc32c(data[at + CRC_POSITION : end]) != crc:
            break
        at, offset = end, offset + delta + 1
    return at, offset


def pure_pass_visible(data: Buffer, bytes_max: int, /) -> tuple[int, int]:
    """Return the size of the visible batches at the start of `data`, and that of the last one.

    They are whole, end within `bytes_max`, and have records or a transaction's marker.
    """
    at = last_size = 0
    stop = min(len(data), bytes_max)
    while at + BATCH_HEADER_BYTES <= stop:
        size, attributes, count = _SHAPE.unpack_from(data, at)
        size += _LENGTH_PREFIX_BYTES
        is_hidden = not count or attributes & MARKER_BITS == CONTROL_BIT
        if is_hidden or not BATCH_HEADER_BYTES <= size <= stop - at:
            break
        at, last_size = at + size, size
    return at, last_size


if TYPE_CHECKING or not IS_COMPILED:
    pass_visible, verify_chain = pure_pass_visible, pure_verify_chain
else:
    from logd.native._compiled import pass_visible, verify_chain
