"""Avro schemas: fastavro validates them, and Apache's library says which can read which."""

from __future__ import annotations

import json
import warnings
from collections.abc import Iterator
from typing import Any, Final

import fastavro
from avro import compatibility
from avro.compatibility import SchemaCompatibilityResult, SchemaCompatibilityType
from avro.constants import NAMED_TYPES, PRIMITIVE_TYPES
from avro.errors import AvroException
from avro.name import Names
from avro.schema import RecordSchema, UnionSchema
from fastavro.schema import SchemaParseException, UnknownType

from logd.model.schemas import Imports, Parsed, Resolved
from logd.schemas.documents import dump, invalid, load

_INNER: Final = {"array": "items", "map": "values"}
_INCOMPATIBLE: Final = SchemaCompatibilityResult(SchemaCompatibilityType.incompatible)


def parse(text: str, imports: Imports, *, normalize: bool) -> Parsed:
    document = load(text)
    names = Names()
    try:
        plain = _plain(document, "")
        known: dict[str, Any] = {}
        for each in (*_imported(imports), plain):
            fastavro.parse_schema(each, known)
        _build(plain, imports, names)
    except UnknownType as error:
        hint = "define it before its first use, or add a reference"
        raise invalid(f"the type {error.name} is unknown", hint) from None
    except KeyError as error:
        raise invalid(f"a type or a field lacks {error}") from None
    except (SchemaParseException, AvroException) as error:
        raise invalid(str(error)) from None
    _refuse_endless([each for each in names.names.values() if isinstance(each, RecordSchema)])
    canonical = dump(plain, sort=True)
    stored = canonical if normalize or isinstance(plain, str) else dump(document)
    return Parsed(stored, b"", canonical.encode())


def problems(reader: Resolved, writer: Resolved) -> list[str]:
    ours, theirs = (
        _build(_plain(json.loads(each.schema.text), ""), each.imports, Names())
        for each in (reader, writer)
    )
    return list(_Resolution().explain(ours, theirs, ""))


def _plain(schema: Any, namespace: str) -> Any:
    """Return the same schema with full names, and with "int" for {"type": "int"}."""
    if isinstance(schema, list):
        return [_plain(each, namespace) for each in schema]
    if isinstance(schema, str):
        return schema if schema in PRIMITIVE_TYPES else _full(schema, namespace)
    if not isinstance(schema, dict) or not isinstance(kind := schema["type"], str):
        raise invalid(f"{dump(schema)} is not a type")
    # fastavro takes a schema with its own marks for one that it has validated.
    plain = {key: value for key, value in schema.items() if key != "__fastavro_parsed"}
    if kind in _INNER:
        return plain | {_INNER[kind]: _plain(schema[_INNER[kind]], namespace)}
    if kind not in NAMED_TYPES:
        return plain if kind in PRIMITIVE_TYPES and len(plain) > 1 else _plain(kind, namespace)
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
    kind = _plain(field["type"], namespace)
    plain = field | {"type": kind}
    name = kind["type"] if isinstance(kind, dict) else kind
    if name in ("float", "double") and type(field.get("default")) is int:
        plain["default"] = float(field["default"])
    if name in PRIMITIVE_TYPES and "default" in field:
        # Checked one by one, since fastavro's message does not name the field.
        try:
            fastavro.parse_schema({"type": "record", "name": "R", "fields": [plain]})
        except SchemaParseException as error:
            raise invalid(f"field '{field['name']}': {error}") from None
    return plain


def _full(name: Any, namespace: str) -> str:
    if not isinstance(name, str):
        raise invalid(f"{dump(name)} is not a name")
    return f"{namespace}.{name}" if namespace and "." not in name else name


def _imported(imports: Imports) -> list[Any]:
    # Two names may refer to one schema, whose types must be defined only once.
    return [_plain(json.loads(text), "") for text in dict.fromkeys(s.text for _, s in imports)]


def _build(plain: Any, imports: Imports, names: Names) -> Any:
    with warnings.catch_warnings(action="ignore"):
        # As a field's type, a schema may also be the bare name of an imported one.
        fields = [
            RecordSchema.make_field_objects([{"name": "schema", "type": each}], names)[0]
            for each in (*_imported(imports), plain)
        ]
    return fields[-1].type


def _refuse_endless(records: list[RecordSchema]) -> None:
    endless = {id(each): each for each in records}

    def ends(schema: Any) -> bool:
        if isinstance(schema, UnionSchema):
            return not schema.schemas or any(map(ends, schema.schemas))
        return id(schema) not in endless

    while endless:
        before = len(endless)
        # A record may use those before it, and those that are defined inside it.
        for record in (*endless.values(), *reversed(endless.values())):
            if all(ends(field.type) for field in record.fields):
                endless.pop(id(record), None)
        if len(endless) == before:
            record = next(reversed(endless.values()))
            field = next(field for field in record.fields if not ends(field.type))
            raise invalid(
                f"record {record.fullname} contains records without end, by field '{field.name}'",
                'make the field a union with "null", or an array',
            )


