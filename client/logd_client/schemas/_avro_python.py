"""Avro payloads as Python values. fastavro decodes them with the writer's schema alone."""

from __future__ import annotations

from collections.abc import Callable
from functools import cached_property, partial
from io import BytesIO
from typing import Any, Final
from uuid import UUID

from fastavro import schemaless_reader
from fastavro.read import LOGICAL_READERS

from logd_client.schemas._avro_guard import Guard
from logd_client.schemas._avro_scalars import decimal_of
from logd_client.schemas._avro_schema import parse_with_any_symbols
from logd_client.schemas._avro_values import NamedRecord
from logd_client.schemas._decoded import Stored, untyped
from logd_client.schemas.codec import HEADER_BYTES

Convert = Callable[[Any], Any]

#: A private logical type, by which fastavro passes a value to the function in its schema.
_HOOK: Final = "logd-python"


def _call_hook(value: Any, schema: Any, _reader: Any) -> Any:
    return schema[_HOOK](value)


for _kind in ("int", "long", "string", "bytes", "fixed", "enum", "record", "error"):
    LOGICAL_READERS[f"{_kind}-{_HOOK}"] = _call_hook

#: Debezium states the unit of a plain number in the property `connect.name`.
_DEBEZIUM: Final = {
    "io.debezium.time.Date": "date",
    "io.debezium.time.Time": "time-millis",
    "io.debezium.time.MicroTime": "time-micros",
    "io.debezium.time.NanoTime": "time-nanos",
    "io.debezium.time.Timestamp": "timestamp-millis",
    "io.debezium.time.MicroTimestamp": "timestamp-micros",
    "io.debezium.time.NanoTimestamp": "timestamp-nanos",
}
#: fastavro would change some values of these types without an error.
_CHECKED: Final = ("decimal", "duration", "time-millis", "time-micros")


class PythonReader:
    """The reader of one schema's framed payloads as Python values."""

    def __init__(self, schema: Any, guard: Guard) -> None:
        self._schema, self._guard = schema, guard

    @cached_property
    def _eager(self) -> Any:
        return parse_with_any_symbols(_hooked(self._schema, _eager_hook))

    @cached_property
    def _lazy(self) -> Any:
        return parse_with_any_symbols(_hooked(self._schema, _lazy_hook))

    def read(self, data: bytes) -> Any:
        try:
            return self._read(data, self._eager, names=False)
        except (ValueError, ArithmeticError):
            # The slower way fails too, and names the field.
            return untyped(self.read_lazily(data))

    def read_lazily(self, data: bytes) -> Any:
        """The value with a `NamedRecord` for each record, and `Stored` for logical types."""
        return self._read(data, self._lazy, names=True)

    def _read(self, data: bytes, schema: Any, *, names: bool) -> Any:
        if len(data) > self._guard.trusted_bytes:
            self._guard.check(data, HEADER_BYTES)
        stream = BytesIO(data)
        stream.seek(HEADER_BYTES)
        value = schemaless_reader(
            stream, schema, None, return_record_name=names, return_record_name_override=names
        )
        if left := len(data) - stream.tell():
            raise ValueError(f"{left} bytes are left after the value")
        return value


def _hooked(schema: Any, hook_of: Callable[[Any], Convert | None]) -> Any:
    if isinstance(schema, str):
        return schema
    if isinstance(schema, list):
        return [_hooked(each, hook_of) for each in schema]
    # Names are full ones, and must not take the namespace of the record around them.
    copy = {key: each for key, each in schema.items() if key[:2] != "__"} | {"namespace": ""}
    if schema["type"] in ("record", "error"):
        copy["fields"] = [
            {"name": each["name"], "type": _hooked(each["type"], hook_of)}
            for each in schema["fields"]
        ]
    elif inner := {"array": "items", "map": "values"}.get(schema["type"]):
        copy[inner] = _hooked(schema[inner], hook_of)
    hook = hook_of(schema)
    return copy | {"logicalType": _HOOK, _HOOK: hook} if hook else copy


def _eager_hook(schema: Any) -> Convert | None:
    logical = schema.get("logicalType")
    return _converter(schema, logical) if logical in _CHECKED else None


def _lazy_hook(schema: Any) -> Convert | None:
    kind, logical = schema["type"], schema.get("logicalType")
    if kind in ("record", "error"):
        return partial(_named, schema["name"].rpartition(".")[2])
    if kind == "enum":
        return partial(Stored, schema["name"].rpartition(".")[2], str, True)
    always = f"{kind}-{logical}" in LOGICAL_READERS
    logical = str(logical or _DEBEZIUM.get(str(schema.get("connect.name"))))
    convert = _converter(schema, logical)
    return convert and partial(Stored, logical, convert, always)


def _named(name: str, fields: dict[str, Any]) -> NamedRecord:
    record = NamedRecord(fields)
    record.name = name
    return record


def _converter(schema: Any, logical: str) -> Convert | None:
    if (schema["type"], logical) == ("fixed", "uuid"):
        return lambda raw: UUID(bytes=raw)
    read = LOGICAL_READERS.get(f"{schema['type']}-{logical.replace('-nanos', '-micros')}")
    if read is None:
        return None
    if logical == "decimal":
        return partial(decimal_of, schema)

    def convert(raw: Any) -> Any:
        if logical.startswith("time-") and raw < 0:
            raise ValueError("it is before midnight")
        if logical == "duration" and any(raw[:4]):
            raise ValueError("a month has no fixed length")
        if logical.endswith("-nanos"):
            raw, rest = divmod(raw, 1000)
            if rest:
                raise ValueError("it is finer than a microsecond")
        return read(raw, schema, None)

    return convert
