"""Fetch, with sessions (KIP-227) and without. See decision 38.

A connection remembers its partitions in either case. A session only lets request and response
leave out those that have not changed.
"""

from __future__ import annotations

from operator import attrgetter
from typing import Final, cast

from logd_wire.errors import ErrorCode, LogdError
from logd_wire.records import Buffer

from logd.kafka import fetch_codec
from logd.kafka.codec import Fields
from logd.kafka.edge import Api, Call, Session
from logd.kafka.errors import Code, code_of
from logd.kafka.fetch_codec import FIRST_VERSION_BY_ID, Asked, Form, form_of
from logd.kafka.fetch_table import FetchTable, Listing, Row
from logd.kafka.leaders import name_leader
from logd.kafka.primitives import COPIED_BYTES_MAX, INT32, encoded_length

#: The epochs of a full request that asks for a session, and of one that does not.
_INITIAL_EPOCH: Final = 0
_FINAL_EPOCH: Final = -1
_EPOCH_MAX: Final = 2**31 - 1
#: Clients take any other code in a partition's answer for a fatal error.
_INSTEAD: Final = {
    Code.INVALID_TOPIC_EXCEPTION: Code.UNKNOWN_TOPIC_OR_PARTITION,
    Code.REQUEST_TIMED_OUT: Code.NOT_LEADER_OR_FOLLOWER,
}
_answer_of: Final = attrgetter("answer")

_News = dict[Row, bytes | LogdError]


class _Fetching:
    """The read path of one connection, with at most one fetch session."""

    def __init__(self, session: Session) -> None:
        self._edge = session.edge
        self._poller = session.edge.services.records.poller(session.caller)
        self._table: FetchTable | None = None
        self._session_id = 0
        self._next_epoch = 0
        session.closers.append(self.clear)

    def clear(self) -> None:
        self._edge.fetch_cache.remove(self)
        self._poller.clear()
        self._table, self._session_id = None, 0

    async def fetch(self, call: Call, request: Fields) -> Fields:
        form = form_of(call.version, bool(request["isolation_level"]))
        topics: list[Asked] = []
        count = 0
        for topic in request["topics"]:
            topics.append((topic[form.naming], topic["partitions"]))
            count += len(topic["partitions"])
        self._poller.check_count(count)
        listing: Listing | None = None
        if request["session_epoch"] in (_INITIAL_EPOCH, _FINAL_EPOCH):
            listing = self._begin(request, topics, form)
        elif code := self._continue(request, topics, form):
            return {"error_code": code}
        table, cache, clock = self._table, self._edge.fetch_cache, self._edge.clock
        assert table is not None
        is_kept = bool(table) and not table.has_long_name
        is_kept = is_kept and cache.admit(self, len(table), clock.monotonic_ms())
        if not is_kept:
            cache.remove(self)
        call.session.after_response = self._poller.sent
        news = await self._poller.poll(
            min_bytes=request["min_bytes"],
            max_wait_ms=request["max_wait_ms"],
            bytes_max=request["max_bytes"],
            read_committed=form.reads_committed,
        )
        response = _respond(call, form, cast("_News", news), listing)
        if is_kept:
            cache.rest(self, clock.monotonic_ms())
        else:
            self.clear()
        response["session_id"] = self._session_id
        return response

    def _begin(self, request: Fields, topics: list[Asked], form: Form) -> Listing:
        """A full request ends the connection's session, and may open another."""
        if self._table is None or self._table.form is not form:
            self.clear()
            self._table = FetchTable(self._poller, form)
        opens = request["session_epoch"] == _INITIAL_EPOCH
        self._session_id = self._edge.fetch_cache.new_session_id() if opens else 0
        self._next_epoch = 1
        return self._table.replace(topics)

    def _continue(self, request: Fields, topics: list[Asked], form: Form) -> Code:
        """Follow an incremental request. After any error the client sends a full one."""
        table = self._table
        if table is None or not self._session_id or request["session_id"] != self._session_id:
            return Code.FETCH_SESSION_ID_NOT_FOUND
        if request["session_epoch"] != self._next_epoch:
            return Code.INVALID_FETCH_SESSION_EPOCH
        if form.naming != table.form.naming:
            return Code.FETCH_SESSION_TOPIC_ID_ERROR
        if form is not table.form:
            return Code.FETCH_SESSION_ID_NOT_FOUND
        self._next_epoch = self._next_epoch % _EPOCH_MAX + 1
        table.update(topics)
        for topic in request["forgotten_topics_data"] or ():
            table.forget(topic[form.naming], topic["partitions"])
        self._poller.check_count(len(self._poller.positions))
        return Code.NONE


def _respond(call: Call, form: Form, news: _News, listing: Listing | None) -> Fields:
    """Answer the rows of `listing`, or without one those that have news."""
    response: Fields = {}
    #: The answers that rows keep after this response, and the records that are not copied.
    later: list[tuple[Row, bytes]] = []
    large: dict[Row, bytes] = {}
    for row, result in news.items():
        if isinstance(result, LogdError):
            row.answer = form.answer(_refusal(call, row, result, response))
            continue
        offsets = row.number, row.high_watermark, row.stable_end, row.log_start_offset
        head = form.answer_head(*offsets)
        row.answer = head + form.no_records
        if result:
            later.append((row, row.answer))
            if row.aborted:
                head, row.aborted = form.answer_head(*offsets, row.aborted), ()
            head += encoded_length(INT32, len(result), form.flexible)
            if len(result) > COPIED_BYTES_MAX:
                row.answer, large[row] = head, result
            else:
                row.answer = b"".join((head, result, form.tags))
    if listing is None:
        by_topic: dict[str | bytes, list[Row]] = {}
        for row in news:
            by_topic.setdefault(row.topic, []).append(row)
        listing = list(by_topic.items())
    response["responses"] = len(listing), _encode(form, listing, large)
    for row, answer in later:
        row.answer = answer
    return response


def _encode(form: Form, listing: Listing, large: dict[Row, bytes]) -> list[Buffer]:
    parts: list[Buffer] = []
    small: list[bytes] = []
    for topic, rows in listing:
        small.append(form.topic_head(topic, len(rows)))
        if not large:
            small += map(_answer_of, rows)
        else:
            for row in rows:
                small.append(row.answer)
                if row in large:
                    parts += (b"".join(small), large[row])
                    small = [form.tags]
        small.append(form.tags)
    parts.append(b"".join(small))
    return parts


def _refusal(call: Call, row: Row, error: LogdError, response: Fields) -> Fields:
    code = code_of(error, asked_epoch=row.leader_epoch)
    if error.code is ErrorCode.UNKNOWN_TOPIC and call.version >= FIRST_VERSION_BY_ID:
        code = Code.UNKNOWN_TOPIC_ID
    elif error.code is ErrorCode.DATA_LOSS:
        call.edge.warn(error.message, f"a Kafka consumer cannot read on: {error}")
    answer = {
        "partition_index": row.number,
        "error_code": _INSTEAD.get(code, code),
        "high_watermark": -1,
    }
    name_leader(call.edge, error, answer, response)
    return answer


async def fetch(call: Call, request: Fields) -> Fields:
    return await call.session.state(_Fetching).fetch(call, request)


APIS: Final = {"Fetch": Api(fetch, waits=True, codec_of=fetch_codec.codec_of)}
