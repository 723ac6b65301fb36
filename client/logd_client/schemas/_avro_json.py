"""Avro payloads as JSON values, from which the same branches and values are written again.

fastavro reads with a copy of the schema that has the same encoding but no logical types, so that
no value is rounded or out of range. In that copy each branch of a union is a record of one field,
whose name tells which branch was read.
"""

from __future__ import annotations

from collections.abc import Callable
from io import BytesIO
from itertools import count
from typing import Any, Final

from fastavro import schemaless_reader

from logd_client.schemas._avro_guard import Guard
from logd_client.schemas._avro_scalars import Rules, json_converter
from logd_client.schemas._avro_schema import parse_with_any_symbols
from logd_client.schemas._avro_values import (
    BRANCH_PREFIX,
    INNER,
    AmbiguousError,
    Fitter,
    MisfitError,
    Names,
    kind_of,
    label_of,
)
from logd_client.schemas.codec import HEADER_BYTES

#: Makes a decoded value ready for JSON. None stands for a value that is ready.
_Convert = Callable[[Any, Fitter], Any] | None

_RULES: Final = Rules(is_json=True, is_copy=True)
#: The limit on trying one payload's values on branches. After it, branches are simply named.
_STEPS_MAX: Final = 200_000
_STEPS_PER_BYTE: Final = 2
#: In a larger union, records are not compared with each other beforehand.
_COMPARED_MAX: Final = 500


class JsonReader:
    """The reader of one schema's framed payloads as JSON values."""

    def __init__(self, schema: Any, names: Names, guard: Guard) -> None:
        self._names, self._guard = names, guard
        self._new_names = (f"T{number}" for number in count())
        self._known: dict[str, tuple[str, _Convert]] = {}
        self._has_choices = False
        raw, self._convert = self._compile(schema)
        # fastavro parses any other root than a record again for each payload.
        self._is_boxed = kind_of(schema, names)[0] != "record"
        self._raw = parse_with_any_symbols(self._box("root", raw) if self._is_boxed else raw)

    def read(self, data: bytes) -> Any:
        if len(data) > self._guard.trusted_bytes:
            self._guard.check(data, HEADER_BYTES)
        stream = BytesIO(data)
        stream.seek(HEADER_BYTES)
        value: Any = schemaless_reader(
            stream, self._raw, None, handle_unicode_errors="surrogateescape"
        )
        if left := len(data) - stream.tell():
            raise ValueError(f"{left} bytes are left after the value")
        if self._is_boxed:
            value = value["root"]
        fitter: Any = None
        if self._has_choices:
            fitter = Fitter(self._names, _RULES, _STEPS_MAX + _STEPS_PER_BYTE * len(data))
        return value if self._convert is None else self._convert(value, fitter)

    def _box(self, field: str, raw: Any) -> dict[str, Any]:
        fields = [{"name": field, "type": raw}]
        return {"type": "record", "name": next(self._new_names), "fields": fields}

    def _compile(self, schema: Any) -> tuple[Any, _Convert]:
        """The type that fastavro reads, and the conversion of what it returns."""
        kind, schema = kind_of(schema, self._names)
        if kind == "union":
            return self._union(schema)
        if kind in INNER:
            raw, inner = self._compile(schema[INNER[kind]])
            return {"type": kind, INNER[kind]: raw}, _for_each(kind, inner)
        if kind in ("record", "enum", "fixed") and schema["name"] in self._known:
            return self._known[schema["name"]]
        if kind == "record":
            return self._record(schema)
        scalar = json_converter(kind, schema)
        convert: _Convert = None if scalar is None else lambda value, _: scalar(value)
        if kind not in ("enum", "fixed"):
            return kind, convert
        name, detail = next(self._new_names), "size" if kind == "fixed" else "symbols"
        self._known[schema["name"]] = name, convert
        return {"type": kind, "name": name, detail: schema[detail]}, convert

    def _record(self, schema: Any) -> tuple[Any, _Convert]:
        converted: list[tuple[str, Any]] = []

        def convert(record: dict[str, Any], fitter: Fitter) -> dict[str, Any]:
            for field, to_json in converted:
                record[field] = to_json(record[field], fitter)
            return record

        name, fields = next(self._new_names), []
        self._known[schema["name"]] = name, convert
        for field in schema["fields"]:
            raw, inner = self._compile(field["type"])
            fields.append({"name": field["name"], "type": raw})
            if inner is not None:
                converted.append((field["name"], inner))
        return {"type": "record", "name": name, "fields": fields}, convert if converted else None

    def _union(self, union: list[Any]) -> tuple[Any, _Convert]:
        branches = [kind_of(each, self._names) for each in union]
        compiled = [self._compile(each) for each in union]
        if sum(kind != "null" for kind, _ in branches) < 2:
            only = next((inner for _, inner in compiled if inner), None)
            return [raw for raw, _ in compiled], only and (
                lambda value, fitter: None if value is None else only(value, fitter)
            )
        self._has_choices = True
        labels = [label_of(*each) for each in branches]
        converters = {label: inner for label, (_, inner) in zip(labels, compiled, strict=True)}
        distinct = _distinct(branches)

        def convert(box: dict[str, Any], fitter: Fitter) -> Any:
            label, value = box.popitem()
            if inner := converters[label]:
                value = inner(value, fitter)
            return value if label in distinct else _shortest(union, label, value, fitter)

        boxes = [self._box(label, raw) for label, (raw, _) in zip(labels, compiled, strict=True)]
        return boxes, convert


def _for_each(kind: str, inner: _Convert) -> _Convert:
    if inner is None:
        return None
    if kind == "array":
        return lambda items, fitter: [inner(each, fitter) for each in items]
    return lambda pairs, fitter: {key: inner(each, fitter) for key, each in pairs.items()}


def _distinct(branches: list[tuple[str, Any]]) -> set[str]:
    """Branches whose values never go to another one, so that none of them has to be tried."""
    distinct = {"null", "boolean", "array"}
    plain = [kind for kind, schema in branches if "logicalType" not in schema]
    distinct.update([kind for kind in plain if kind in ("int", "long")][:1])
    if "string" in plain and "enum" not in plain:
        distinct.add("string")
    if len(branches) > _COMPARED_MAX or any(kind == "map" for kind, _ in branches):
        return distinct
    records = {s["name"]: {f["name"] for f in s["fields"]} for k, s in branches if k == "record"}
    # A record of one field can look like the name of a branch.
    return distinct | {
        name
        for name, fields in records.items()
        if len(fields) != 1 and sum(fields <= other for other in records.values()) == 1
    }


def _shortest(union: list[Any], label: str, value: Any, fitter: Fitter) -> Any:
    """The plainest form of a branch's value that is written to the same branch."""

    def branch_of(form: Any) -> str | None:
        try:
            return fitter.bare(union, form)[0]
        except AmbiguousError:
            return ""
        except MisfitError:
            return None

    has_prefix = isinstance(value, dict) and next(iter(value), "").startswith(BRANCH_PREFIX)
    try:
        if not has_prefix and branch_of(value) == label:
            return value
        if branch_of({label: value}) is None:
            return {label: value}
    except RecursionError:
        pass
    return {BRANCH_PREFIX + label: value}
