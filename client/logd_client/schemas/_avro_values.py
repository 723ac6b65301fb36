"""Checking a value against an Avro schema, with errors that name the field."""

from __future__ import annotations

import base64
import reprlib
from collections.abc import Mapping
from contextlib import suppress
from datetime import UTC, date, datetime, time
from decimal import Context, Decimal, Inexact
from typing import Any, Final
from uuid import UUID

from logd_client.schemas.codec import DEPTH_MAX

#: The named types of a parsed schema, by their full names.
Names = dict[str, Any]

_BITS: Final = {"int": 31, "long": 63}
_FLOAT_MAX: Final = 3.4028235e38
_NOT_FINITE: Final = ("NaN", "Infinity", "-Infinity")
_TIMES: Final[dict[str, type[date | time]]] = {
    "date": date,
    "time-millis": time,
    "time-micros": time,
    "timestamp-millis": datetime,
    "timestamp-micros": datetime,
    "local-timestamp-millis": datetime,
    "local-timestamp-micros": datetime,
}


class NamedRecord(dict[str, Any]):
    """The fields of a model, with the name that picks its branch of a union."""

    name = ""


class MisfitError(ValueError):
    """A value that its schema does not allow."""

    def __init__(self, path: tuple[str, ...], problem: str) -> None:
        super().__init__(f"{''.join(path).lstrip('.')}: {problem}" if path else problem)
        self.path = path


def kind_of(schema: Any, names: Names) -> tuple[str, Any]:
    """The kind of a type, and its definition: a list for a union, otherwise a dict."""
    if isinstance(schema, list):
        return "union", schema
    if isinstance(schema, str):
        schema = names.get(schema) or {"type": schema}
    return ("record" if schema["type"] == "error" else schema["type"]), schema


def fitted(schema: Any, value: Any, names: Names, path: tuple[str, ...] = ()) -> Any:
    """The value as fastavro writes it. It may be in Python's types or in JSON's."""
    if len(path) > DEPTH_MAX:
        raise RecursionError
    kind, schema = kind_of(schema, names)
    if kind == "union":
        return _branch(schema, value, names, path)
    if kind == "record" and isinstance(value, Mapping):
        return _record(schema, value, names, path)
    if kind == "array" and isinstance(value, list | tuple):
        items = schema["items"]
        return [fitted(items, each, names, (*path, f"[{at}]")) for at, each in enumerate(value)]
    if kind == "map" and isinstance(value, Mapping) and all(isinstance(k, str) for k in value):
        return {k: fitted(schema["values"], v, names, (*path, f".{k}")) for k, v in value.items()}
    with suppress(ValueError, TypeError, ArithmeticError):
        return _scalar(kind, schema, value)
    raise MisfitError(path, f"expected {_wanted(kind, schema)}, got {reprlib.repr(value)}")


def _record(schema: Any, value: Mapping[str, Any], names: Names, path: tuple[str, ...]) -> Any:
    fields = {field["name"]: field for field in schema["fields"]}
    for name in value:
        if name not in fields:
            raise MisfitError((*path, f".{name}"), f"{schema['name']} has no such field")
    record = {}
    for name, field in fields.items():
        at = (*path, f".{name}")
        if name in value:
            record[name] = fitted(field["type"], value[name], names, at)
        elif "default" in field:
            record[name] = fitted(field["type"], _default(field, names), names, at)
        elif isinstance(field["type"], list) and "null" in field["type"]:
            record[name] = None
        else:
            raise MisfitError(at, "the field is missing, and has no default")
    return record


def _default(field: Any, names: Names) -> Any:
    """A schema spells the default of bytes with one character for each byte."""
    kind, schema = kind_of(field["type"], names)
    if kind == "union":
        kind, schema = kind_of(schema[0], names)
    if kind in ("bytes", "fixed") and isinstance(field["default"], str):
        return field["default"].encode("latin-1")
    return field["default"]


