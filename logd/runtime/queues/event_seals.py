"""Ties the cursors of events to the log's history: a restored queue repeats offsets and turns.

A *seal* holds the low bits of a cursor's last offset, and of the time of the batch there. It
travels in the place of `since_ms`, where older nodes read it as a time before 1975, which passes no
event. Such a node may move the cursor and keep the number, so a seal counts only at its own offset.
"""

from __future__ import annotations

from typing import Final

from logd_wire import BatchHeader

from logd.queues.events import EventCursor

_TIME_BITS: Final = 22
_OFFSETS: Final = 2**14


def last_offset(cursor: EventCursor) -> int:
    """The last offset of which the cursor's reader has seen something."""
    return cursor.offset if cursor.passed else cursor.offset - 1


def without_seal(cursor: EventCursor) -> EventCursor:
    is_sealed = cursor.turn > 0 and cursor.since_ms >> _TIME_BITS == _prefix(cursor)
    return cursor._replace(since_ms=0) if is_sealed else cursor


def sealed(cursor: EventCursor, header: BatchHeader | None) -> EventCursor:
    """`header` is that of the batch at its last offset. Only a whole batch gives a seal."""
    if header is None or cursor.since_ms or not cursor.turn:
        return cursor
    # The cleaner changes a batch's time when it removes jobs from it.
    if not header.is_control and header.records_count != header.next_offset - header.base_offset:
        return cursor
    time_bits = header.max_timestamp % 2**_TIME_BITS
    return cursor._replace(since_ms=_prefix(cursor) << _TIME_BITS | time_bits)


def _prefix(cursor: EventCursor) -> int:
    return _OFFSETS + last_offset(cursor) % _OFFSETS
