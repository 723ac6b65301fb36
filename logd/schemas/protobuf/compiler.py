"""Runs protoc on a schema's text, and links a descriptor with its imports.

protoc gets the imports as descriptors, and its search path holds the schema alone. The name of an
import or a reference therefore never reaches a file.
"""

from __future__ import annotations

import os
import re
import tempfile
from collections.abc import Iterable, Sequence
from functools import cache
from importlib import resources
from pathlib import Path
from typing import Final, NamedTuple

from google.protobuf.descriptor import FileDescriptor
from google.protobuf.descriptor_pb2 import FileDescriptorProto, FileDescriptorSet
from google.protobuf.descriptor_pool import DescriptorPool
from grpc_tools import protoc

from logd.model.schemas import Imports, RegistryCode, SchemaError
from logd.schemas.checker import scratch_prefix

#: A stored schema has no file name of its own: each importer names it in its reference.
_NAME: Final = "default"
PROBLEMS_SHOWN: Final = 5
_POSITION: Final = re.compile(rf"{_NAME}:(?:(\d+):(\d+):)? (?!warning:)(.*)")

#: The files that Confluent's serializers import without a reference.
_CONFLUENT: Final = {
    "confluent/meta.proto": """
        package confluent;
        import "google/protobuf/descriptor.proto";
        message Meta {
          string doc = 1; map<string, string> params = 2;
          repeated string tags = 3; repeated Rule rules = 4;
        }
        message Rule { string name = 1; string doc = 2; string expr = 3; string sql = 4; }
        extend google.protobuf.FileOptions { Meta file_meta = 1088; }
        extend google.protobuf.MessageOptions { Meta message_meta = 1088; }
        extend google.protobuf.FieldOptions { Meta field_meta = 1088; }
        extend google.protobuf.EnumOptions { Meta enum_meta = 1088; }
        extend google.protobuf.EnumValueOptions { Meta enum_value_meta = 1088; }""",
    "confluent/type/decimal.proto": """
        package confluent.type;
        message Decimal { bytes value = 1; uint32 precision = 2; int32 scale = 3; }""",
    "confluent/type/variant.proto": """
        package confluent.type;
        message Variant { bytes metadata = 1; bytes value = 2; }""",
    "confluent/types/decimal.proto": 'import public "confluent/type/decimal.proto";',
}


class Problem(NamedTuple):
    """An error that protoc reports. Line 0 means that it has no position."""

    line: int
    column: int
    message: str


def invalid(reason: str, *, hint: str = "") -> SchemaError:
    return SchemaError(RegistryCode.INVALID_SCHEMA, f"Invalid schema: {reason}", hint=hint)


def refusal(problems: Sequence[Problem]) -> SchemaError:
    said = " ".join(
        f"line {line}, column {column}: {message}" if line else message
        for line, column, message in problems[:PROBLEMS_SHOWN]
    )
    hint = "Give each import as a reference of that name." if "Import " in said else ""
    return invalid(said or "protoc refuses it", hint=hint)


def compile_text(text: str, imports: Imports) -> FileDescriptorProto:
    """The descriptor of printed text. The user has not seen it, so an error has no position."""
    file, problems = try_compile(text, imports)
    if file is None:
        raise refusal([each._replace(line=0) for each in problems])
    return file


def try_compile(text: str, imports: Imports) -> tuple[FileDescriptorProto | None, list[Problem]]:
    """The descriptor of `.proto` text, or else its problems."""
    with tempfile.TemporaryDirectory(prefix=scratch_prefix(os.getpid())) as name:
        folder = Path(name)
        sources, known = folder / "sources", folder / "imports"
        sources.mkdir()
        (sources / _NAME).write_bytes(text.encode(errors="replace"))
        known.write_bytes(FileDescriptorSet(file=importable(imports).values()).SerializeToString())
        files, output = _protoc(folder, [f"-I{sources}", f"--descriptor_set_in={known}", _NAME])
    if files:
        return files[0], []
    lines = output.replace(f"{sources}{os.sep}", "").splitlines()
    return None, [
        Problem(int(found[1] or 0), int(found[2] or 0), found[3])
        for found in map(_POSITION.fullmatch, lines)
        if found
    ]


def link(file: FileDescriptorProto, imports: Imports) -> FileDescriptor:
    """Validates `file` in a pool of its own, which holds only what it imports."""
    pool, files = DescriptorPool(), importable(imports)
    added: set[str] = set()

    def add(names: Iterable[str]) -> None:
        for name in names:
            if name not in files:
                raise invalid(
                    f"the import {name!r} was not found",
                    hint="Give each import as a reference of that name.",
                )
            if name not in added:
                added.add(name)
                add(files[name].dependency)
                pool.AddSerializedFile(files[name].SerializeToString())

    file.name = _NAME
    try:
        add(file.dependency)
        linked: FileDescriptor = pool.AddSerializedFile(file.SerializeToString())
    except TypeError as error:
        raise invalid(str(error).rpartition("descriptor pool: ")[2]) from None
    return linked


def importable(imports: Imports) -> dict[str, FileDescriptorProto]:
    files = {file.name: file for file in _well_known()}
    for name, schema in imports:
        if name == _NAME:
            raise invalid(f"a reference cannot have the name {_NAME!r}")
        if not schema.serialized:
            raise invalid(f"the reference {name!r} is not a Protobuf schema")
        files[name] = FileDescriptorProto.FromString(schema.serialized)
        files[name].name = name
    return files


@cache
def _well_known() -> Sequence[FileDescriptorProto]:
    """The files that need no reference: `google/protobuf`, `google/type` and `confluent`."""
    library = Path(str(resources.files("grpc_tools") / "_proto"))
    names = [path.relative_to(library).as_posix() for path in library.rglob("*.proto")]
    texts = {name: f'syntax = "proto3";{text}'.encode() for name, text in _CONFLUENT.items()}
    for entry in resources.files("google.type").iterdir():
        if entry.name.endswith(".proto"):
            texts[f"google/type/{entry.name}"] = entry.read_bytes()
    with tempfile.TemporaryDirectory(prefix=scratch_prefix(os.getpid())) as folder:
        for name, text in texts.items():
            Path(folder, name).parent.mkdir(parents=True, exist_ok=True)
            Path(folder, name).write_bytes(text)
        files, output = _protoc(Path(folder), [f"-I{folder}", f"-I{library}", *names, *texts])
    if not files:
        raise RuntimeError(f"protoc cannot compile the well-known types: {output}")
    return files


def _protoc(folder: Path, arguments: list[str]) -> tuple[Sequence[FileDescriptorProto], str]:
    """The compiled files, none after an error, and what protoc printed."""
    result, log = folder / "result", folder / "log"
    # protoc runs in this process and reports only on the descriptor of standard error.
    standard_error = os.dup(2)
    try:
        with log.open("wb") as output:
            os.dup2(output.fileno(), 2)
            failed = protoc.main(["protoc", f"--descriptor_set_out={result}", *arguments])
    finally:
        os.dup2(standard_error, 2)
        os.close(standard_error)
    files = () if failed else FileDescriptorSet.FromString(result.read_bytes()).file
    return files, log.read_text("utf-8", errors="replace")
