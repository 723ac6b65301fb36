"""Reads a page of events from a queue's log. Everything here runs on a reader thread."""

from __future__ import annotations

import contextlib
from bisect import bisect_left
from collections.abc import Iterator
from typing import Final, NamedTuple

from logd_wire import BatchHeader, iter_headers, iter_records, job_headers
from logd_wire.errors import OffsetOutOfRangeError
from logd_wire.limits import KIB, MIB

from logd.queues.events import QUEUE, Event, EventCursor, events_in
from logd.queues.steps import Turn
from logd.runtime.queues.clock import QueueClock
from logd.runtime.queues.codec import decode_turn
from logd.runtime.queues.inspection import PAGE_BYTES
from logd.runtime.queues.link import UNREADABLE
from logd.runtime.queues.loading import CHUNK_BYTES
from logd.runtime.replicas.id_gaps import is_id_gap
from logd.storage import LogView

#: One page reads about so much of the log for its turns, and as much again for its records.
SCAN_BYTES: Final = 16 * MIB
#: A batch counts at least as this, because small ones take long to decode.
_BATCH_BYTES_MIN: Final = 4 * KIB
_GAP_BATCH_BYTES: Final = 256
_FIRST_READ_BYTES: Final = 16 * KIB
_EVENT_BYTES: Final = 128


class Label(NamedTuple):
    """What a job's record adds to its events."""

    id: bytes = b""
    name: bytes = b""


class FoundEvent(NamedTuple):
    """One event as a reader gets it."""

    event: Event
    cursor: EventCursor
    label: Label = Label()


def passed_by_retention(offset: int) -> OffsetOutOfRangeError:
    return OffsetOutOfRangeError(
        f"the events from offset {offset} on are no longer kept",
        hint="read from the start or from now, and raise retention.ms for slower readers",
    )


def foreign_cursor() -> OffsetOutOfRangeError:
    return OffsetOutOfRangeError(
        "the cursor does not fit the log of this queue",
        hint="it is that of another queue, or of one that was deleted or restored since",
    )


def cursor_at(view: LogView, start: int, end: int, since_ms: int, clock: QueueClock) -> EventCursor:
    """A cursor shortly before the first event of that time or later; 0: the oldest."""
    appended_ms = clock.earliest_append_ms(since_ms)

    def may_follow(offset: int) -> bool:
        return not 0 <= view.append_time_at(offset) < appended_ms

    skipped = bisect_left(range(start, end), True, key=may_follow) if since_ms else 0
    return EventCursor(start + skipped, 0, 0, since_ms)


class EventScan:
    """A reader of the events below `end`, where the log is committed. Raises LogdError.

    A cursor without a turn's number needs `now`: a cursor whose earlier turns all lie below `end`.
    """

    def __init__(self, view: LogView, end: int, now: EventCursor | None) -> None:
        self._view, self._end, self._now = view, end, now
        #: The batches that it has read, by their last offsets.
        self.headers: dict[int, BatchHeader] = {}

    def page(self, cursor: EventCursor, limit: int) -> tuple[list[FoundEvent], EventCursor]:
        """At most `limit` events, and the cursor of the next page."""
        if cursor.offset < self._view.start_offset:
            if cursor.turn:
                raise passed_by_retention(cursor.offset)
            cursor = cursor._replace(offset=self._view.start_offset)
        found, cursor = self._events(cursor, limit)
        if self._now and not cursor.turn and cursor.offset >= self._end:
            cursor = cursor._replace(turn=self._now.turn)
        return _labelled(self._view, found, cursor)

    def _batches(self, offset: int) -> Iterator[tuple[BatchHeader, Turn | None]]:
        size, left = _FIRST_READ_BYTES, SCAN_BYTES
        while offset < self._end:
            data, offset = self._view.read(offset, bytes_max=size, limit_offset=self._end)
            for position, header in iter_headers(data):
                if is_id_gap(header):
                    yield header, None
                    left -= _GAP_BATCH_BYTES
                else:
                    yield header, decode_turn(data, position) if header.is_control else None
                    left -= max(header.size, _BATCH_BYTES_MIN)
                if left <= 0:
                    return
            size = min(4 * size, CHUNK_BYTES)

    def _events(self, cursor: EventCursor, limit: int) -> tuple[list[FoundEvent], EventCursor]:
        found: list[FoundEvent] = []
        for header, turn in self._batches(cursor.offset):
            self.headers[header.last_offset] = header
            if cursor.turn and _is_cleaned(header):
                if found:
                    break
                raise passed_by_retention(cursor.offset)
            if turn and self._is_next(header.base_offset, turn, cursor):
                here = cursor._replace(offset=header.base_offset)
                turn_ms = header.max_timestamp - turn.clock.lag_ms
                for event, behind in events_in(turn, turn_ms, here):
                    found.append(FoundEvent(event, behind))
                    if len(found) == limit:
                        return found, behind
                    cursor = behind
                cursor = cursor._replace(turn=turn.number + 1, passed=0)
            cursor = cursor._replace(offset=header.next_offset)
        return found, cursor

    def _is_next(self, offset: int, turn: Turn, cursor: EventCursor) -> bool:
        if cursor.turn:
            if turn.number > cursor.turn and self._is_continued(offset, turn):
                raise foreign_cursor()
            return turn.number == cursor.turn
        assert self._now is not None, "the caller passes it for such a cursor"
        if offset >= self._now.offset:
            return turn.number <= self._now.turn
        is_continued = self._is_continued(offset, turn)
        return turn.number < self._now.turn if is_continued is None else is_continued

    def _is_continued(self, offset: int, turn: Turn) -> bool | None:
        """Whether later turns build on this one, so that it is not void; None: none tells."""
        for header, later in self._batches(offset + 1):
            if _is_cleaned(header) or (later and later.number <= turn.number):
                return False
            if later and later.seen_end > offset:
                return True
        return None


