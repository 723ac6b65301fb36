"""Finding the codec of a format, whose library is imported at first use."""

from __future__ import annotations

from collections.abc import Mapping
from importlib import import_module
from types import ModuleType
from typing import Final

from logd_wire.errors import ConfigError
from logd_wire.installing import install_command

from logd_client.schemas.codec import Codec
from logd_client.schemas.values import InvalidSchemaError, Schema, SchemaType

_MODULES: Final = {
    "AVRO": "logd_client.schemas._avro",
    "JSON": "logd_client.schemas._json",
    "PROTOBUF": "logd_client.schemas._protobuf",
}


def library(name: str) -> ModuleType:
    try:
        return import_module(name)
    except ModuleNotFoundError as missing:
        raise ConfigError(
            f"this schema needs the package {missing.name}, which is not installed",
            hint=install_command("fastavro", "googleapis-common-protos", "jsonschema"),
        ) from missing


def format_of(kind: SchemaType) -> ModuleType:
    return library(_MODULES[kind])


def new_codec(id: int, schema: Schema, imports: Mapping[str, Schema]) -> Codec:
    make = format_of(schema.type).FormatCodec
    try:
        codec: Codec = make(id, schema, imports)
    except Exception as problem:
        # The libraries raise errors of many kinds on a schema that they do not understand.
        error = InvalidSchemaError(f"schema {id} cannot be used: {str(problem)[:500]}")
        error.registry_code = 42201
        raise error from problem
    return codec
