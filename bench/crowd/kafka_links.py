"""Kafka's protocol on raw sockets: writers and readers."""

from __future__ import annotations

import struct
import time
from functools import cache

from logd_wire.checksum import crc32c

from bench.crowd.load import STAMP, WINDOW, Crowd, Link, Place, Values, Writer

INT = struct.Struct(">i")
NO_PRODUCER = (-1, -1)
_PRODUCE, _FETCH, _INIT_PRODUCER_ID = 0, 1, 22
_RETRIABLE = (14, 15)
_KEY = b"user"
_FETCH_BYTES = 2**20
#: The size, the request's key and version, and the correlation id.
_HEAD = struct.Struct(">ihhi")
#: A batch up to its checksum, and from there to its records.
_BATCH = struct.Struct(">qiibI")
_CHECKED = struct.Struct(">hiqqqhii")
_PAIR = struct.Struct(">ii")
_PLACED = struct.Struct(">qi")
#: A partition's error, high watermark, last stable and first offset, and aborted transactions.
_FETCHED = struct.Struct(">hqqqi")
_SHORT = struct.Struct(">h")


def text(value: str) -> bytes:
    return _SHORT.pack(len(value)) + value.encode()


_CLIENT_ID = text("crowd")


def request(key: int, version: int, body: bytes, number: int = 0) -> bytes:
    return _HEAD.pack(8 + len(_CLIENT_ID) + len(body), key, version, number) + _CLIENT_ID + body


def _varint(number: int) -> bytes:
    number, found = number << 1, bytearray()
    while number > 127:
        found.append(number & 127 | 128)
        number >>= 7
    return bytes((*found, number))


@cache
def _records(values: Values) -> list[bytes]:
    """Each up to the stamp, which is followed by the count of headers."""
    found = []
    for filler in values.fillers:
        body = bytes(3) + _varint(len(_KEY)) + _KEY + _varint(len(filler) + STAMP.size) + filler
        found.append(_varint(len(body) + STAMP.size + 1) + body)
    return found


class Batches:
    """Batches of one prebuilt record. Only sequence, stamp and checksum are made for each."""

    def __init__(self, place: Place, values: Values, first: int) -> None:
        self.producer = NO_PRODUCER
        self._records, self._first = _records(values), first
        self._partitions = place.partitions
        self._sequences = dict.fromkeys(place.partitions, 0)
        self._now_ms = int(time.time() * 1e3)

    def make(self, number: int, due: float) -> tuple[int, bytes]:
        """A partition and its next batch."""
        index, sequence = self._first + number, -1
        partition = self._partitions[index % len(self._partitions)]
        if self.producer is not NO_PRODUCER:
            sequence = self._sequences[partition]
            self._sequences[partition] = sequence + 1
        head = _CHECKED.pack(0, 0, self._now_ms, self._now_ms, *self.producer, sequence, 1)
        checked = b"".join(
            (head, self._records[index % len(self._records)], STAMP.pack(due), b"\0")
        )
        return partition, _BATCH.pack(0, len(checked) + 9, -1, 2, crc32c(checked)) + checked


class KafkaWriter(Writer):
    """Sends Produce v7 with `acks=all`."""

    def __init__(
        self,
        crowd: Crowd,
        place: Place,
        values: Values,
        window: int = WINDOW,
        *,
        idempotent: bool = False,
    ) -> None:
        super().__init__(crowd, place.address, window)
        self._batches = Batches(place, values, len(crowd.writers))
        topics = struct.pack(">hhii", -1, -1, 30_000, 1) + text(place.topic) + INT.pack(1)
        self._start = _CLIENT_ID + topics
        self._error_at = 22 + len(place.topic)
        self.is_ready = not idempotent
        if idempotent:
            self._ask_for_id()

    def _ask_for_id(self) -> None:
        self.send(request(_INIT_PRODUCER_ID, 1, struct.pack(">hi", -1, 60_000)))

    def request(self, number: int, due: float) -> bytes:
        partition, batch = self._batches.make(number, due)
        head = _HEAD.pack(16 + len(self._start) + len(batch), _PRODUCE, 7, number)
        return b"".join((head, self._start, _PAIR.pack(partition, len(batch)), batch))

    def parse(self, data: bytes, now: float) -> int:
        at = 0
        while at + 8 <= len(data):
            size, number = _PAIR.unpack_from(data, at)
            if at + 4 + size > len(data):
                break
            if self.is_ready:
                (error,) = _SHORT.unpack_from(data, at + self._error_at)
                self.answered(number, now, f"error {error}" if error else "")
            else:
                self._on_id(*struct.unpack_from(">hqh", data, at + 12))
            at += 4 + size
        if self.held:
            self.send_held()
        return at

    def _on_id(self, error: int, producer_id: int, epoch: int) -> None:
        if error in _RETRIABLE:
            self._ask_for_id()
        elif error:
            self.lose(f"InitProducerId: error {error}")
        else:
            self._batches.producer, self.is_ready = (producer_id, epoch), True


