"""The codec of Avro."""

from __future__ import annotations

import json
from collections.abc import Callable, Mapping
from io import BytesIO
from typing import Any

from fastavro import parse_schema, schemaless_reader, schemaless_writer

from logd_client.schemas._avro_guard import Guard
from logd_client.schemas._avro_json import JsonReader
from logd_client.schemas._avro_schema import parsed
from logd_client.schemas._avro_values import Names, fitted
from logd_client.schemas.codec import HEADER_BYTES, Codec
from logd_client.schemas.values import Schema


class FormatCodec(Codec):
    def __init__(self, id: int, schema: Schema, imports: Mapping[str, Schema]) -> None:
        super().__init__(id, schema)
        self._names: Names = {}
        self._schema = parsed(schema.text, imports, self._names)
        self._guard = Guard(self._schema, self._names)
        self._json = JsonReader(self._schema, self._names, self._guard)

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
        return self._json.read(data)

    def _encode(self, value: Any, message: str | None) -> bytes:
        stream = BytesIO()
        schemaless_writer(stream, self._schema, fitted(self._schema, value, self._names))
        return stream.getvalue()
