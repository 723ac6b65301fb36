"""The forms of an Avro schema as JSON values: plain, and with its references written out.

Stored fingerprints are made from the plain form, so it must not change.
"""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from typing import Any, Final

from avro.constants import NAMED_TYPES, PRIMITIVE_TYPES

from logd.model.schemas import Imports
from logd.schemas.documents import dump, invalid

INNER: Final = {"array": "items", "map": "values"}


def plain_form(schema: Any, namespace: str) -> Any:
    """Return the same schema with full names, and with "int" for {"type": "int"}."""
    if isinstance(schema, list):
        return [plain_form(each, namespace) for each in schema]
    if isinstance(schema, str):
        return schema if schema in PRIMITIVE_TYPES else _full(schema, namespace)
    if not isinstance(schema, dict) or not isinstance(kind := schema["type"], str):
        raise invalid(f"{dump(schema)} is not a type")
    # fastavro takes a schema with its own marks for one that it has validated.
    plain = {key: value for key, value in schema.items() if key != "__fastavro_parsed"}
    if kind in INNER:
        return plain | {INNER[kind]: plain_form(schema[INNER[kind]], namespace)}
    if kind not in NAMED_TYPES:
        return plain if kind in PRIMITIVE_TYPES and len(plain) > 1 else plain_form(kind, namespace)
    plain["name"] = _full(schema["name"], plain.pop("namespace", namespace) or "")
    namespace = plain["name"].rpartition(".")[0]
    if not namespace:
        plain["namespace"] = ""
    if "aliases" in schema:
        plain["aliases"] = sorted(_full(each, namespace) for each in schema["aliases"])
    if kind in ("record", "error"):
        plain["type"] = "record"
        plain["fields"] = [_plain_field(each, namespace) for each in schema["fields"]]
    return plain


def _plain_field(field: Any, namespace: str) -> dict[str, Any]:
    if not isinstance(field, dict):
        raise invalid(f"{dump(field)} is not a field")
    if not isinstance(field["name"], str) or not isinstance(field.get("aliases", []), list):
        raise invalid(
            f"field {dump(field['name'])} needs a text as its name, and a list as aliases"
        )
    kind = plain_form(field["type"], namespace)
    plain = field | {"type": kind}
    name = kind["type"] if isinstance(kind, dict) else kind
    if name in ("float", "double") and type(field.get("default")) is int:
        plain["default"] = float(field["default"])
    return plain


def _full(name: Any, namespace: str) -> str:
    if not isinstance(name, str):
        raise invalid(f"{dump(name)} is not a name")
    return f"{namespace}.{name}" if namespace and "." not in name else name


def with_inner(plain: Any, change: Callable[[Any], Any]) -> Any:
    """Return a type with `change` applied to each type directly inside it."""
    if isinstance(plain, list):
        return [change(each) for each in plain]
    if isinstance(plain, str):
        return plain
    if key := INNER.get(plain["type"]):
        return plain | {key: change(plain[key])}
    if plain["type"] == "record":
        return plain | {"fields": [it | {"type": change(it["type"])} for it in plain["fields"]]}
    return plain


def is_definition(plain: Any) -> bool:
    return isinstance(plain, dict) and plain["type"] in NAMED_TYPES


def definitions(plain: Any) -> Iterator[dict[str, Any]]:
    """Yield the records, enums and fixed types that a schema defines."""
    waiting = [plain]
    while waiting:
        if is_definition(each := waiting.pop()):
            yield each
        with_inner(each, waiting.append)


def written_out(plain: Any, imports: Imports) -> Any:
    """Return a schema that needs no references: each type is defined at its first use."""
    imported: dict[str, Any] = {}
    for _, schema in imports:
        for each in definitions(plain_form(json.loads(schema.text), "")):
            _check_same(each, imported.setdefault(each["name"], each))
    own: set[str] = set()
    for each in definitions(plain):
        if each["name"] in own:
            raise invalid(f"redefined named type: {each['name']}", "use its name the second time")
        own.add(each["name"])
        _check_same(each, imported.get(each["name"], each))
    defined: set[str] = set()

    def write(kind: Any) -> Any:
        if isinstance(kind, str) and kind not in PRIMITIVE_TYPES and kind not in defined:
            if kind not in imported:
                hint = "define it before its first use, or add a reference"
                raise invalid(f"the type {kind} is unknown", hint)
            kind = imported[kind]
        if is_definition(kind):
            if kind["name"] in defined:
                return kind["name"]
            defined.add(kind["name"])
        return with_inner(kind, write)

    return write(plain)


def _check_same(one: dict[str, Any], other: dict[str, Any]) -> None:
    if one is not other and _outline(one) != _outline(other):
        raise invalid(
            f"the schema and its references define the type {one['name']} in two different ways",
            "make the definitions equal, or rename one",
        )


def _outline(definition: dict[str, Any]) -> Any:
    """A definition without its docs, and with names in place of the definitions inside it."""

    def by_name(kind: Any) -> Any:
        return kind["name"] if is_definition(kind) else with_inner(kind, by_name)

    outline = with_inner(definition, by_name) | {"doc": ""}
    if outline["type"] == "record":
        outline["fields"] = [each | {"doc": ""} for each in outline["fields"]]
    return outline
