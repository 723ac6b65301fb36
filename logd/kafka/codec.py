"""Builds the functions that read and write one message in one version, from its schema.

A struct is a dict, so one handler serves all versions. Reading fills in the default of each field
that the version lacks. Writing fills in the default of each field that the dict lacks, drops what
the version lacks, and writes None as empty where the version has no null. `records` are read as
views of the frame and written without a copy.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import cache
from itertools import groupby
from struct import Struct
from typing import Any, Final, Literal, NamedTuple

from logd.kafka.primitives import INT16, INT32, MalformedError, Reader, Writer
from logd.kafka.schema import Field, Schema

Fields = dict[str, Any]
Side = Literal["request", "response"]

_FIXED: Final = {
    "bool": "?",
    "int8": "b",
    "int16": "h",
    "uint16": "H",
    "int32": "i",
    "int64": "q",
    "float64": "d",
    "uuid": "16s",
}


class Codec(NamedTuple):
    """Reads and writes one value."""

    read: Callable[[Reader], Any]
    write: Callable[[Writer, Any], None]


CodecOf = Callable[[Schema, Side, int], Codec]


class _Step(NamedTuple):
    """Reads some fields of a struct into its dict, and writes them from it."""

    read: Callable[[Reader, Fields], None]
    write: Callable[[Writer, Fields], None]


@cache
def codec_of(schema: Schema, side: Side, version: int) -> Codec:
    """The codec of a message's body."""
    return _struct(schema.sides[side], version, version in schema.flexible)


def codec_with(schema: Schema, side: Side, version: int, name: str, codec: Codec) -> Codec:
    """The codec of a message's body in which `codec` serves the field `name`."""
    return _struct(schema.sides[side], version, version in schema.flexible, {name: codec})


def codec_of_element(schema: Schema, side: Side, version: int, *path: str) -> Codec:
    """The codec of one struct of the array that `path` leads to."""
    field = schema.sides[side]
    for name in path:
        field = next(each for each in field.fields if each.name == name)
    return _struct(field, version, version in schema.flexible)


def _value(field: Field, version: int, flexible: bool) -> Codec:
    nullable = version in field.nullable
    if field.kind in _FIXED:
        layout = Struct(">" + _FIXED[field.kind])
        return Codec(lambda data: data.unpack(layout)[0], lambda out, x: out.put(layout.pack(x)))
    if field.kind == "struct":
        struct = _struct(field, version, flexible)
        return _optional(struct) if nullable else struct
    if field.kind.startswith("[]"):
        element = field._replace(kind=field.kind[2:], nullable=range(0))
        return _array(field, nullable, _value(element, version, flexible))
    return _octets(field, nullable)


def _check_nullable(field: Field, nullable: bool) -> None:
    if not nullable:
        raise MalformedError(f"the field {field.name} is null")


def _octets(field: Field, nullable: bool) -> Codec:
    """A string, bytes or records."""
    is_text, is_view = field.kind == "string", field.kind == "records"
    layout = INT16 if is_text else INT32

    def read(data: Reader) -> str | bytes | memoryview | None:
        if (size := data.length(layout)) < 0:
            _check_nullable(field, nullable)
            return None
        if is_text:
            return data.text(size)
        return data.take(size) if is_view else bytes(data.take(size))

    def write(out: Writer, value: Any) -> None:
        if value is None:
            out.length(layout, -nullable)
            return
        encoded = value.encode() if is_text else value
        out.length(layout, len(encoded))
        out.put(encoded)

    return Codec(read, write)


def _array(field: Field, nullable: bool, element: Codec) -> Codec:
    read_one, write_one = element

    def read(data: Reader) -> list[Any] | None:
        if (count := data.length(INT32)) < 0:
            _check_nullable(field, nullable)
            return None
        return [read_one(data) for _ in data.elements(count)]

    def write(out: Writer, values: Sequence[Any] | None) -> None:
        out.length(INT32, -nullable if values is None else len(values))
        for value in values or ():
            write_one(out, value)

    return Codec(read, write)


def _optional(struct: Codec) -> Codec:
    def write(out: Writer, value: Fields | None) -> None:
        out.put(b"\xff" if value is None else b"\x01")
        if value is not None:
            struct.write(out, value)

    return Codec(lambda data: None if data.take(1)[0] & 0x80 else struct.read(data), write)


def _struct(
    struct: Field, version: int, flexible: bool, given: dict[str, Codec] | None = None
) -> Codec:
    defaults = {field.name: field.default for field in struct.fields}
    present = [field for field in struct.fields if version in field.versions]
    steps: list[_Step] = []
    untagged = (field for field in present if field.tag is None)
    for is_fixed, run in groupby(untagged, lambda field: field.kind in _FIXED):
        if is_fixed:
            steps.append(_fixed_run(list(run)))
        else:
            for field in run:
                codec = (given or {}).get(field.name) or _value(field, version, flexible)
                steps.append(_named(field.name, codec))
    if flexible:
        steps.append(_tagged(present, version))

    def read(data: Reader) -> Fields:
        values = defaults.copy()
        for step in steps:
            step.read(data, values)
        return values

    def write(out: Writer, fields: Fields | None) -> None:
        values = defaults | fields if fields else defaults
        if len(values) != len(defaults):
            raise KeyError(f"{struct.name} has no field {values.keys() - defaults.keys()}")
        for step in steps:
            step.write(out, values)

    return Codec(read, write)


def _fixed_run(fields: list[Field]) -> _Step:
    names = [field.name for field in fields]
    layout = Struct(">" + "".join(_FIXED[field.kind] for field in fields))

    def read(data: Reader, values: Fields) -> None:
        values.update(zip(names, data.unpack(layout), strict=True))

    def write(out: Writer, values: Fields) -> None:
        out.tail += layout.pack(*map(values.get, names))

    return _Step(read, write)


def _named(name: str, codec: Codec) -> _Step:
    def read(data: Reader, values: Fields) -> None:
        values[name] = codec.read(data)

    return _Step(read, lambda out, values: codec.write(out, values[name]))


def _tagged(fields: list[Field], version: int) -> _Step:
    """Unknown tags are skipped, and a field that has its default is not written."""
    tagged = sorted((f.tag, f, _value(f, version, True)) for f in fields if f.tag is not None)

    def read(data: Reader, values: Fields) -> None:
        if found := data.tags():
            for tag, field, codec in tagged:
                if tag in found:
                    values[field.name] = codec.read(Reader(found[tag], flexible=True))

    def write(out: Writer, values: Fields) -> None:
        counted_in, count_at = out.tail, len(out.tail)
        out.tail.append(0)
        for tag, field, codec in tagged:
            if (value := values[field.name]) != field.default and value != []:
                codec.write(inner := Writer(flexible=True), value)
                encoded = b"".join(inner.parts)
                out.varint(tag)
                out.varint(len(encoded))
                out.put(encoded)
                counted_in[count_at] += 1

    return _Step(read, write)
