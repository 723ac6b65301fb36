"""A schema from a file, with the type and the references that the options give it."""

from __future__ import annotations

import os
from typing import Final

from logd_client.schemas import Reference, Schema, SchemaRegistry, SchemaType
from logd_wire.text import NotText, read_text

from logd.cli.exits import UsageProblem
from logd.cli.input.arguments import file_or_stdin
from logd.model.schemas import SCHEMA_BYTES_MAX

_TYPES: Final[dict[str, SchemaType]] = {"avro": "AVRO", "json": "JSON", "protobuf": "PROTOBUF"}
_SUFFIXES: Final = {".avsc": "avro", ".avro": "avro", ".json": "json", ".proto": "protobuf"}


def read_schema(file: str, type_name: str | None) -> Schema:
    """The schema in `file`, or on stdin for `-`. Raises UsageProblem and OSError."""
    where = "stdin" if file == "-" else file
    chosen = type_name or _SUFFIXES.get(os.path.splitext(file)[1].lower())
    if chosen is None:
        raise UsageProblem(
            f"the type of the schema in {where} is not known: give --type avro, json or protobuf, "
            "or a file that ends in .avsc, .json or .proto"
        )
    try:
        text = read_text(file_or_stdin(file)).strip()
    except NotText as error:
        raise UsageProblem(f"cannot read {where}: {error}") from None
    if not text:
        raise UsageProblem(f"{where} is empty: it has to hold the schema")
    if (size := len(text.encode())) > SCHEMA_BYTES_MAX:
        raise UsageProblem(
            f"{where} has {size} bytes, and a schema may have {SCHEMA_BYTES_MAX}: "
            "move parts of it into subjects of their own, and name them with --reference"
        )
    if type_name is None and chosen == "json" and _is_avro(text):
        raise UsageProblem(
            f"{where} looks like Avro, but .json stands for JSON Schema: give --type avro or json"
        )
    return Schema(text, _TYPES[chosen])


def _is_avro(text: str) -> bool:
    import json

    try:
        return json.loads(text)["type"] in ("record", "enum", "fixed")
    except (ValueError, TypeError, KeyError, RecursionError):
        return False


def with_references(schema: Schema, given: list[str], registry: SchemaRegistry) -> Schema:
    """`schema` with the references `NAME=SUBJECT[:VERSION]`; the default is the latest version."""
    references = []
    for item in given:
        # The name of a JSON Schema is a URL, which may hold `=` and `:`.
        name, _, place = item.rpartition("=")
        if not name or not place:
            raise UsageProblem(
                f"--reference {item!r} is not NAME=SUBJECT[:VERSION], as in shop.Address=address:1"
            )
        subject, _, version = place.rpartition(":")
        if subject and version.isdecimal() and len(version) <= 10:
            references.append(Reference(name, subject, int(version)))
        else:
            subject = place.removesuffix(":latest")
            references.append(Reference(name, subject, registry.get(subject).version))
    return Schema(schema.text, schema.type, tuple(references))
