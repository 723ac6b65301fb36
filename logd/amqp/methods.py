"""The methods of AMQP 0-9-1 with RabbitMQ's extensions, and their codec.

A layout has a letter for each field: `BHIQ` are numbers as in `struct`, `s` is a short string as
text and `r` as bytes, `S` a long string, `F` a table, and a digit is so many bits. `_` is a
reserved short. `n` is a name, which loses its line breaks as in RabbitMQ.
"""

from __future__ import annotations

import struct
from functools import lru_cache
from itertools import islice
from typing import Any, Final

from logd.amqp.errors import AmqpError, Code
from logd.model.amqp_values import MalformedError, decode_table, encode_table, short_string, to_text

#: Type, channel and the size of the payload.
FRAME: Final = struct.Struct(">BHI")
END: Final = b"\xce"
METHOD: Final = 1
PUBLISH: Final = "basic.publish"

METHODS: Final = {
    "connection.start": (10, 10, "BBFSS"),
    "connection.start-ok": (10, 11, "FsSs"),
    "connection.secure": (10, 20, "S"),
    "connection.secure-ok": (10, 21, "S"),
    "connection.tune": (10, 30, "HIH"),
    "connection.tune-ok": (10, 31, "HIH"),
    "connection.open": (10, 40, "ss1"),
    "connection.open-ok": (10, 41, "s"),
    "connection.close": (10, 50, "HsHH"),
    "connection.close-ok": (10, 51, ""),
    "connection.blocked": (10, 60, "s"),
    "connection.unblocked": (10, 61, ""),
    "connection.update-secret": (10, 70, "Ss"),
    "connection.update-secret-ok": (10, 71, ""),
    "channel.open": (20, 10, "s"),
    "channel.open-ok": (20, 11, "S"),
    "channel.flow": (20, 20, "1"),
    "channel.flow-ok": (20, 21, "1"),
    "channel.close": (20, 40, "HsHH"),
    "channel.close-ok": (20, 41, ""),
    "access.request": (30, 10, "s5"),
    "access.request-ok": (30, 11, "H"),
    "exchange.declare": (40, 10, "_ns5F"),
    "exchange.declare-ok": (40, 11, ""),
    "exchange.delete": (40, 20, "_n2"),
    "exchange.delete-ok": (40, 21, ""),
    "exchange.bind": (40, 30, "_nns1F"),
    "exchange.bind-ok": (40, 31, ""),
    "exchange.unbind": (40, 40, "_nns1F"),
    "exchange.unbind-ok": (40, 51, ""),
    "queue.declare": (50, 10, "_n5F"),
    "queue.declare-ok": (50, 11, "sII"),
    "queue.bind": (50, 20, "_nns1F"),
    "queue.bind-ok": (50, 21, ""),
    "queue.purge": (50, 30, "_n1"),
    "queue.purge-ok": (50, 31, "I"),
    "queue.delete": (50, 40, "_n3"),
    "queue.delete-ok": (50, 41, "I"),
    "queue.unbind": (50, 50, "_nnsF"),
    "queue.unbind-ok": (50, 51, ""),
    "basic.qos": (60, 10, "IH1"),
    "basic.qos-ok": (60, 11, ""),
    "basic.consume": (60, 20, "_nr4F"),
    "basic.consume-ok": (60, 21, "r"),
    "basic.cancel": (60, 30, "r1"),
    "basic.cancel-ok": (60, 31, "r"),
    "basic.publish": (60, 40, "_rr2"),
    "basic.return": (60, 50, "Hsrr"),
    "basic.deliver": (60, 60, "rQ1rr"),
    "basic.get": (60, 70, "_n1"),
    "basic.get-ok": (60, 71, "Q1rrI"),
    "basic.get-empty": (60, 72, "s"),
    "basic.ack": (60, 80, "Q1"),
    "basic.reject": (60, 90, "Q1"),
    "basic.recover-async": (60, 100, "1"),
    "basic.recover": (60, 110, "1"),
    "basic.recover-ok": (60, 111, ""),
    "basic.nack": (60, 120, "Q2"),
    "confirm.select": (85, 10, "1"),
    "confirm.select-ok": (85, 11, ""),
    "tx.select": (90, 10, ""),
    "tx.select-ok": (90, 11, ""),
    "tx.commit": (90, 20, ""),
    "tx.commit-ok": (90, 21, ""),
    "tx.rollback": (90, 30, ""),
    "tx.rollback-ok": (90, 31, ""),
}
_IDS: Final = struct.Struct(">HH")
_BY_ID: Final = {_IDS.pack(*each[:2]): (name, each[2]) for name, each in METHODS.items()}
_SIZES: Final = {"B": 1, "H": 2, "I": 4, "Q": 8}
_OCTETS: Final = [bytes([number]) for number in range(256)]
_ACK: Final = struct.Struct(">BHIHHQ?c")


