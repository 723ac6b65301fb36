"""The codec of JSON Schema."""

from __future__ import annotations

import json
from collections.abc import Mapping, Set
from decimal import Decimal
from typing import Any
from urllib.parse import urljoin

from logd_wire.exact_json import Digits

from logd_client.schemas._decoded import LongNumber, json_number
from logd_client.schemas._formats import library
from logd_client.schemas._json_values import JsonView, json_ready, text_of_view, view_of_text
from logd_client.schemas.codec import DEPTH_MAX, HEADER_BYTES, Codec
from logd_client.schemas.values import Schema

_LAZY = json.JSONDecoder(parse_float=Digits)
_EXACT = json.JSONDecoder(parse_float=json_number)
_FLOATS = json.JSONDecoder()


class FormatCodec(Codec):
    """A codec that validates what it writes. Reading needs no library and validates nothing."""

    def __init__(self, id: int, schema: Schema, imports: Mapping[str, Schema]) -> None:
        super().__init__(id, schema)
        self.schema = json.loads(schema.text)
        self.imports = {name: json.loads(each.text) for name, each in imports.items()}
        self._validator: Any = None
        self.field_names = sorted(_property_names([self.schema, self.imports]), key=len)

    def decode_lazily(self, data: bytes) -> Any:
        try:
            return _loaded(data, _LAZY)
        except Exception as problem:
            raise self._damaged(problem) from problem

    def _decode(self, data: bytes) -> Any:
        return _loaded(data, _EXACT)

    def _decode_json(self, data: bytes) -> Any:
        return json_ready(_loaded(data, _FLOATS))

    def _view(self, data: bytes) -> JsonView:
        view = view_of_text(data[HEADER_BYTES:])
        if data.count(b"[") + data.count(b"{") > DEPTH_MAX:
            _check_depth(view.value)
        return view

    def encode(self, value: Any, *, message: str | None = None) -> bytes:
        if self._validator is None:
            self._validator = _validator(self.schema, self.imports)
        return super().encode(value, message=message)

    def _encode(self, value: Any, message: str | None) -> bytes:
        is_view = isinstance(value, JsonView)
        text, errors = self._checked(value if is_view else JsonView(_ready(value, set())))
        if errors and not is_view:
            text, errors = self._checked(JsonView(_ready(value, _wanted_numbers(errors))))
        if errors:
            error = library("jsonschema.exceptions").best_match(errors)
            where = error.json_path.removeprefix("$").removeprefix(".")
            raise ValueError(f"{where}: {error.message}" if where else error.message)
        return text

    def _checked(self, view: JsonView) -> tuple[bytes, list[Any]]:
        text = text_of_view(view)
        return text, list(self._validator.iter_errors(json.loads(text)))


def _ready(value: Any, numbers: Set[tuple[Any, ...]], path: tuple[Any, ...] = ()) -> Any:
    """Like `json_ready`, but a Decimal at one of the paths `numbers` is a number."""
    if isinstance(value, dict):
        return {key: _ready(each, numbers, (*path, key)) for key, each in value.items()}
    if isinstance(value, list | tuple):
        return [_ready(each, numbers, (*path, at)) for at, each in enumerate(value)]
    if isinstance(value, Decimal if path in numbers else LongNumber) and value.is_finite():
        return Digits(str(value))
    return json_ready(value)


def _wanted_numbers(errors: list[Any]) -> set[tuple[Any, ...]]:
    """The paths at which the schema has asked for a number and got none."""
    paths = set()
    for error in errors:
        paths |= _wanted_numbers(error.context)
        if error.validator == "type" and "number" in error.validator_value:
            paths.add(tuple(error.absolute_path))
    return paths


def _loaded(data: bytes, decoder: json.JSONDecoder) -> Any:
    payload = data[HEADER_BYTES:]
    value = decoder.decode(payload.decode(json.detect_encoding(payload), "surrogatepass"))
    if data.count(b"[") + data.count(b"{") > DEPTH_MAX:
        _check_depth(value)
    return value


def _property_names(parts: list[Any]) -> list[set[str]]:
    for part in parts:
        if isinstance(part, dict | list):
            parts.extend(part.values() if isinstance(part, dict) else part)
    found = (part.get("properties") for part in parts if isinstance(part, dict))
    return [set(each) for each in found if isinstance(each, dict)]


def _validator(schema: Any, imports: Mapping[str, Any]) -> Any:
    jsonschema, referencing = library("jsonschema"), library("referencing")
    draft = library("referencing.jsonschema").DRAFT7
    base = schema.get("$id", "") if isinstance(schema, dict) else ""
    # Given a registry of its own, jsonschema fetches no `$ref`.
    known = referencing.Registry().with_resources(
        (uri, referencing.Resource.from_contents(each, default_specification=draft))
        for name, each in imports.items()
        for uri in (name, urljoin(base, name))
    )
    kind = jsonschema.validators.validator_for(schema, default=jsonschema.Draft7Validator)
    return kind(schema, registry=known)


def _check_depth(value: Any) -> None:
    level = [value]
    for _ in range(DEPTH_MAX + 1):
        level = [
            inner
            for each in level
            if isinstance(each, dict | list)
            for inner in (each.values() if isinstance(each, dict) else each)
        ]
    if level:
        raise RecursionError