class _Resolution(compatibility.ReaderWriterCompatibilityChecker):
    """The library's rules of resolution, with one for decimals and with reasons in words."""

    def __init__(self) -> None:
        self.memoize_map = {}
        self._explained: set[tuple[int, int]] = set()

    def calculate_compatibility(
        self, reader: Any, writer: Any, location: list[str]
    ) -> SchemaCompatibilityResult:
        if _decimal_problem(reader, writer) or _is_renamed(reader, writer):
            return _INCOMPATIBLE
        # The library's own results double in size with each type that is used twice.
        result = super().calculate_compatibility(reader, writer, [])
        is_compatible = result.compatibility is SchemaCompatibilityType.compatible
        return compatibility.CompatibleResult if is_compatible else _INCOMPATIBLE

    def check_reader_writer_record_fields(
        self, reader: Any, writer: Any, location: list[str]
    ) -> SchemaCompatibilityResult:
        # The library's own takes time by the square of the fields.
        for ours, theirs in _paired_fields(reader, writer):
            if not (ours.has_default if theirs is None else self._reads(ours.type, theirs.type)):
                return _INCOMPATIBLE
        return compatibility.CompatibleResult

    def _reads(self, reader: Any, writer: Any) -> bool:
        return self.get_compatibility(reader, writer) is not _INCOMPATIBLE

    def explain(self, reader: Any, writer: Any, path: str) -> Iterator[str]:
        """Yield why `reader` cannot read `writer`, once for each pair of types."""
        pair = (id(reader), id(writer))
        if pair in self._explained or self._reads(reader, writer):
            return
        self._explained.add(pair)
        if writer.type == "union":
            for branch in writer.schemas:
                yield from self.explain(reader, branch, path)
        elif reader.type == "union" and (alike := _alike(reader, writer)):
            yield from self.explain(alike[0], writer, path)
        elif reader.type == writer.type and (inner := _INNER.get(reader.type)):
            yield from self.explain(getattr(reader, inner), getattr(writer, inner), f"{path}[]")
        elif reader.type == writer.type == "record" and not _is_renamed(reader, writer):
            for ours, theirs in _paired_fields(reader, writer):
                inside = f"{path}.{ours.name}".removeprefix(".")
                if theirs is not None:
                    yield from self.explain(ours.type, theirs.type, inside)
                elif not ours.has_default:
                    yield f"field '{inside}': the writer lacks it, so the reader needs a default"
        else:
            where = f"field '{path}'" if path else "the top level"
            yield f"{where}: {_rule(reader, writer)}"


def _alike(union: Any, writer: Any) -> list[Any]:
    same_type = (each for each in union.schemas if each.type == writer.type)
    return [each for each in same_type if not _is_renamed(each, writer)]


def _paired_fields(reader: Any, writer: Any) -> Iterator[tuple[Any, Any]]:
    written = writer.fields_dict
    for field in reader.fields:
        names = (field.name, *field.props.get("aliases", ()))
        yield field, next((written[name] for name in names if name in written), None)


def _is_renamed(reader: Any, writer: Any) -> bool:
    is_named = reader.type == writer.type and reader.type in NAMED_TYPES
    return is_named and not compatibility.schema_name_equals(reader, writer)


def _decimal_problem(reader: Any, writer: Any) -> str:
    ours, theirs = reader.props, writer.props
    if not ours.get("logicalType") == theirs.get("logicalType") == "decimal":
        return ""
    if (scale := ours.get("scale", 0)) != (written := theirs.get("scale", 0)):
        return f"a decimal's scale must stay: the writer has {written}, the reader {scale}"
    if (digits := ours.get("precision") or 0) < (written := theirs.get("precision") or 0):
        return f"a decimal's precision may only grow: the writer has {written}, the reader {digits}"
    return ""


def _rule(reader: Any, writer: Any) -> str:
    if _is_renamed(reader, writer):
        return f"the reader's {_named(reader)} needs the name {writer.fullname}, or it as an alias"
    if problem := _decimal_problem(reader, writer):
        return problem
    if reader.type == writer.type == "enum":
        lacking = ", ".join(sorted(set(writer.symbols) - set(reader.symbols)))
        return f"the reader's {_named(reader)} lacks the symbols {lacking}, and has no default"
    if reader.type == writer.type == "fixed":
        return f"a fixed size must stay: the writer has {writer.size}, the reader {reader.size}"
    return f"the writer's type {_named(writer)} cannot be read as {_named(reader)}"


def _named(schema: Any) -> str:
    if schema.type == "union":
        return f"[{', '.join(map(_named, schema.schemas))}]"
    return f"{schema.type} {schema.fullname}" if schema.type in NAMED_TYPES else str(schema.type)