class _Fetcher(Link):
    """Reads the first partition of a place with Fetch v11, one request at a time."""

    def __init__(self, crowd: Crowd, place: Place, offset: int) -> None:
        super().__init__(crowd, place.address)
        # Without a session, a leader's epoch, forgotten topics or a rack.
        limits = struct.pack(">iiiibiii", -1, 500, 1, 50 * _FETCH_BYTES, 0, 0, -1, 1)
        self._start = limits + text(place.topic) + struct.pack(">iii", 1, place.partitions[0], -1)
        self._rest_of_request = struct.pack(">qiih", -1, _FETCH_BYTES, 0, 0)
        self._error_at = 32 + len(place.topic)
        self.is_ready = True
        self.fetch(offset)

    def fetch(self, offset: int) -> None:
        self.offset = offset
        self.send(request(_FETCH, 11, self._start + offset.to_bytes(8) + self._rest_of_request))

    def parse(self, data: bytes, now: float) -> int:
        if len(data) < 4 or len(data) < 4 + INT.unpack_from(data)[0]:
            return 0
        error, end, _, _, aborted = _FETCHED.unpack_from(data, self._error_at)
        if error:
            self.lose(f"Fetch: error {error}")
        else:
            # The preferred replica and the size of the batches come before them.
            at = self._error_at + _FETCHED.size + 16 * max(aborted, 0) + 8
            self.fetch(self.on_batches(data, at, end, now))
        return len(data)

    def on_batches(self, data: bytes, at: int, end: int, now: float) -> int:
        """Returns the offset to fetch next. `end` is the high watermark."""
        raise NotImplementedError


class KafkaReader(_Fetcher):
    """Follows a partition from `offset`, and notes the wait of each record."""

    def __init__(self, crowd: Crowd, place: Place, offset: int) -> None:
        super().__init__(crowd, place, offset)
        crowd.readers += 1

    def on_batches(self, data: bytes, at: int, end: int, now: float) -> int:
        offset, note = self.offset, self.crowd.deliveries.note
        while at + _PLACED.size <= len(data):
            base, size = _PLACED.unpack_from(data, at)
            if (at := at + _PLACED.size + size) > len(data):
                break
            if base != offset:
                self.lose(f"offset {base} came in place of {offset}")
                break
            note(STAMP.unpack_from(data, at - STAMP.size - 1)[0], now)
            offset += 1
        self.crowd.delivered += offset - self.offset
        return offset


class Replayer(_Fetcher):
    """Reads a partition from its start, again and again."""

    def __init__(self, crowd: Crowd, place: Place) -> None:
        super().__init__(crowd, place, 0)
        #: Records by offset and size of a response. One that comes again is dropped unread, because
        #: copying and counting it would take longer than the server takes to send it.
        self._counts: dict[tuple[int, int], int] = {}
        self._size = self._end = 0

    def parse(self, data: bytes, now: float) -> int:
        self._size = 4 + int.from_bytes(data[:4])
        if 4 <= len(data) < self._size and (self.offset, self._size) in self._counts:
            self.skipping = self._size - len(data)
            return len(data)
        return super().parse(data, now)

    def on_skipped(self) -> None:
        self.fetch(self._advance())

    def on_batches(self, data: bytes, at: int, end: int, now: float) -> int:
        if (key := (self.offset, self._size)) not in self._counts:
            self._counts[key], self._end = 0, end
            while at + _PLACED.size <= len(data):
                start, at = at, at + _PLACED.size + _PLACED.unpack_from(data, at)[1]
                if at <= len(data):
                    self._counts[key] += _CHECKED.unpack_from(data, start + _BATCH.size)[-1]
        return self._advance()

    def _advance(self) -> int:
        count = self._counts[self.offset, self._size]
        self.crowd.delivered += count
        return self.offset + count if self.offset + count < self._end else 0
