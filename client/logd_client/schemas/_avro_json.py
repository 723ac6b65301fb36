"""Avro payloads as JSON values."""

from __future__ import annotations

from collections.abc import Callable
from io import BytesIO
from typing import Any, Final

from fastavro import schemaless_reader

from logd_client.schemas._avro_guard import Guard
from logd_client.schemas._avro_values import Names
from logd_client.schemas._json_values import json_float, json_ready
from logd_client.schemas.codec import HEADER_BYTES

_AS_IN_JSON: Final = ("null", "boolean", "int", "long", "string", "enum")
_FLOATS: Final = ("float", "double")


class JsonReader:
    """The reader of one schema's framed payloads as JSON values."""

    def __init__(self, schema: Any, names: Names, guard: Guard) -> None:
        self._schema, self._guard = schema, guard
        self._to_json = _converter(schema)

    def read(self, data: bytes) -> Any:
        if len(data) > self._guard.trusted_bytes:
            self._guard.check(data, HEADER_BYTES)
        stream = BytesIO(data)
        stream.seek(HEADER_BYTES)
        value = schemaless_reader(stream, self._schema, None)
        if left := len(data) - stream.tell():
            raise ValueError(f"{left} bytes are left after the value")
        return value if self._to_json is None else self._to_json(value)


def _converter(schema: Any) -> Callable[[Any], Any] | None:
    """What makes a decoded value ready for JSON; None if it is ready. It visits few fields."""
    if isinstance(schema, list):
        return _union_converter(schema)
    if isinstance(schema, str):
        return None if schema in _AS_IN_JSON else json_float if schema in _FLOATS else json_ready
    if schema["type"] == "array":
        item = _converter(schema["items"])
        return item and (lambda items: list(map(item, items)))
    if schema["type"] == "map":
        each = _converter(schema["values"])
        return each and (lambda pairs: {key: each(value) for key, value in pairs.items()})
    if schema["type"] != "record":
        return None if schema["type"] in _AS_IN_JSON and "logicalType" not in schema else json_ready
    fields = [(f["name"], to) for f in schema["fields"] if (to := _converter(f["type"]))]

    def convert(record: dict[str, Any]) -> dict[str, Any]:
        for name, to_json in fields:
            record[name] = to_json(record[name])
        return record

    return convert if fields else None


def _union_converter(union: list[Any]) -> Callable[[Any], Any] | None:
    converters = [_converter(each) for each in union if each != "null"]
    if len(converters) == 1 and (only := converters[0]):
        return lambda value: None if value is None else only(value)
    return json_ready if any(converters) else None