def _branch(union: list[Any], value: Any, names: Names, path: tuple[str, ...]) -> Any:
    """The first branch that takes the value, as fastavro's pair of its name and the value."""
    branches = [kind_of(each, names) for each in union]
    # Text stays text, and a number keeps its precision, wherever the union allows it.
    exact = {str: ("string", "enum"), float: ("double",), int: ("int", "long")}.get(type(value), ())
    branches.sort(key=lambda branch: branch[0] not in exact)
    if isinstance(value, NamedRecord):
        branches.sort(key=lambda branch: _label(*branch).rpartition(".")[2] != value.name)
    deepest: MisfitError | None = None
    for kind, schema in branches:
        try:
            return _label(kind, schema), fitted(schema, value, names, path)
        except MisfitError as misfit:
            if len(misfit.path) > len(deepest.path if deepest else path):
                deepest = misfit
    # Avro's own JSON encoding wraps the value, as in {"string": "a"}.
    if isinstance(value, dict) and len(value) == 1:
        for kind, schema in branches:
            if (name := _label(kind, schema)) in value:
                return name, fitted(schema, value[name], names, path)
    wanted = " or ".join(_wanted(*branch) for branch in branches)
    raise deepest or MisfitError(path, f"expected {wanted}, got {reprlib.repr(value)}")


def _label(kind: str, schema: Any) -> str:
    return str(schema["name"]) if kind in ("record", "enum", "fixed") else kind


def _scalar(kind: str, schema: Any, value: Any) -> Any:
    logical = schema.get("logicalType")
    if logical in _TIMES and kind in _BITS and type(value) is not int:
        return _time(logical, value)
    if logical == "decimal" and kind in ("bytes", "fixed") and not isinstance(value, bytes):
        return _decimal(schema, value)
    if logical == "uuid" and kind == "string":
        return str(UUID(str(value)))
    if kind in ("bytes", "fixed"):
        data = base64.b64decode(value, validate=True) if isinstance(value, str) else value
        fits = isinstance(data, bytes | bytearray) and len(data) == schema.get("size", len(data))
        return _only_if(fits, data)
    if kind in ("float", "double"):
        number = float(_only_if(type(value) in (int, float) or value in _NOT_FINITE, value))
        return _only_if(kind == "double" or not _FLOAT_MAX < abs(number) < float("inf"), number)
    if kind in _BITS:
        fits = isinstance(value, int) and -(1 << _BITS[kind]) <= value < 1 << _BITS[kind]
        return _only_if(fits and not isinstance(value, bool), value)
    return _only_if(
        (kind == "string" and isinstance(value, str))
        or (kind == "null" and value is None)
        or (kind == "boolean" and isinstance(value, bool))
        or (kind == "enum" and value in schema["symbols"]),
        value,
    )


def _only_if(fits: bool, value: Any) -> Any:
    if not fits:
        raise ValueError
    return value


def _time(logical: str, value: Any) -> Any:
    kind = _TIMES[logical]
    moment = kind.fromisoformat(value) if isinstance(value, str) else value
    _only_if(isinstance(moment, kind) and isinstance(moment, datetime) == (kind is datetime), value)
    if logical.startswith("timestamp") and moment.tzinfo is None:  # type: ignore[union-attr]
        # fastavro would take the zone of the machine, and the bytes would depend on it.
        return moment.replace(tzinfo=UTC)  # type: ignore[call-arg]
    return moment


def _decimal(schema: Any, value: Any) -> Decimal:
    number = Decimal(str(value))
    scale, precision = schema.get("scale", 0), schema["precision"]
    _only_if(number.is_finite() and (not number or number.adjusted() < precision - scale), value)
    return number.quantize(Decimal(1).scaleb(-scale), context=Context(precision, traps=[Inexact]))


def _wanted(kind: str, schema: Any) -> str:
    logical = schema.get("logicalType")
    if logical == "decimal":
        return (
            f"a decimal of {schema['precision']} digits, {schema.get('scale', 0)} after the point"
        )
    if logical in _TIMES:
        return f"{logical} (ISO 8601 or a number)"
    if kind == "enum":
        return f"one of {', '.join(schema['symbols'])}"
    if kind in ("bytes", "fixed"):
        return f"{schema.get('size', '')} bytes (base64 in JSON)".lstrip()
    return f"record {schema['name']}" if kind == "record" else str(logical or kind)
