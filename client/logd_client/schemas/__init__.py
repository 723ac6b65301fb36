"""Keys and values with a schema: Avro, Protobuf and JSON Schema through a schema registry.

Avro, and writing with JSON Schema, need the extra `schemas`.
"""

from __future__ import annotations

from logd_client.schemas._derived import avro_schema, json_schema
from logd_client.schemas._json_values import JsonView
from logd_client.schemas.codec import Codec, is_framed, schema_id
from logd_client.schemas.registry import SchemaRegistry
from logd_client.schemas.serializers import (
    AvroSerializer,
    JsonSchemaSerializer,
    ProtobufSerializer,
    SchemaDeserializer,
    SchemaSerializer,
)
from logd_client.schemas.values import (
    IncompatibleSchemaError,
    InvalidSchemaError,
    Reference,
    RegistryError,
    Schema,
    SchemaNotFoundError,
    SchemaType,
    SchemaVersion,
)

__all__ = [
    "AvroSerializer",
    "Codec",
    "IncompatibleSchemaError",
    "InvalidSchemaError",
    "JsonSchemaSerializer",
    "JsonView",
    "ProtobufSerializer",
    "Reference",
    "RegistryError",
    "Schema",
    "SchemaDeserializer",
    "SchemaNotFoundError",
    "SchemaRegistry",
    "SchemaSerializer",
    "SchemaType",
    "SchemaVersion",
    "avro_schema",
    "is_framed",
    "json_schema",
    "schema_id",
]
