"""AMQP 0-9-1 on raw sockets: publishers with confirms, and declarations."""

from __future__ import annotations

import struct
from collections import deque
from collections.abc import Iterable
from contextlib import closing
from functools import cache

from bench.crowd.load import STAMP, WINDOW, Crowd, Link, Place, Values, Writer

_METHOD, _HEADER, _BODY = 1, 2, 3
_END = b"\xce"
#: The type, the channel and the size of a frame; the class and the number of a method.
_HEAD = struct.Struct(">BHI")
_IDS = struct.Struct(">HH")
_CLOSES = ((10, 50), (20, 40))
_ACK, _NACK = (60, 80), (60, 120)
_FRAME_BYTES = 131_072


def _frame(kind: int, payload: bytes, channel: int = 1) -> bytes:
    return _HEAD.pack(kind, channel, len(payload)) + payload + _END


def _method(ids: tuple[int, int], *fields: bytes) -> bytes:
    return _frame(_METHOD, _IDS.pack(*ids) + b"".join(fields), channel=int(ids[0] != 10))


def _short(text: str) -> bytes:
    return bytes((len(text),)) + text.encode()


def _long(data: bytes) -> bytes:
    return len(data).to_bytes(4) + data


_RESERVED, _NO_TABLE = bytes(2), _long(b"")
#: Each is answered by one method.
_OPENING = (
    b"AMQP\0\0\x09\x01",
    _method((10, 11), _NO_TABLE, _short("PLAIN"), _long(b"\0guest\0guest"), _short("en_US")),
    _method((10, 31), struct.pack(">HIH", 1, _FRAME_BYTES, 0))
    + _method((10, 40), _short("/"), bytes(2)),
    _method((20, 10), b"\0"),
)


class _Channel(Link):
    """A connection with one channel. It is ready when the last of its steps is answered."""

    def open(self, steps: Iterable[bytes]) -> None:
        self._steps = deque((*_OPENING, *steps))
        self.send(self._steps.popleft())

    def parse(self, data: bytes, now: float) -> int:
        at = 0
        while at + _HEAD.size <= len(data):
            kind, _, size = _HEAD.unpack_from(data, at)
            if (end := at + _HEAD.size + size) >= len(data):
                break
            if kind == _METHOD:
                self.on_method(_IDS.unpack_from(data, at + 7), data[at + 11 : end], now)
            at = end + 1
        self.on_parsed()
        return at

    def on_method(self, ids: tuple[int, ...], fields: bytes, now: float) -> None:
        if ids in _CLOSES:
            self.lose(fields[3 : 3 + fields[2]].decode(errors="replace"))
        elif self._steps:
            self.send(self._steps.popleft())
        else:
            self.is_ready = True

    def on_parsed(self) -> None:
        """Send what the frames of one read call for."""


@cache
def _messages(values: Values, queue: str) -> list[bytes]:
    """Persistent ones, each up to its stamp."""
    publish = _method((60, 40), _RESERVED, _short(""), _short(queue), b"\0")
    found = []
    for filler in values.fillers:
        size = len(filler) + STAMP.size
        header = _frame(_HEADER, struct.pack(">HHQHB", 60, 0, size, 0x1000, 2))
        found.append(publish + header + _HEAD.pack(_BODY, 1, size) + filler)
    return found


class AmqpWriter(Writer, _Channel):
    """Publishes to the queues of a place in rotation."""

    def __init__(self, crowd: Crowd, place: Place, values: Values, window: int = WINDOW) -> None:
        super().__init__(crowd, place.address, window)
        self._routes = [_messages(values, queue) for queue in queues_of(place)]
        self._first = len(crowd.writers)
        self.open([_method((85, 10), b"\0")])

    def request(self, number: int, due: float) -> bytes:
        index = self._first + number
        messages = self._routes[index % len(self._routes)]
        return messages[index % len(messages)] + STAMP.pack(due) + _END

    def on_method(self, ids: tuple[int, ...], fields: bytes, now: float) -> None:
        if ids not in (_ACK, _NACK):
            super().on_method(ids, fields, now)
            return
        tag, is_multiple = int.from_bytes(fields[:8]), fields[8] & 1
        for number in [n for n in self.flying if n <= tag] if is_multiple else (tag,):
            self.answered(number, now, "nack" if ids == _NACK else "")

    def on_parsed(self) -> None:
        if self.held:
            self.send_held()


def queues_of(place: Place) -> list[str]:
    return [f"{place.topic}-{number}" for number in place.partitions]


def _call(address: str, steps: Iterable[bytes]) -> None:
    with closing(Crowd()) as crowd:
        _Channel(crowd, address).open(steps)
        crowd.connect()


def declare(place: Place) -> None:
    """The queues of a place, as quorum queues."""
    durable, table = b"\x02", _long(_short("x-queue-type") + b"S" + _long(b"quorum"))
    names = map(_short, queues_of(place))
    _call(place.address, [_method((50, 10), _RESERVED, name, durable, table) for name in names])


def delete(place: Place) -> None:
    _call(place.address, [_method((50, 40), _RESERVED, _short(q), b"\0") for q in queues_of(place)])
