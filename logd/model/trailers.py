"""AMQP properties that are too large for a record's headers, stored behind its value.

Such a record keeps within every limit of the batch format, so whatever copies records can copy it.
Its header `amqp-trailer` has the sizes of the properties and of the BCC keys, as in `111000,0`.
"""

from __future__ import annotations

import re
from typing import Final, TypeVar

from logd_wire.limits import HEADER_BYTES_MAX, KIB
from logd_wire.records import RecordView, WireRecord

RecordT = TypeVar("RecordT", bound=RecordView)

PROPERTIES: Final = "amqp-properties"
#: A dead letter is routed by its BCC keys too, which no consumer sees.
BCC: Final = "amqp-bcc"
TRAILER: Final = "amqp-trailer"
#: Less always fits the headers. Most records therefore need no search for a trailer.
TRAILER_BYTES_MIN: Final = HEADER_BYTES_MAX - KIB
#: A frame of properties, and half as much for the history of deaths.
TRAILER_BYTES_MAX: Final = 192 * KIB
_SIZES: Final = re.compile(rb"([0-9]{1,6}),([0-9]{1,6})")


def packed(record: WireRecord) -> WireRecord:
    """The record with a trailer, if its properties and BCC keys have the size for one."""
    headers = dict(record.headers)
    properties, bcc = headers.pop(PROPERTIES, None) or b"", headers.pop(BCC, None) or b""
    if not TRAILER_BYTES_MIN <= len(properties) + len(bcc) <= TRAILER_BYTES_MAX:
        return record
    return record._replace(
        value=b"".join((record.value or b"", properties, bcc)),
        headers=((TRAILER, b"%d,%d" % (len(properties), len(bcc))), *headers.items()),
    )


def unpacked(record: RecordT) -> RecordT | WireRecord:
    """The reverse of `packed`. The result may have more headers than a batch takes."""
    if not (sizes := trailer_sizes(record)):
        return record
    value = record.value or b""
    start, middle = len(value) - sum(sizes), len(value) - sizes[1]
    bcc = [(BCC, value[middle:])] if sizes[1] else []
    others = [each for each in record.headers if each[0] != TRAILER]
    headers = ((PROPERTIES, value[start:middle]), *bcc, *others)
    return WireRecord(record.offset, record.timestamp, record.key, value[:start], headers)


def trailer_sizes(record: RecordView) -> tuple[int, ...]:
    """The sizes of the trailer's parts; empty for a record without a valid one."""
    if (size := len(record.value or b"")) < TRAILER_BYTES_MIN:
        return ()
    match = _SIZES.fullmatch(dict(record.headers).get(TRAILER) or b"")
    sizes = tuple(map(int, match.groups())) if match else ()
    return sizes if TRAILER_BYTES_MIN <= sum(sizes) <= min(size, TRAILER_BYTES_MAX) else ()


def body_bytes(record: RecordView) -> int:
    """The size of the value without its trailer."""
    size = len(record.value or b"")
    return size if size < TRAILER_BYTES_MIN else size - sum(trailer_sizes(record))
