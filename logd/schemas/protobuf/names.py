"""Resolves the names in a file as Confluent's parser does, and adds the imports that they need.

That parser tries a whole name in each enclosing scope, where protoc stops at the first scope that
has the name's first part. It also looks into files that are not imported.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from google.protobuf.descriptor_pb2 import (
    DescriptorProto,
    FieldDescriptorProto,
    FileDescriptorProto,
)

from logd.schemas.protobuf.statements import Statement

SCALARS: Final = frozenset(
    name.removeprefix("TYPE_").lower() for name, _ in FieldDescriptorProto.Type.items()
) - {"message", "enum", "group"}
#: A full name, and whether it is that of an extension rather than a type.
_Symbol = tuple[str, bool]


def qualify(file: Statement, package: str, files: Mapping[str, FileDescriptorProto]) -> None:
    """Makes each name absolute that `file` or one of `files` declares."""
    near, far = _imported_symbols(_drop_repeated_imports(file), files)
    near.update(_own_symbols(file, package))
    needed, has_unknown_option = set(), False
    for words, index, scope in _uses(file, package):
        is_option = words[0] == "option"
        tried = [(each, is_option) for each in _candidates(words[index], scope)]
        if found := next((each for known in (near, far) for each in tried if each in known), None):
            words[index] = found[0]
            if found not in near:
                needed.add(far[found])
        elif is_option:
            has_unknown_option = True
    if has_unknown_option:
        # A file that gives only options needs no reference. If it gives a type, protoc names that.
        for each in file.plain("import"):
            if _imported(each) not in files:
                file.body.remove(each)
    for name in sorted(needed):
        later = (file.body.index(each) for each in file.plain("import") if _imported(each) > name)
        file.body.insert(next(later, len(file.body)), Statement(["import", f'"{name}"']))


def _imported(statement: Statement) -> str:
    return statement.words[-1][1:-1]


def _drop_repeated_imports(file: Statement) -> list[str]:
    """Returns the names of the imports. Of equal ones, a public one stays."""
    names: list[str] = []
    for each in sorted(file.plain("import"), key=lambda each: "public" not in each.words):
        if _imported(each) in names:
            file.body.remove(each)
        else:
            names.append(_imported(each))
    return names


def _imported_symbols(
    imports: list[str], files: Mapping[str, FileDescriptorProto]
) -> tuple[set[_Symbol], dict[_Symbol, str]]:
    """The symbols that the imports make visible, and all others with the names of their files."""
    visible = list(imports)
    for name in visible:
        if other := files.get(name):
            public = (other.dependency[index] for index in other.public_dependency)
            visible += [each for each in public if each not in visible]
    near: set[_Symbol] = set()
    far: dict[_Symbol, str] = {}
    for name, other in files.items():
        symbols = _symbols(other, f".{other.package}" if other.package else "")
        if name in visible:
            near.update(symbols)
        else:
            far.update(dict.fromkeys(symbols, name))
    return near, far


def _own_symbols(file: Statement, package: str) -> Iterator[_Symbol]:
    for statement, scope in file.walk(package):
        if statement.declared:
            yield scope, False
        for block in statement.blocks("extend"):
            yield from ((f"{scope}.{each.words[-3]}", True) for each in block.fields())


def _symbols(parent: FileDescriptorProto | DescriptorProto, scope: str) -> Iterator[_Symbol]:
    yield from ((f"{scope}.{each.name}", True) for each in parent.extension)
    yield from ((f"{scope}.{each.name}", False) for each in parent.enum_type)
    for each in parent.nested_type if isinstance(parent, DescriptorProto) else parent.message_type:
        yield f"{scope}.{each.name}", False
        yield from _symbols(each, f"{scope}.{each.name}")


def _uses(file: Statement, package: str) -> Iterator[tuple[list[str], int, str]]:
    """Where a type or an option is named: the words, the index in them, and the scope."""
    for statement, scope in file.walk(package):
        match words := statement.words:
            case ["option", "(", _, ")", *_]:
                yield words, 2, scope
            case ["option", *_]:
                pass
            case ["extend", _]:
                yield words, 1, scope
            case ["rpc", _, "(", *_]:
                yield from ((words, at - 1, scope) for at, word in enumerate(words) if word == ")")
            case ["map", "<", _, ",", _, ">", *_]:
                yield words, 4, scope
            case [*_, kind, _, "=", _] if kind not in SCALARS and not statement.is_block:
                yield words, -4, scope


def _candidates(name: str, scope: str) -> list[str]:
    if name.startswith("."):
        return [name]
    parts = scope.split(".")
    return [".".join([*parts[:end], name]) for end in range(len(parts), 0, -1)]
