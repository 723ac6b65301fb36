"""The codec of Avro."""

from __future__ import annotations

from collections.abc import Mapping
from io import BytesIO
from typing import Any

from fastavro import schemaless_writer

from logd_client.schemas._avro_guard import Guard
from logd_client.schemas._avro_json import JsonReader
from logd_client.schemas._avro_python import PythonReader
from logd_client.schemas._avro_schema import parsed
from logd_client.schemas._avro_values import Names, fitted
from logd_client.schemas.codec import Codec
from logd_client.schemas.values import Schema


class FormatCodec(Codec):
    def __init__(self, id: int, schema: Schema, imports: Mapping[str, Schema]) -> None:
        super().__init__(id, schema)
        self.names: Names = {}
        self.schema = parsed(schema.text, imports, self.names)
        self._guard = Guard(self.schema, self.names)
        self._json = JsonReader(self.schema, self.names, self._guard)
        self._python = PythonReader(self.schema, self._guard)
        records = [each["fields"] for each in self.names.values() if "fields" in each]
        self.field_names = sorted(({f["name"] for f in each} for each in records), key=len)

    def _decode(self, data: bytes) -> Any:
        return self._python.read(data)

    def decode_lazily(self, data: bytes) -> Any:
        try:
            return self._python.read_lazily(data)
        except Exception as problem:
            raise self._damaged(problem) from problem

    def _decode_json(self, data: bytes) -> Any:
        return self._json.read(data)

    def _encode(self, value: Any, message: str | None) -> bytes:
        stream = BytesIO()
        schemaless_writer(stream, self.schema, fitted(self.schema, value, self.names))
        return stream.getvalue()
