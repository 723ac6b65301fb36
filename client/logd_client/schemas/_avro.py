"""The codec of Avro."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from io import BytesIO
from typing import Any, Final

from fastavro import parse_schema, schemaless_reader, schemaless_writer

from logd_client.schemas._avro_guard import Guard
from logd_client.schemas._avro_values import Names, fitted
from logd_client.schemas._json_values import json_float, json_ready
from logd_client.schemas.codec import HEADER_BYTES, Codec
from logd_client.schemas.values import Schema

_AS_IN_JSON: Final = ("null", "boolean", "int", "long", "string", "enum")
_FLOATS: Final = ("float", "double")


class FormatCodec(Codec):
    def __init__(self, id: int, schema: Schema, imports: Mapping[str, Schema]) -> None:
        super().__init__(id, schema)
        self._names: Names = {}
        self._schema = parsed(schema.text, imports, self._names)
        self._guard = Guard(self._schema, self._names)
        self._to_json = _converter(self._schema)

    def _decode(self, data: bytes, reader: Any = None) -> Any:
        if len(data) > self._guard.trusted_bytes:
            self._guard.check(data, HEADER_BYTES)
        stream = BytesIO(data)
        stream.seek(HEADER_BYTES)
        value = schemaless_reader(stream, self._schema, reader, reader is not None)
        if left := len(data) - stream.tell():
            raise ValueError(f"{left} bytes are left after the value")
        return value

    def resolver(self, reader: Schema) -> Callable[[bytes], Any]:
        """A decoder that gives values as the record `reader` sees them, by Avro's resolution.

        A record in a union comes as a pair of its name and its fields.
        """
        record = json.loads(reader.text)
        # The application has chosen the class, so its name need not be the writer's.
        if isinstance(self._schema, dict) and "name" in self._schema:
            record["aliases"] = [self._schema["name"]]
        wanted = parse_schema(record)

        def resolve(data: bytes) -> Any:
            try:
                return self._decode(data, wanted)
            except Exception as problem:
                raise self._damaged(problem) from problem

        return resolve

    def _decode_json(self, data: bytes) -> Any:
        value = self._decode(data)
        return value if self._to_json is None else self._to_json(value)

    def _encode(self, value: Any, message: str | None) -> bytes:
        stream = BytesIO()
        schemaless_writer(stream, self._schema, fitted(self._schema, value, self._names))
        return stream.getvalue()


def parsed(text: str, imports: Mapping[str, Schema], names: Names) -> Any:
    """The schema as fastavro takes it. `names` receives its named types."""
    waiting: Names = {}
    for each in imports.values():
        parse_schema(json.loads(each.text), waiting)
    # fastavro finds imported types only under a record, so each is defined at its first use.
    whole = _inlined(parse_schema(json.loads(text), waiting), waiting, set())
    return parse_schema(whole, names)


def _inlined(schema: Any, names: Names, defined: set[str]) -> Any:
    if isinstance(schema, list):
        return [_inlined(each, names, defined) for each in schema]
    if isinstance(schema, str):
        known = schema not in names or schema in defined
        return schema if known else _inlined(names[schema], names, defined)
    copy = {key: value for key, value in schema.items() if not key.startswith("__")}
    if schema["type"] in ("record", "error", "enum", "fixed"):
        if schema["name"] in defined:
            return schema["name"]
        defined.add(schema["name"])
        # The name is a full one, and must not take the namespace of the record around it.
        copy["namespace"] = ""
    if schema["type"] in ("record", "error"):
        copy["fields"] = [
            field | {"type": _inlined(field["type"], names, defined)} for field in schema["fields"]
        ]
    elif inner := {"array": "items", "map": "values"}.get(schema["type"]):
        copy[inner] = _inlined(schema[inner], names, defined)
    return copy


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
