"""Avro schemas: Apache's library validates them, and says which can read which.

`parse` takes whatever describes records unambiguously, as other registries hold such schemas.
`flaws` has the further demands on a new schema.
"""

from __future__ import annotations

import json
import re
import warnings
from collections.abc import Iterator
from typing import Any, Final

from avro import compatibility
from avro.compatibility import SchemaCompatibilityResult, SchemaCompatibilityType
from avro.constants import NAMED_TYPES
from avro.errors import AvroException
from avro.name import Names
from avro.schema import RecordSchema, UnionSchema, make_avsc_object

from logd.model.schemas import Flaw, Imports, Parsed, Resolved
from logd.schemas.avro_forms import (
    INNER,
    definitions,
    is_definition,
    plain_form,
    with_inner,
    written_out,
)
from logd.schemas.documents import dump, invalid, load, without_comments

_INCOMPATIBLE: Final = SchemaCompatibilityResult(SchemaCompatibilityType.incompatible)
_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
_NOT_IN_NAME: Final = re.compile(r"[^A-Za-z0-9_]|^[0-9]|^$")
_DEFAULT_TYPES: Final[dict[str, type]] = {
    "null": type(None),
    "boolean": bool,
    "array": list,
    **dict.fromkeys(("int", "long"), int),
    **dict.fromkeys(("string", "bytes", "enum", "fixed"), str),
    **dict.fromkeys(("map", "record"), dict),
}


def parse(text: str, imports: Imports, *, normalize: bool) -> Parsed:
    document = load(without_comments(text))
    try:
        plain = plain_form(document, "")
        _build(plain, imports, Names())
    except KeyError as error:
        raise invalid(f"a type or a field lacks {error}") from None
    except AvroException as error:
        raise invalid(str(error)) from None
    canonical = dump(plain, sort=True)
    stored = canonical if normalize or isinstance(plain, str) else dump(document)
    return Parsed(stored, b"", canonical.encode())


def write_out(schema: Resolved) -> Parsed:
    """The same schema without references, as Java's serializer sends it."""
    whole = written_out(_plain(schema), schema.imports)
    return Parsed(dump(whole), b"", dump(whole, sort=True).encode())


def flaws(schema: Resolved) -> Iterator[Flaw]:
    plain, names = _plain(schema), Names()
    for each in definitions(plain):
        name = each["name"]
        if not all(map(_NAME.fullmatch, name.split("."))):
            # Libraries differ in whether they check the namespace.
            is_refused = not _NAME.fullmatch(name.rpartition(".")[2])
            yield Flaw(f"{name} is not a valid Avro name", is_refused)
        for symbol in each["symbols"] if each["type"] == "enum" else ():
            if not _NAME.fullmatch(symbol):
                yield Flaw(f"the symbol '{symbol}' of {name} is not a valid Avro name")
        for field in each["fields"] if each["type"] == "record" else ():
            where = f"record {name}, field '{field['name']}'"
            if not _NAME.fullmatch(field["name"]):
                yield Flaw(f"{where}: that is not a valid Avro name", is_refused=False)
            if "default" in field and not _is_default(field["default"], field["type"]):
                yield Flaw(f"{where}: Default value {dump(field['default'])} is not of its type")
    _build(plain, schema.imports, names)
    yield from _endless([each for each in names.names.values() if isinstance(each, RecordSchema)])


def problems(reader: Resolved, writer: Resolved) -> list[str]:
    ours, theirs = (_build(_plain(each), each.imports, Names()) for each in (reader, writer))
    return list(_Resolution().explain(ours, theirs, ""))


def _plain(stored: Resolved) -> Any:
    return plain_form(json.loads(stored.schema.text), "")


def _is_default(value: Any, kind: Any) -> bool:
    """A type that is given by name takes any default, and so does a union's complex branch."""
    if isinstance(kind, list):
        return any(isinstance(each, dict) or _is_default(value, each) for each in kind)
    name = kind["type"] if isinstance(kind, dict) else kind
    if name not in ("float", "double"):
        return isinstance(value, _DEFAULT_TYPES.get(name, object))
    try:
        # Java writes NaN and the infinities as text.
        float(value)
    except (TypeError, ValueError):
        return False
    return True


def _build(plain: Any, imports: Imports, names: Names) -> Any:
    with warnings.catch_warnings(action="ignore"):
        return make_avsc_object(_with_valid_names(written_out(plain, imports)), names)


def _with_valid_names(plain: Any) -> Any:
    """Escape what the library refuses in the names of types and symbols."""
    if isinstance(plain, str):
        return ".".join(map(_escaped, plain.split(".")))
    if is_definition(plain):
        names = {key: plain[key] for key in ("name", "aliases") if key in plain}
        plain = plain | {key: _with_valid_names(each) for key, each in names.items()}
        if plain["type"] == "enum":
            symbols = plain["symbols"]
            if not isinstance(symbols, list) or not all(isinstance(it, str) for it in symbols):
                raise invalid(f"the symbols of {names['name']} are not a list of names")
            plain["symbols"] = list(map(_escaped, symbols))
            if isinstance(plain.get("default"), str):
                plain["default"] = _escaped(plain["default"])
    return with_inner(plain, _with_valid_names)


def _escaped(name: str) -> str:
    return _NOT_IN_NAME.sub(lambda found: f"_x{found[0].encode().hex()}_", name)


def _endless(records: list[RecordSchema]) -> Iterator[Flaw]:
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
            yield Flaw(
                f"record {record.fullname} contains records without end, by field '{field.name}' "
                '(make the field a union with "null", or an array)'
            )
            return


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
        elif reader.type == writer.type and (inner := INNER.get(reader.type)):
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
    digits, written = ours.get("precision") or 0, theirs.get("precision") or 0
    if isinstance(digits, int) and isinstance(written, int) and digits < written:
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