def id_of(name: str) -> tuple[int, int]:
    return METHODS[name][:2] if name in METHODS else (0, 0)


def decode(payload: bytes) -> tuple[str, tuple[Any, ...]]:
    """The name and the arguments; raises AmqpError."""
    found = _BY_ID.get(payload[:4])
    if found is None:
        if len(payload) < _IDS.size:
            raise AmqpError(Code.FRAME_ERROR, "a method frame is cut short")
        ids = _IDS.unpack_from(payload)
        raise AmqpError(Code.NOT_IMPLEMENTED, f"unknown method {ids[1]} of class {ids[0]}", ids)
    name, layout = found
    if layout == "Q1" and len(payload) == 13:
        return name, (int.from_bytes(payload[4:12]), payload[12] & 1 == 1)
    try:
        values, end = _fields(layout, payload)
    except IndexError:
        end = -1
    except MalformedError as error:
        raise AmqpError(Code.SYNTAX_ERROR, f"{name}: {error}", id_of(name)) from None
    if end != len(payload):
        raise AmqpError(Code.FRAME_ERROR, f"the fields of {name} do not fit its frame", id_of(name))
    return name, tuple(values)


@lru_cache(maxsize=4_096)
def publish_arguments(payload: bytes) -> tuple[Any, ...]:
    """`decode` for basic.publish, whose destinations recur."""
    return decode(payload)[1]


def _fields(layout: str, data: bytes) -> tuple[list[Any], int]:
    values: list[Any] = []
    end = _IDS.size
    for kind in layout:
        at = end
        if kind == "_":
            end += 2
        elif kind in "rsn":
            end += 1 + data[at]
            raw = data[at + 1 : end].translate(None, b"\r\n") if kind == "n" else data[at + 1 : end]
            values.append(raw if kind == "r" else to_text(raw))
        elif kind in _SIZES:
            end += _SIZES[kind]
            values.append(int.from_bytes(data[at:end]))
        elif kind == "S":
            end += 4 + int.from_bytes(data[at : at + 4])
            values.append(data[at + 4 : end])
        elif kind == "F":
            table, end = decode_table(data, at)
            values.append(table)
        else:
            end += 1
            values += [data[at] >> bit & 1 == 1 for bit in range(int(kind))]
    return values, end


def encode(channel: int, name: str, *arguments: Any) -> bytes:
    """A whole frame."""
    class_id, method_id, layout = METHODS[name]
    parts, values = [_IDS.pack(class_id, method_id)], iter(arguments)
    for kind in layout:
        if kind == "_":
            parts.append(b"\0\0")
        elif kind in "sn":
            parts.append(short_string(next(values)))
        elif kind in "rS":
            raw = next(values)
            parts += len(raw).to_bytes(1 if kind == "r" else 4), raw
        elif kind in _SIZES:
            parts.append(next(values).to_bytes(_SIZES[kind]))
        elif kind == "F":
            parts.append(encode_table(next(values)))
        else:
            bits = enumerate(islice(values, int(kind)))
            parts.append(_OCTETS[sum(is_set << bit for bit, is_set in bits)])
    payload = b"".join(parts)
    return FRAME.pack(METHOD, channel, len(payload)) + payload + END


def ack(channel: int, tag: int, multiple: bool) -> bytes:
    """A faster `encode` of basic.ack."""
    return _ACK.pack(METHOD, channel, 13, 60, 80, tag, multiple, END)
