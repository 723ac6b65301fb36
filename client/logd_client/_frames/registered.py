"""The values of a schema in the registry as the rows of a frame, with the schema's types."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping, Sequence
from typing import Any, Final, TypeVar

import polars as pl
from logd_wire.errors import SerializationError

from logd_client._frames.avro_rows import AvroRows
from logd_client._frames.columns import RowError
from logd_client._frames.json_rows import JsonRows
from logd_client._frames.schema_types import avro_fields, json_fields, protobuf_fields
from logd_client._frames.stacking import by_group
from logd_client.schemas.codec import HEADER_BYTES, Codec, schema_id
from logd_client.schemas.registry import SchemaRegistry
from logd_client.schemas.values import SchemaNotFoundError

T = TypeVar("T")
Check = Callable[[pl.DataFrame], pl.DataFrame]

_write_json: Final = json.JSONEncoder(separators=(",", ":")).encode


def codec_of(registry: SchemaRegistry | None, header: bytes) -> Codec:
    """Raises RowError if the header names no schema, and the registry's other errors."""
    if registry is None:
        raise RowError(0, "its value is not JSON")
    try:
        return registry.codec(schema_id(header))
    except (SerializationError, SchemaNotFoundError) as error:
        hint = "for another registry, pass value_deserializer=SchemaDeserializer(registry)"
        problem = f"its value is not JSON, and has no known schema: {error.message}"
        raise RowError(0, problem, hint) from error


class RegisteredRows:
    """Parses the framed values of one schema. `overrides` take the place of its types."""

    def __init__(self, codec: Any, overrides: Mapping[str, Any]) -> None:
        self._codec, self._overrides = codec, overrides
        self._avro: AvroRows | None = None
        types: dict[str, Any] = {}
        if codec.type == "AVRO":
            types = avro_fields(codec.schema, codec.names)
            if overrides.items() <= types.items():
                self._avro = AvroRows.of(codec.schema, types)
        elif codec.type == "JSON":
            types = json_fields(codec.schema, codec.imports)
        self._json = JsonRows({**types, **overrides})
        #: A Protobuf file has several messages, and each value names its own.
        self._messages: dict[Any, JsonRows] = {}

    def frame(self, values: Sequence[bytes], check: Check) -> pl.DataFrame:
        """One row for each value. The rows of each type pass `check`. Raises RowError."""
        if self._codec.type == "JSON":
            return check(self._json.frame([value[HEADER_BYTES:] for value in values]))
        if self._codec.type == "PROTOBUF":
            messages = _each(self._descriptor, values)
            return by_group(values, messages, lambda some: check(self._of_message(some)))
        frame = None if self._avro is None else self._avro.frame(values)
        return check(self._json.frame(_each(self._as_json, values)) if frame is None else frame)

    def _of_message(self, values: list[bytes]) -> pl.DataFrame:
        message = self._descriptor(values[0])
        if message not in self._messages:
            self._messages[message] = JsonRows({**protobuf_fields(message), **self._overrides})
        return self._messages[message].frame(_each(self._as_json, values))

    def _descriptor(self, value: bytes) -> Any:
        return self._codec.decode(value).DESCRIPTOR

    def _as_json(self, value: bytes) -> bytes:
        return _write_json(self._codec.decode_json(value)).encode()


def _each(decode: Callable[[bytes], T], values: Sequence[bytes]) -> list[T]:
    decoded: list[T] = []
    try:
        # `extend` keeps what it got before an exception.
        decoded.extend(map(decode, values))
    except SerializationError as error:
        raise RowError(len(decoded), error.message) from error
    return decoded
