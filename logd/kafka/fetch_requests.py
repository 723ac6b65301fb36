"""Decodes Fetch requests. Readers at the same place send the same body, which is decoded once."""

from __future__ import annotations

from collections.abc import Sequence
from functools import lru_cache
from operator import itemgetter
from struct import Struct
from typing import Final, NamedTuple

from logd_wire.records import Buffer

from logd.kafka.codec import Fields
from logd.kafka.fetch_codec import (
    FETCH,
    FIRST_VERSION_WITH_SESSIONS,
    FetchLayout,
    RequestedTopic,
    codec_of,
    layout_of,
)
from logd.kafka.framing import decode_header
from logd.kafka.primitives import INT32
from logd.node.services.poller import PositionReader
from logd.runtime.pacing import Pausing
from logd.runtime.readers.fetch_positions import FetchOptions

#: Larger requests name many partitions, and are seldom equal.
_SHARED_BYTES_MAX: Final = 1_024
_FIRST_VERSION_WITHOUT_REPLICA_ID: Final = 15
#: Version, correlation id and the length of the client id.
_HEADER: Final = Struct(">6xhih")
_TERMS_BYTES: Final = 13
_SESSION: Final = Struct(">ii")
_NO_SESSION: Final = bytes(_SESSION.size)


class Body(NamedTuple):
    """What a request asks for, without its session. Connections share it, and never change it."""

    layout: FetchLayout
    terms: FetchOptions
    topics: Sequence[RequestedTopic]
    forgotten: Sequence[tuple[str | bytes, Sequence[int]]]


class RequestReader:
    """The decoder of one connection. It remembers the header, which seldom changes."""

    def __init__(self) -> None:
        self.client_id = ""
        #: The version and the length of the client id, and the bytes from that id to the body.
        self._kind = (-1, -1)
        self._header_end = b""
        self._body_at = self._session_at = 0

    def read(self, frame: Buffer) -> Pausing[tuple[int, int, int, Body]]:
        """Correlation id, session id, session epoch and body. Raises LogdError."""
        version, correlation_id, size = _HEADER.unpack_from(frame)
        body_at, at = self._body_at, self._session_at
        if (
            (version, size) == self._kind
            and isinstance(frame, bytes)
            and at + _SESSION.size <= len(frame) <= _SHARED_BYTES_MAX
            and frame.startswith(self._header_end, _HEADER.size)
        ):
            if version < FIRST_VERSION_WITH_SESSIONS:
                return correlation_id, 0, -1, _shared_body(version, frame[body_at:])
            session_id, epoch = _SESSION.unpack_from(frame, at)
            data = frame[body_at:at] + _NO_SESSION + frame[at + _SESSION.size :]
            return correlation_id, session_id, epoch, _shared_body(version, data)
        header, codec, at = decode_header(frame, codec_of)
        request = yield from codec.read_pausing(frame, at)
        body = _body(version, request)
        self.client_id, self._kind = header.client_id, (version, size)
        self._header_end = header.client_id.encode() + body.layout.tags
        self._body_at = _HEADER.size + len(self._header_end)
        has_replica_id = version < _FIRST_VERSION_WITHOUT_REPLICA_ID
        self._session_at = self._body_at + INT32.size * has_replica_id + _TERMS_BYTES
        return correlation_id, request["session_id"], request["session_epoch"], body


@lru_cache(maxsize=128)
def _shared_body(version: int, data: bytes) -> Body:
    return _body(version, codec_of(FETCH, "request", version).read(data, 0))


def _body(version: int, request: Fields) -> Body:
    committed = bool(request["isolation_level"])
    layout = layout_of(version, committed)
    named = itemgetter(layout.naming, "partitions")
    topics = list(map(named, request["topics"]))
    PositionReader.check_count(sum(map(len, map(itemgetter(1), topics))))
    if forgotten := request["forgotten_topics_data"] or ():
        forgotten = list(map(named, forgotten))
    terms = FetchOptions(
        request["min_bytes"], request["max_wait_ms"], request["max_bytes"], committed
    )
    return Body(layout, terms, topics, forgotten)
