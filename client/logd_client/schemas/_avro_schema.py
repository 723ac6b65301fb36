"""Parsing the Avro schema that a record was written with."""

from __future__ import annotations

import json
from collections.abc import Mapping
from typing import Any

from fastavro import parse_schema

from logd_client.schemas._avro_values import Names
from logd_client.schemas.values import Schema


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
