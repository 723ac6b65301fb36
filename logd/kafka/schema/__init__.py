"""The wire formats of the served APIs, parsed from the generated tables in this package.

A table has one paragraph for each API. Its first line is `NAME KEY in=A-B [flexible=A-B]`. The
other lines are fields, indented under their struct: `NAME TYPE [in=A-B] [null=A-B] [tag=N]
[default=JSON]`. `A-B` is a range of versions, and `[]` before a type makes it an array.
"""

from __future__ import annotations

import json
from functools import cached_property
from typing import Final, NamedTuple

from logd.kafka.schema import access, admin, groups, records, shares, transactions

NO_UUID: Final = bytes(16)
_ZEROS: Final = {
    "bool": False,
    "string": "",
    "bytes": b"",
    "records": b"",
    "uuid": NO_UUID,
    "struct": None,
}


class Field(NamedTuple):
    """One field. `fields` are those of a struct, or of each struct of an array."""

    name: str
    kind: str
    versions: range
    nullable: range
    tag: int | None
    default: object
    fields: list[Field]

    @property
    def element(self) -> Field:
        """One element of an array."""
        return self._replace(kind=self.kind.removeprefix("[]"), nullable=range(0))

    def named(self, name: str) -> Field:
        return next(field for field in self.fields if field.name == name)


class Schema:
    """One API. Its fields are parsed at first use, which keeps the start of a node short."""

    def __init__(self, paragraph: str) -> None:
        head, *self._lines = paragraph.splitlines()
        self.name, key, options = _words(head)
        self.key = int(key)
        self.versions = _versions(options["in"])
        self.flexible = _versions(options.get("flexible"))

    @cached_property
    def sides(self) -> dict[str, Field]:
        """The structs "request" and "response"."""
        levels: list[list[Field]] = [[]]
        for line in self._lines:
            del levels[(len(line) - len(line.lstrip())) // 2 :]
            field = self._field(line)
            levels[-1].append(field)
            levels.append(field.fields)
        return {side.name: side for side in levels[0]}

    def _field(self, line: str) -> Field:
        name, kind, options = _words(line)
        default = () if kind.startswith("[]") else _ZEROS.get(kind, 0)
        if "default" in options:
            default = json.loads(options["default"])
        elif kind == "string" and "null" in options:
            default = None
        versions = _versions(options.get("in")) or self.versions
        tag = int(options["tag"]) if "tag" in options else None
        return Field(name, kind, versions, _versions(options.get("null")), tag, default, [])


def _words(line: str) -> tuple[str, str, dict[str, str]]:
    first, second, *options = line.split()
    return first, second, dict(option.split("=") for option in options)


def _versions(text: str | None) -> range:
    if text is None:
        return range(0)
    first, last = text.split("-")
    return range(int(first), int(last) + 1)


SCHEMAS: Final = {
    schema.name: schema
    for module in (access, admin, groups, records, shares, transactions)
    for schema in map(Schema, module.TABLE.split("\n\n"))
}
