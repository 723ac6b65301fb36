"""Parsing the Avro schema that a record was written with.

A registry can hold schemas that fastavro refuses although their records are sound: those with an
invalid default or symbol, or with an invalid logical type, which Avro tells readers to ignore.
"""

from __future__ import annotations

import json
import math
from collections.abc import Iterator, Mapping
from copy import deepcopy
from typing import Any, Final

from fastavro import parse_schema

from logd_client.schemas._avro_scalars import TIMES
from logd_client.schemas._avro_values import DEFAULT, INNER, Names
from logd_client.schemas.values import Schema

_PRIMITIVES: Final = ("null", "boolean", "int", "long", "float", "double", "bytes", "string")
_NAMED: Final = ("record", "error", "enum", "fixed")


def parsed(text: str, imports: Mapping[str, Schema], names: Names) -> Any:
    """The schema as fastavro takes it. `names` receives its named types."""
    definitions: Names = {}
    for each in imports.values():
        _collect(json.loads(each.text), "", definitions)
    root = _collect(json.loads(text), "", definitions)
    # fastavro finds imported types only under a record, so each is defined at its first use.
    return parse_with_any_symbols(_inlined(root, definitions), names)


def parse_with_any_symbols(schema: Any, names: Names | None = None) -> Any:
    """`parse_schema`, which is shown stand-ins for symbols, as it refuses one like `in-use`."""
    schema = deepcopy(schema)
    enums = [(symbols, symbols.copy()) for symbols in _symbols_in(schema)]
    for symbols, _ in enums:
        symbols[:] = [f"S{number}" for number in range(len(symbols))]
    result = parse_schema(schema, names)
    # The parsed schema has the same list objects.
    for symbols, original in enums:
        symbols[:] = original
    return result


def _symbols_in(schema: Any) -> Iterator[list[str]]:
    if isinstance(schema, list):
        for each in schema:
            yield from _symbols_in(each)
    elif isinstance(schema, dict):
        kind = schema["type"]
        if kind == "enum":
            yield schema["symbols"]
        elif kind in ("record", "error"):
            yield from _symbols_in([field["type"] for field in schema["fields"]])
        elif inner := INNER.get(kind):
            yield from _symbols_in(schema[inner])


def _collect(schema: Any, namespace: str, definitions: Names) -> Any:
    """The type with full names in place of its named types, which go into `definitions`."""
    if isinstance(schema, list):
        return [_collect(each, namespace, definitions) for each in schema]
    if isinstance(schema, str):
        full = f"{namespace}.{schema}"
        return full if full in definitions and "." not in schema else schema
    kind = schema["type"]
    if kind not in (*_PRIMITIVES, *_NAMED, *INNER):
        return _collect(kind, namespace, definitions)
    copy = {k: v for k, v in schema.items() if k != "default" and not k.startswith("__")}
    if "logicalType" in copy and not _is_valid_logical_type(copy):
        del copy["logicalType"]
    if inner := INNER.get(kind):
        copy[inner] = _collect(schema[inner], namespace, definitions)
    if kind not in _NAMED:
        return copy
    name, namespace = schema["name"], schema.get("namespace", namespace)
    if namespace and "." not in name:
        name = f"{namespace}.{name}"
    # The name is a full one, and must not take the namespace of the record around it.
    copy.update(name=name, namespace="")
    definitions[name] = copy
    if kind in ("record", "error"):
        copy["fields"] = [
            {DEFAULT if key == "default" else key: value for key, value in field.items()}
            | {"type": _collect(field["type"], name.rpartition(".")[0], definitions)}
            for field in schema["fields"]
        ]
    return name


def _is_valid_logical_type(schema: Any) -> bool:
    kind, logical = schema["type"], schema["logicalType"]
    if not isinstance(logical, str):
        return False
    if logical in TIMES:
        return bool(kind == TIMES[logical].stored_as)
    if logical == "duration":
        return bool(kind == "fixed" and schema["size"] == 12)
    if logical != "decimal":
        return True
    precision, scale = schema.get("precision"), schema.get("scale", 0)
    if kind not in ("bytes", "fixed") or type(precision) is not int or type(scale) is not int:
        return False
    most = math.log10(2) * (8 * schema["size"] - 1) if kind == "fixed" else math.inf
    return bool(0 <= scale <= precision and 0 < precision <= most)


def _inlined(schema: Any, unused: Names) -> Any:
    if isinstance(schema, list):
        return [_inlined(each, unused) for each in schema]
    if isinstance(schema, str):
        return _inlined(unused.pop(schema), unused) if schema in unused else schema
    if schema["type"] in ("record", "error"):
        for field in schema["fields"]:
            field["type"] = _inlined(field["type"], unused)
    elif inner := INNER.get(schema["type"]):
        schema[inner] = _inlined(schema[inner], unused)
    return schema
