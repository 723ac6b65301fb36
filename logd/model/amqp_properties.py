"""The properties of an AMQP message: the bytes of a content header from its flags on."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from typing import Any, Final, NamedTuple

from logd_wire.errors import InvalidRequestError

from logd.model.amqp_values import (
    SHORT_BYTES_MAX,
    MalformedError,
    Table,
    check_table,
    decode_table,
    encode_table,
    plain,
    short_string,
    to_bytes,
    to_text,
)
from logd.model.queue_config import DURATION_MS_MAX
from logd.model.work import DELAY_MS_MAX

NO_PROPERTIES: Final = b"\0\0"

_SHORT: Final = 0
_TABLE: Final = -1
_PRIORITY: Final = -2
#: In the order of their flags, from the highest bit. A number has its size.
_FIELDS: Final = {
    "content_type": _SHORT,
    "content_encoding": _SHORT,
    "headers": _TABLE,
    "delivery_mode": 1,
    "priority": 1,
    "correlation_id": _SHORT,
    "reply_to": _SHORT,
    "expiration": _SHORT,
    "message_id": _SHORT,
    "timestamp": 8,
    "type": _SHORT,
    "user_id": _SHORT,
    "app_id": _SHORT,
    "cluster_id": _SHORT,
}
_FLAGS: Final = {name: 0x8000 >> index for index, name in enumerate(_FIELDS)}
_NOTABLE: Final = sum(_FLAGS[name] for name in ("reply_to", "expiration", "user_id"))


class Handling(NamedTuple):
    """What the properties ask of the node."""

    #: -1: no expiration.
    ttl_ms: int = -1
    priority: int = 0
    user_id: str | None = None
    reply_to: str | None = None
    #: Whether it may have `x-death` or `x-first-death-*` headers.
    is_republished: bool = False
    #: Further routing keys. `bcc` is None without that header.
    cc: tuple[str, ...] = ()
    bcc: tuple[str, ...] | None = None

    @property
    def more_keys(self) -> tuple[str, ...]:
        return self.cc + (self.bcc or ())


USUAL: Final = Handling()


@lru_cache(maxsize=256)
def _layout(flags: int) -> tuple[tuple[str, int], ...]:
    if flags & 3:
        raise MalformedError(f"the property flags {flags:#06x} name an unknown property")
    return tuple(field for field in _FIELDS.items() if flags & _FLAGS[field[0]])


def check_properties(raw: bytes) -> dict[str, int]:
    """Return where each property begins; raises MalformedError."""
    starts, at = {}, 2
    try:
        for name, size in _layout(raw[0] << 8 | raw[1]):
            starts[name] = at
            at = check_table(raw, at) if size < 0 else at + (size or raw[at] + 1)
    except IndexError:
        at = -1
    if at != len(raw):
        raise MalformedError("the length of a message's properties does not match their flags")
    return starts


@lru_cache(maxsize=256)
def _steps(flags: int) -> tuple[int, ...]:
    return tuple(_PRIORITY if name == "priority" else size for name, size in _layout(flags))


def _is_usual(raw: bytes) -> bool:
    """The hot path. True means valid and `USUAL`; False decides nothing."""
    try:
        flags, at = raw[0] << 8 | raw[1], 2
        if flags & _NOTABLE:
            return False
        for size in _steps(flags):
            if size >= 0:
                at += size or raw[at] + 1
            elif size == _PRIORITY:
                if raw[at]:
                    return False
                at += 1
            elif raw[at : at + 4] == b"\0\0\0\0":
                at += 4
            elif raw.find(b"CC") < 0 and raw.find(b"-death") < 0:
                at = check_table(raw, at)
            else:
                return False
    except IndexError:
        return False
    return at == len(raw)


def handling_of(raw: bytes) -> Handling:
    """Check the properties of a published message; most yield the object `USUAL`.

    Raises MalformedError, and InvalidRequestError for an invalid expiration, CC or BCC.
    """
    if _is_usual(raw):
        return USUAL
    starts = check_properties(raw)
    handling = Handling(
        _ttl_ms(_short(raw, starts["expiration"])) if "expiration" in starts else -1,
        raw[starts["priority"]] if "priority" in starts else 0,
        _short(raw, starts["user_id"]) if "user_id" in starts else None,
        _short(raw, starts["reply_to"]) if "reply_to" in starts else None,
        raw.find(b"-death") >= 0,
    )
    if "headers" not in starts or raw.find(b"CC") < 0:
        return handling
    headers, _ = decode_table(raw, starts["headers"])
    for name in ("CC", "BCC"):
        if not isinstance(headers.get(name, []), list):
            raise InvalidRequestError(f"invalid message: header {name} is not an array")
    bcc = routing_keys(headers["BCC"]) if "BCC" in headers else None
    return handling._replace(cc=routing_keys(headers.get("CC")), bcc=bcc)


def routing_keys(header: object) -> tuple[str, ...]:
    """Return the values of a CC or BCC header that can be routing keys."""
    texts = [each for each in header if isinstance(each, str)] if isinstance(header, list) else []
    return tuple(each for each in texts if len(to_bytes(each)) <= SHORT_BYTES_MAX)


def _short(raw: bytes, at: int) -> str:
    return to_text(raw[at + 1 : at + 1 + raw[at]])


def _ttl_ms(text: str) -> int:
    if not (text.isascii() and text.removeprefix("+").isdigit()) or int(text) > DURATION_MS_MAX:
        raise InvalidRequestError(
            f"invalid expiration {text[:64]!a}",
            hint=f"write milliseconds from 0 to {DURATION_MS_MAX} in decimal digits",
        )
    return int(text)


def decode_properties(raw: bytes) -> dict[str, Any]:
    """Return the properties that are set, by name; raises MalformedError."""
    values: dict[str, Any] = {}
    for name, at in check_properties(raw).items():
        if (size := _FIELDS[name]) == _TABLE:
            values[name], _ = decode_table(raw, at)
        else:
            values[name] = int.from_bytes(raw[at : at + size]) if size else _short(raw, at)
    return values


def encode_properties(values: Mapping[str, Any]) -> bytes:
    flags = sum(_FLAGS[name] for name in values)
    parts = [flags.to_bytes(2)]
    for name, size in _layout(flags):
        if size == _TABLE:
            parts.append(encode_table(values[name]))
        else:
            parts.append(values[name].to_bytes(size) if size else short_string(values[name]))
    return b"".join(parts)


def checked_properties(values: Mapping[str, object]) -> bytes:
    """Encode properties that a person has written. Raises InvalidRequestError."""
    settable = [name for name in _FIELDS if name not in ("user_id", "cluster_id")]
    for name, value in values.items():
        if name not in settable:
            hint = f"use {', '.join(settable)}"
            raise InvalidRequestError(f"{name[:64]!a} is no property to set", hint=hint)
        kind, word = {_TABLE: (dict, "a table"), _SHORT: (str, "text")}.get(
            _FIELDS[name], (int, "a whole number")
        )
        if type(value) is not kind:
            raise InvalidRequestError(f"the property {name} must be {word}")
    try:
        raw = encode_properties(values)
    except (OverflowError, UnicodeError, RecursionError):
        raise InvalidRequestError(
            "a property has a number out of range, text that is not Unicode, or too many levels"
        ) from None
    check_properties(raw)
    return raw


def headers_of(raw: bytes) -> Table:
    at = check_properties(raw).get("headers")
    return {} if at is None else decode_table(raw, at)[0]


def with_delivery_count(raw: bytes, count: int) -> bytes:
    """Set the header `x-delivery-count`."""
    values = decode_properties(raw)
    values.setdefault("headers", {})["x-delivery-count"] = count
    return encode_properties(values)


def take_delay(raw: bytes) -> tuple[int, bytes]:
    """Return the milliseconds of `x-delay`, and the properties for after that time.

    There the header is negative, so that it delays once. Raises InvalidRequestError.
    """
    values = decode_properties(raw)
    value = plain(values.get("headers", {}).get("x-delay"))
    if type(value) not in (int, float, str):
        return 0, raw
    try:
        delay_ms = int(min(max(float(value), 0), DELAY_MS_MAX))
    except ValueError:
        raise InvalidRequestError(
            f"invalid message: header x-delay is {str(value)[:64]!a}",
            hint="write a number of milliseconds",
        ) from None
    if not delay_ms:
        return 0, raw
    values["headers"]["x-delay"] = -delay_ms
    return delay_ms, encode_properties(values)


def without_bcc(raw: bytes) -> bytes:
    values = decode_properties(raw)
    values.get("headers", {}).pop("BCC", None)
    return encode_properties(values)
