"""Fetch requests that compiled code reads, and answers from the tails of their partitions.

    take -> wait for news, or for the end of a linger -> the response
                                                      -> or Python serves the request after all

Python runs for each request, but not for each partition. The connection's `FetchTable` rests
meanwhile, and `close` brings it up to date.
"""

from __future__ import annotations

from typing import Protocol

from logd_wire.records import Buffer

from logd.kafka.fetch_table import FetchTable, Row, is_zstd
from logd.native import compiled
from logd.node import limits
from logd.node.services.poller import PositionReader
from logd.runtime.budget import OWN_BYTES, RESERVE_BYTES
from logd.runtime.readers.fetch_once import RESPONSE_BYTES_MAX
from logd.runtime.readers.waiting_readers import BYTES_PER_US, NEXT_REQUEST_US


class Requester(Protocol):
    """The connection of a `TailFetch`."""

    def response_terms(self, now_ms: int) -> tuple[int, int] | None:
        """The most bytes of records, and the session's id. None: Python has to answer."""
        ...

    def respond(self, response: bytes, records_bytes: int) -> None: ...

    def serve_in_python(self) -> None: ...


class TailFetch:
    """The cursors of a connection's rows, and its one request under way."""

    def __init__(
        self,
        requester: Requester,
        table: FetchTable,
        poller: PositionReader,
        client_id: str,
    ) -> None:
        """Every row must have its partition."""
        self._requester = requester
        self._table = table
        self._readers = poller.readers
        self._memory = poller.memory
        self._reader = compiled.TailReader(self._queue)
        self._cursors: dict[bytes, dict[int, compiled.Cursor]] = {}
        self._rows: list[tuple[Row, compiled.Cursor]] = []
        for order, (topic, rows) in enumerate(table.by_number.items()):
            name = topic.encode() if isinstance(topic, str) else topic
            self._cursors[name] = {it.number: self._follow(it, name, order) for it in rows.values()}
        layout = table.layout
        #: The partitions that Python refuses to this reader if their topic has zstd.
        self._refusable = [
            row.partition for row, _ in self._rows if row.partition and not layout.carries_zstd
        ]
        poller.rest()
        self._kind = self._cursors, client_id.encode(), layout.version, layout.reads_committed
        #: How many requests it has answered.
        self.answered = 0
        self._has_request = self._is_queued = self._lingers = False
        #: When the request came, how long it may still wait, and whether that has a deadline yet.
        self._taken_ms = self._wait_ms = 0
        self._has_deadline = False

    def _follow(self, row: Row, name: bytes, order: int) -> compiled.Cursor:
        assert row.partition is not None and row.partition.tail is not None, "it is settled"
        place = order << 32 | row.number, row.offset, row.high_watermark, row.log_start_offset
        cursor = self._reader.follow(
            row.partition.tail, *place, name, row.leader_epoch, row.last_epoch, row.bytes_max
        )
        self._rows.append((row, cursor))
        return cursor

    def close(self) -> None:
        """End the request without a response, and let the table know what the requests said."""
        self._end_request()
        rows, self._rows = self._rows, []
        for row, cursor in rows:
            if cursor.told_end < 0:
                # Its session has taken it up again, and is yet to get an answer for it.
                row.high_watermark = -1
            if cursor.is_forgotten:
                self._table.drop(row)
            elif (entry := cursor.entry) and entry != row.entry:
                self._table.put(row.topic, entry)
            cursor.close()

    def take(self, frame: Buffer, session_id: int, session_epoch: int, now_ms: int) -> bool:
        """Whether it is an ordinary request. If so, `start` follows."""
        wait_ms = self._reader.take_fetch(frame, *self._kind, session_id, session_epoch)
        if wait_ms is None:
            return False
        self._taken_ms, self._wait_ms = now_ms, min(max(wait_ms, 0), limits.FETCH_WAIT_MS_MAX)
        return True

    def start(self) -> None:
        self._has_request = True
        if not (self._lingers and self._wait_ms):
            self._answer(self._taken_ms)

    def _queue(self) -> None:
        if self._has_request and not self._is_queued:
            self._is_queued = True
            self._readers.add(self._resume)

    def _end_linger(self) -> None:
        self._lingers = False
        self._queue()

    def _expire(self) -> None:
        self._wait_ms, self._has_deadline = 0, False
        self._queue()

    def _resume(self) -> None:
        self._is_queued = False
        if self._has_request:
            self._readers.spent_us += NEXT_REQUEST_US
            self._answer(self._readers.now_ms)

    def _answer(self, now_ms: int) -> None:
        reader, response = self._reader, None
        is_refused = self._refusable and any(map(is_zstd, self._refusable))
        if not is_refused and (terms := self._requester.response_terms(now_ms)) is not None:
            bytes_max, session_id = terms
            room, may_wait = min(bytes_max, self._memory.reserve_bytes), self._wait_ms > 0
            response = reader.answer_fetch(room, may_wait, session_id)
            if reader.wants_news:
                self._wait()
                return
            size = reader.records_bytes
            is_short = response == b"" and size <= min(bytes_max, RESPONSE_BYTES_MAX)
            if is_short and self._memory.try_hold(size):
                response = reader.answer_fetch(size, False, session_id)
            elif response and size > OWN_BYTES:
                self._memory.widen(size)
        self._end_request()
        if not response:
            self._requester.serve_in_python()
            return
        self.answered += 1
        self._readers.spent_us += len(response) // BYTES_PER_US
        if reader.records_bytes <= RESERVE_BYTES and not self._lingers:
            followed = len(self._rows)
            self._lingers = self._readers.linger(self._end_linger, followed, reader.partitions_read)
        self._requester.respond(response, reader.records_bytes)

    def _wait(self) -> None:
        if not self._has_deadline:
            self._has_deadline = True
            self._readers.set_deadline(self._expire, self._taken_ms, self._wait_ms)

    def _end_request(self) -> None:
        self._has_request = self._reader.wants_news = False
        if self._has_deadline:
            self._has_deadline = False
            self._readers.cancel_deadline(self._expire, self._wait_ms)
