"""A definitions file, read into entries whose errors say where they are."""

from __future__ import annotations

import json
import math
import re
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any, Final

from logd_wire.errors import LogdError

from logd.model.amqp_values import DEPTH_MAX
from logd.model.vhosts import check_vhost
from logd.reports.errors import UsageProblem

#: The lists whose entries belong to a virtual host.
IN_VHOST: Final = (
    "permissions",
    "topic_permissions",
    "parameters",
    "policies",
    "exchanges",
    "queues",
    "bindings",
)
SECTIONS: Final = ("vhosts", "users", "global_parameters", *IN_VHOST)
#: In logd's export, the digests of the entries that are given back as originals.
ORIGINALS_FIELD: Final = "logd_originals"
#: Fields that describe the file itself.
_HEADER: Final = re.compile(r".*_version|product_name|original_.*_name|.*_format|explanation")
#: The export of one virtual host has these fields of the host at its top.
_OF_SINGLE_VHOST: Final[tuple[str, ...]] = ("metadata", "description", "limits")
_TYPE_NAMES: Final[dict[type, str]] = {
    str: "a string",
    bool: "true or false",
    int: "an integer",
    float: "a fraction",
    list: "a list",
    dict: "an object",
}
_REQUIRED: Final = object()


class BadDefinitions(UsageProblem):
    """The file is malformed, or conflicts with the cluster. The text quotes no secret."""


@dataclass(frozen=True, slots=True)
class Entry:
    """One object in a list of the file."""

    section: str
    index: int
    fields: dict[str, Any]

    def __str__(self) -> str:
        def quoted(*keys: str) -> list[str]:
            values = map(self.fields.get, keys)
            return [repr(each[:255]) for each in values if isinstance(each, str)]

        name = " to ".join(quoted("name", "user", "source", "destination"))
        return " in vhost ".join([f"{self.section}[{self.index}] {name}".strip(), *quoted("vhost")])

    def get(self, key: str, kind: type | tuple[type, ...], default: Any = _REQUIRED) -> Any:
        """Return a field of this type. `null` counts as missing."""
        kinds = kind if isinstance(kind, tuple) else (kind,)
        if (value := self.fields.get(key)) is None:
            if default is _REQUIRED:
                raise self.error(f'"{key}" is missing')
            return default
        if type(value) in kinds:
            return value
        # Erlang writes an empty table as a list.
        if value == [] and dict in kinds:
            return {}
        expected = " or ".join(_TYPE_NAMES[each] for each in kinds)
        raise self.error(f'"{key}" must be {expected}, not {_TYPE_NAMES[type(value)]}')

    @property
    def vhost(self) -> str:
        if "vhost" not in self.fields:
            raise self.error('"vhost" is missing; for the export of one virtual host, give --vhost')
        vhost: str = self.get("vhost", str)
        with self.checking():
            check_vhost(vhost)
        return vhost

    def error(self, why: str) -> BadDefinitions:
        return BadDefinitions(f"{self}: {why}")

    @contextmanager
    def checking(self, lead: str = "") -> Iterator[None]:
        """Turn the refusal of a validator into an error of this entry."""
        try:
            yield
        except LogdError as error:
            raise self.error(lead + error.text) from None