def _is_cleaned(header: BatchHeader) -> bool:
    """Whether the cleaner has removed batches here."""
    return not (header.records_count or is_id_gap(header))


def _labelled(
    view: LogView, found: list[FoundEvent], cursor: EventCursor
) -> tuple[list[FoundEvent], EventCursor]:
    """The first events with their labels, as many as fit into a page and into `SCAN_BYTES`."""
    holders = {each.event.holder for each in found if each.event.deduplication_id}
    labels = _Labels(view, sorted({each.event.offset for each in found} | holders))
    page: list[FoundEvent] = []
    size = 0
    for event, behind, _ in found:
        if size > PAGE_BYTES or labels.is_spent_for(event.offset):
            return page, page[-1].cursor
        label = labels.of(event.offset)
        holder_id = labels.of(event.holder).id if event.deduplication_id else b""
        page.append(
            FoundEvent(event._replace(holder_id=holder_id) if holder_id else event, behind, label)
        )
        size += len(event.deduplication_id) + len(holder_id)
        size += _EVENT_BYTES + len(event.data) + len(label.id) + len(label.name)
    return page, cursor


class _Labels:
    """A reader of the labels of some jobs, which decodes a batch once for all of them."""

    def __init__(self, view: LogView, wanted: list[int]) -> None:
        self._view, self._wanted = view, wanted
        self._known = {QUEUE: Label()}
        self._read_bytes = 0

    def is_spent_for(self, offset: int) -> bool:
        return self._read_bytes > SCAN_BYTES and offset not in self._known

    def of(self, offset: int) -> Label:
        if offset not in self._known:
            self._known[offset] = Label()
            with contextlib.suppress(OffsetOutOfRangeError, *UNREADABLE):
                self._read(offset)
        return self._known[offset]

    def _within(self, start: int, end: int) -> list[int]:
        return self._wanted[bisect_left(self._wanted, start) : bisect_left(self._wanted, end)]

    def _read(self, offset: int) -> None:
        view = self._view
        bytes_max = _FIRST_READ_BYTES if self._within(offset + 1, offset + 8) else 1
        data = view.read(offset, bytes_max=bytes_max, limit_offset=view.written_end_offset).records
        self._read_bytes += len(data)
        for position, header in iter_headers(data):
            labels = dict.fromkeys(self._within(header.base_offset, header.next_offset), Label())
            unpacked = 0
            for record in iter_records(data, position, verify=False) if labels else ():
                unpacked += len(record.value or b"")
                if record.offset in labels:
                    labels[record.offset] = _label(dict(record.headers))
            self._known |= labels
            self._read_bytes += max(unpacked - header.size, 0)


def _label(headers: dict[str, bytes | None]) -> Label:
    return Label(headers.get(job_headers.ID) or b"", headers.get(job_headers.NAME) or b"")
