"""AMQP 0-9-1 on raw sockets: publishers with confirms, consumers that acknowledge, declarations."""

from __future__ import annotations

import re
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
_CONFIRM = struct.Struct(">Q?")
_START, _CLOSES = (10, 10), ((10, 50), (20, 40))
_DELIVER, _ACK, _NACK = (60, 60), (60, 80), (60, 120)
_FRAME_BYTES = 131_072
#: The largest value that fits into one frame.
VALUE_BYTES_MAX = _FRAME_BYTES - _HEAD.size - 1
_PREFETCH = 200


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
_ACK_START = _method(_ACK, bytes(_CONFIRM.size))[: -_CONFIRM.size - 1]


class _Channel(Link):
    """A connection with one channel. It is ready when the last of its steps is answered."""

    #: What the server has said about itself.
    greeting = b""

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
            elif kind == _BODY:
                self.crowd.delivered += 1
                self.crowd.deliveries.note(STAMP.unpack_from(data, end - STAMP.size)[0], now)
            at = end + 1
        self.on_parsed()
        return at

    def on_method(self, ids: tuple[int, ...], fields: bytes, now: float) -> None:
        if ids == _START:
            self.greeting = fields
        if ids in _CLOSES:
            self.lose(fields[3 : 3 + fields[2]].decode(errors="replace"))
        elif self._steps:
            self.send(self._steps.popleft())
        else:
            self.is_ready = True

    def on_parsed(self) -> None:
        """Send what the frames of one read call for."""


@cache
def _messages(values: Values, exchange: str, key: str, persistent: bool) -> list[bytes]:
    """Each up to its stamp."""
    publish = _method((60, 40), _RESERVED, _short(exchange), _short(key), b"\0")
    found = []
    for filler in values.fillers:
        size = len(filler) + STAMP.size
        header = _frame(_HEADER, struct.pack(">HHQHB", 60, 0, size, 0x1000, 1 + persistent))
        found.append(publish + header + _HEAD.pack(_BODY, 1, size) + filler)
    return found


class AmqpWriter(Writer, _Channel):
    """Publishes to the queues of a place in rotation, or to the exchange of its name."""

    def __init__(
        self,
        crowd: Crowd,
        place: Place,
        values: Values,
        window: int = WINDOW,
        *,
        fanout: bool = False,
        persistent: bool = True,
    ) -> None:
        super().__init__(crowd, place.address, window)
        routes = [(place.topic, "")] if fanout else [("", name) for name in queues_of(place)]
        self._routes = [_messages(values, *route, persistent) for route in routes]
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


class AmqpReader(_Channel):
    """Consumes a queue, and acknowledges each message."""

    def __init__(self, crowd: Crowd, address: str, queue: str) -> None:
        super().__init__(crowd, address)
        crowd.readers += 1
        self._acks: list[bytes] = []
        consume = _method((60, 20), _RESERVED, _short(queue), _short("c"), b"\0", _NO_TABLE)
        self.open([_method((60, 10), struct.pack(">IH?", 0, _PREFETCH, False)), consume])

    def on_method(self, ids: tuple[int, ...], fields: bytes, now: float) -> None:
        if ids == _DELIVER:
            self._acks += (_ACK_START, fields[2:10], b"\0" + _END)
        else:
            super().on_method(ids, fields, now)

    def on_parsed(self) -> None:
        if self._acks:
            self.send(b"".join(self._acks))
            self._acks.clear()


def queues_of(place: Place) -> list[str]:
    return [f"{place.topic}-{number}" for number in place.partitions]


def _call(address: str, steps: Iterable[bytes]) -> bytes:
    with closing(Crowd()) as crowd:
        channel = _Channel(crowd, address)
        channel.open(steps)
        crowd.connect()
    return channel.greeting


def declare(place: Place, *, durable: bool, fanout: bool = False) -> str:
    """The queues of a place, which are quorum queues if durable. Returns the server's version."""
    exchange, flags = _short(place.topic), bytes((2 * durable,))
    table = _long(_short("x-queue-type") + b"S" + _long(b"quorum")) if durable else _NO_TABLE
    steps = [_method((40, 10), _RESERVED, exchange, _short("fanout"), flags, _NO_TABLE)] * fanout
    for queue in map(_short, queues_of(place)):
        steps.append(_method((50, 10), _RESERVED, queue, flags, table))
        steps += [_method((50, 20), _RESERVED, queue, exchange, bytes(2), _NO_TABLE)] * fanout
    version = re.search(rb"\x07versionS.{4}([\d.]+)", _call(place.address, steps), re.DOTALL)
    return version[1].decode() if version else ""


def delete(place: Place) -> None:
    _call(place.address, [_method((50, 40), _RESERVED, _short(q), b"\0") for q in queues_of(place)])