class Document:
    """A parsed file. With `vhost`, it holds only that virtual host and its users."""

    def __init__(self, source: str | dict[str, Any], vhost: str | None = None) -> None:
        top = _parsed(source) if isinstance(source, str) else source
        self._entries = {section: _entries(section, top.get(section)) for section in SECTIONS}
        known = {*SECTIONS, ORIGINALS_FIELD}
        placed = [entry for section in IN_VHOST for entry in self._entries[section]]
        if top.get("vhosts") or any("vhost" in entry.fields for entry in placed):
            if vhost is not None:
                self._select(vhost)
        elif name := vhost or top.get("original_vhost_name"):
            for entry in placed:
                entry.fields["vhost"] = name
            own = {key: top[key] for key in _OF_SINGLE_VHOST if key in top}
            if own:
                self._entries["vhosts"] = [Entry("vhosts", 0, {"name": name, **own})]
            known.update(own)
        #: Fields at the top of the file that RabbitMQ's format does not have.
        self.unknown = [key for key in top if key not in known and not _HEADER.fullmatch(key)]
        #: RabbitMQ wrote the file.
        self.is_export = "rabbit_version" in top or "rabbitmq_version" in top
        digests = top.get(ORIGINALS_FIELD, [])
        if not (isinstance(digests, list) and all(isinstance(each, str) for each in digests)):
            raise BadDefinitions(f'"{ORIGINALS_FIELD}" must be a list of strings; remove it')
        self.original_digests = frozenset(digests)

    def entries(self, section: str) -> list[Entry]:
        return self._entries[section]

    def unique(self, section: str, *keys: str) -> list[Entry]:
        """Return the entries without repeats. Those with the same `keys` must be equal."""
        entries, conflicts = self.first_of_each(section, *keys)
        for entry, first in conflicts:
            raise entry.error(f"{section}[{first.index}] defines it differently; remove one")
        return entries

    def first_of_each(
        self, section: str, *keys: str
    ) -> tuple[list[Entry], list[tuple[Entry, Entry]]]:
        """Return the first entry for all `keys`, and each repeat that differs, with its first."""
        found: dict[tuple[str, ...], Entry] = {}
        conflicts = []
        for entry in self._entries[section]:
            identity = tuple(entry.vhost if key == "vhost" else entry.get(key, str) for key in keys)
            if (first := found.setdefault(identity, entry)).fields != entry.fields:
                conflicts.append((entry, first))
        return list(found.values()), conflicts

    def _select(self, vhost: str) -> None:
        every = self._entries
        kept = {name: [each for each in every[name] if each.vhost == vhost] for name in IN_VHOST}
        kept["vhosts"] = [each for each in every["vhosts"] if each.get("name", str) == vhost]
        if not any(kept.values()):
            raise BadDefinitions(f"it has no virtual host {vhost!r}; check --vhost")
        users = {each.get("user", str) for each in kept["permissions"]}
        kept["users"] = [each for each in every["users"] if each.get("name", str) in users]
        self._entries = kept | {"global_parameters": []}


class _Ambiguous(dict[str, Any]):
    """An object that has a key twice, with different values."""

    key = ""


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        for key, value in pairs:
            if found[key] != value:
                ambiguous = _Ambiguous(found)
                ambiguous.key = key
                return ambiguous
    return found


def _parsed(text: str) -> dict[str, Any]:
    hint = "`rabbitmqctl export_definitions FILE` writes the right format"
    if not text.strip():
        raise BadDefinitions(f"it is empty; {hint}")
    try:
        # No field takes so long an integer, and Python refuses very long ones without a position.
        top = json.loads(text, object_pairs_hook=_object, parse_int=lambda digits: int(digits[:40]))
        if not (isinstance(top, dict) and top.keys() & SECTIONS):
            raise BadDefinitions(f'it has none of the lists "queues", "users" and so on; {hint}')
        _check_values(top, "", 0)
    except json.JSONDecodeError as error:
        where = f"line {error.lineno}, column {error.colno}"
        raise BadDefinitions(f"{where} is not JSON: {error.msg.removesuffix(' at')}") from None
    except RecursionError:
        raise BadDefinitions(f"it is nested too deeply; {hint}") from None
    return top


def _check_values(value: object, path: str, depth: int) -> None:
    """Refuse what Python's parser takes, but a field table or UTF-8 cannot hold."""
    problem = ""
    match value:
        case _ if depth > DEPTH_MAX:
            problem = "it is nested too deeply"
        case _Ambiguous():
            problem = f"the key {value.key[:64]!a} appears twice; remove one"
        case dict():
            for key, each in value.items():
                _check_values(key, path, depth)
                _check_values(each, f"{path}.{key[:64]}", depth + 1)
        case list():
            for index, each in enumerate(value):
                _check_values(each, f"{path}[{index}]", depth + 1)
        case _:
            problem = _problem_of(value)
    if problem:
        raise BadDefinitions(f"{path[1:] or 'the top level'}: {problem}")


def _problem_of(value: object) -> str:
    match value:
        case str() if re.search("[\ud800-\udfff]", value):
            return "a string has half of a surrogate pair"
        case int() if not -(2**63) <= value < 2**63:
            return "the integer does not fit in 64 bits"
        case float() if not math.isfinite(value):
            return "the number is not finite"
    return ""


def _entries(section: str, values: object) -> list[Entry]:
    if values is None:
        return []
    if not isinstance(values, list):
        raise BadDefinitions(f'"{section}" must be a list')
    for index, fields in enumerate(values):
        if not isinstance(fields, dict):
            raise BadDefinitions(f"{section}[{index}] must be an object")
    return [Entry(section, index, fields) for index, fields in enumerate(values)]
