"""Keys and values with a schema: Avro, Protobuf and JSON Schema through a schema registry.

Avro, and writing with JSON Schema, need the extra `schemas`.
"""

from __future__ import annotations

from logd_client.schemas.codec import Codec, is_framed, schema_id
from logd_client.schemas.registry import SchemaRegistry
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
    "Codec",
    "IncompatibleSchemaError",
    "InvalidSchemaError",
    "Reference",
    "RegistryError",
    "Schema",
    "SchemaNotFoundError",
    "SchemaRegistry",
    "SchemaType",
    "SchemaVersion",
    "is_framed",
    "schema_id",
]
