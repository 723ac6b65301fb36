"""Single values as their annotated types. No conversion needs a unit that is not stated."""

from __future__ import annotations

import base64
import re
import reprlib
from contextlib import suppress
from datetime import date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from types import NoneType
from typing import Any, Final, Literal
from uuid import UUID

from logd_wire.exact_json import Digits

from logd_client.schemas._decoded import Stored, untyped
from logd_client.schemas._json_values import json_ready
from logd_client.schemas._models import Hint, is_enum, symbols_of

#: `fromisoformat` alone would also find a year or an hour in the digits of a Unix time.
_ISO: Final[dict[Any, re.Pattern[str]]] = {
    datetime: re.compile(r"\d{4}-?(\d\d-?\d\d|W[\d-]+)($|[Tt _])"),
    date: re.compile(r"\d{4}[-W]|\d{8}$"),
    time: re.compile(r"T|\d\d:|(\d\d){1,3}($|\D)"),
}
_DURATION: Final = re.compile(
    r"(-?)P(?=.)(?:(\d+)D)?(?:T(?=.)(?:(\d+)H)?(?:(\d+)M)?(?:(\d+)(?:\.(\d{1,6})0*)?S)?)?"
)
_TEXT_MODULES: Final = ("ipaddress", "pathlib", "pydantic.networks")
_CHECKED: Final = (NoneType, bool, int, float, str, bytes, Decimal, UUID, timedelta, *_ISO)
_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
#: A short exponent can stand for an integer that fills the memory.
_INT_DIGITS_MAX: Final = 4300


def is_text(kind: object) -> bool:
    """Whether it is a URL, an IP address or a path, which `str` spells completely."""
    if not isinstance(kind, type):
        return False
    is_url = kind.__module__.startswith("pydantic_core") and kind.__name__.endswith("Url")
    return is_url or kind.__module__.startswith(_TEXT_MODULES)


def duration_text(value: timedelta) -> str:
    sign, size = "-" * (value.days < 0), abs(value)
    return f"{sign}P{size.days}DT{size.seconds}" + f".{size.microseconds:06}".rstrip(".0") + "S"


def restored(hint: Hint, value: Any, avro: bool) -> Any:
    """The value without what is peculiar to its format, and otherwise unconverted."""
    kind = hint.kind
    if isinstance(value, Digits):
        return _number(kind, value)
    if isinstance(value, Stored):
        if kind is type(value.raw):
            return value.raw
        if kind is str and value.always:
            return json_ready(value.value())
        if kind in _ISO or kind is UUID:
            return value.value()
    value = untyped(value)
    if isinstance(value, str):
        # Pydantic decodes a field that has an encoder, such as Base64Bytes.
        if kind is bytes and (avro or hint.noted("encoder")):
            return value.encode()
        if kind is bytes:
            return base64.b64decode(value, validate=True)
        if avro and (kind is Literal or is_enum(kind)):
            members = [each for each in hint.parts or kind if isinstance(each, Enum)]
            return next((m.value for m in members if symbols_of(type(m))[m] == value), value)
    return value.decode() if kind is str and isinstance(value, bytes) else value


def _number(kind: Any, digits: Digits) -> Any:
    if kind is float:
        if abs(number := float(digits.text)) == float("inf"):
            raise ValueError(f"{reprlib.repr(digits.text)} is too large for a float")
        return number
    exact = Decimal(digits.text)
    if kind is int and exact.adjusted() >= _INT_DIGITS_MAX:
        raise ValueError(f"{reprlib.repr(digits.text)} is too large for an int")
    if kind is int and exact == exact.to_integral_value():
        return int(exact)
    return exact if kind is Decimal else untyped(digits)


def converted(hint: Hint, value: Any, avro: bool) -> Any:
    """The value as its annotated type. An unknown annotation takes any value."""
    kind = hint.kind
    if type(value) is kind:
        return value
    value = restored(hint, value, avro)
    if kind is Literal or is_enum(kind):
        return _choice(hint, value)
    if type(value) is kind or not (kind in _CHECKED or is_text(kind)):
        return value
    with suppress(ValueError, ArithmeticError):
        if isinstance(value, str) and (parsed := _parsed(kind, value)) is not None:
            return parsed
        if kind is Decimal and type(value) in (int, float):
            return Decimal(str(value))
        if kind in (int, float) and isinstance(value, int):
            return kind(value)
    problem = f"expected {kind.__name__}, got {reprlib.repr(value)}"
    if kind in (timedelta, *_ISO) and isinstance(value, int | float):
        problem += ", whose unit the schema does not state; read it as a number"
    raise ValueError(problem)


def _choice(hint: Hint, value: Any) -> Any:
    choices = hint.parts or tuple(hint.kind)
    for attribute in ("value", "name"):
        for each in choices:
            if value == getattr(each, attribute, each):
                return each
    if hint.kind is Literal:
        raise ValueError(f"expected one of {choices}, got {reprlib.repr(value)}")
    return hint.kind(value)


def _parsed(kind: Any, text: str) -> Any:
    if kind in _ISO and _ISO[kind].match(text):
        return kind.fromisoformat(text)
    if kind is timedelta and (found := _DURATION.fullmatch(text)):
        sign, *whole, fraction = found.groups("0")
        days, hours, minutes, seconds = map(int, whole)
        size = timedelta(days, seconds, int(fraction.ljust(6, "0")), minutes=minutes, hours=hours)
        return -size if sign else size
    if kind in (Decimal, UUID) or is_text(kind) or (kind is float and text in _NOT_FINITE):
        return kind(text)
    return None
