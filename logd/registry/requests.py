"""The parameters and the body of a request, as checked values."""

from __future__ import annotations

import json
import re
from collections.abc import Iterable, Mapping
from enum import StrEnum
from functools import cached_property
from itertools import islice
from typing import Any, Final, TypeVar
from urllib.parse import parse_qsl, unquote
from uuid import UUID

from logd_wire.limits import MIB

from logd.model.schemas import (
    LATEST,
    NUMBER_MAX,
    GivenSchema,
    Reference,
    RegistryCode,
    SchemaError,
    SchemaType,
)
from logd.node.caller import Caller
from logd.registry.unsupported import is_set, refuse_unsupported

#: Each transport enforces it; gRPC's bound for administrative calls is the same.
BODY_BYTES_MAX: Final = MIB
#: A schema is one string of its body, so this bounds only references and unknown fields.
_VALUES_MAX: Final = 10_000

_FALSE: Final = ("", "false", "0", "no", "off", "none", "null", "undefined")

T = TypeVar("T")
E = TypeVar("E", bound=StrEnum)


class MalformedError(Exception):
    """A request that is refused with the status 400."""


class RegistryCall:
    """One request to a route. Each accessor raises SchemaError or MalformedError."""

    def __init__(self, caller: Caller, parts: Mapping[str, str], query: str, body: bytes) -> None:
        """`parts` are the variable parts of the path, still percent-encoded."""
        self.caller = caller
        self._parts = parts
        self._query = dict(parse_qsl(query)) if query else {}
        self._body = body
        self._unread_parameters = dict(self._query)
        self._unread_fields: dict[str, Any] = {}
        if query:
            refuse_unsupported(self._query)

    def ignored(self) -> list[str]:
        """The parameters and fields that are set, and that the route has not asked for."""
        unread = (("parameter", self._unread_parameters), ("field", self._unread_fields))
        return [
            f"the {kind} {name[:64]!a}"
            for kind, values in unread
            for name, value in values.items()
            if is_set(value)
        ]

    def allow(self, *parameters: str) -> None:
        """Note parameters for which the answer is right, whatever their values."""
        for each in parameters:
            self._unread_parameters.pop(each, None)

    @property
    def subject(self) -> str:
        try:
            return unquote(self._parts["subject"], errors="strict")
        except UnicodeError:
            message = "the subject is not percent-encoded UTF-8"
            raise SchemaError(RegistryCode.INVALID_SUBJECT, message) from None

    @property
    def subject_if_any(self) -> str | None:
        return self.subject if self.has("subject") else None

    @property
    def version(self) -> int:
        text = self._parts["version"]
        if text in ("latest", "-1"):
            return LATEST
        if not (number := _positive(text)):
            raise SchemaError(
                RegistryCode.INVALID_VERSION,
                f"The specified version {text[:32]!a} is not a valid version id",
                hint=f"write latest, or a number from 1 to {NUMBER_MAX}",
            )
        return number

    @property
    def schema_id(self) -> int:
        text = self._parts["id"]
        if not (number := _positive(text)):
            raise SchemaError(RegistryCode.SCHEMA_NOT_FOUND, f"Schema {text[:32]!a} not found")
        return number

    @property
    def guid(self) -> bytes:
        text = self._parts["guid"]
        try:
            return UUID(text).bytes
        except ValueError:
            message = f"Schema {text[:40]!a} not found"
            raise SchemaError(RegistryCode.SCHEMA_NOT_FOUND, message) from None

    def has(self, part: str) -> bool:
        return bool(self._parts.get(part))

    def text(self, parameter: str) -> str:
        self.allow(parameter)
        return self._query.get(parameter, "")

    def flag(self, parameter: str) -> bool:
        text = self.text(parameter).lower()
        if text != "true" and text not in _FALSE:
            raise MalformedError(f"the parameter {parameter} is {text[:32]!a}: write true or false")
        return text == "true"

    def option(self, parameter: str, *known: str) -> str:
        """The value if it is a known one. Any other counts as ignored, and gives ""."""
        is_known = self._query.get(parameter, "").lower() in known
        return self.text(parameter).lower() if is_known else ""

    @property
    def normalize(self) -> bool:
        return bool(self.option("normalize", "true"))

    def page(self, items: Iterable[T]) -> list[T]:
        """The items that the parameters `offset` and `limit` select."""
        offset, limit = self._count("offset"), self._count("limit")
        return list(islice(items, offset, offset + limit if limit else None))

    def _count(self, parameter: str) -> int:
        text = self.text(parameter)
        if text.lower() in _FALSE:
            return 0
        if not re.fullmatch("-?[0-9]{1,20}", text):
            raise MalformedError(f"the parameter {parameter} is {text[:32]!a}: write a number")
        return min(max(int(text), 0), NUMBER_MAX)

    @cached_property
    def _fields(self) -> dict[str, Any]:
        try:
            text = self._body.decode(json.detect_encoding(self._body))
            _check_size(text)
            fields = json.loads(text)
        except RecursionError:
            raise MalformedError("the body is nested too deeply") from None
        except ValueError as error:
            raise MalformedError(f"the body is not JSON in UTF-8 or UTF-16: {error}") from None
        if not isinstance(fields, dict):
            raise MalformedError("the body is not a JSON object")
        refuse_unsupported(fields)
        self._unread_fields = dict(fields)
        return fields

    def field(self, name: str) -> Any:
        value = self._fields.get(name)
        self._unread_fields.pop(name, None)
        return value

    def boolean(self, field: str) -> bool | None:
        value = self.field(field)
        if value not in (None, True, False, "true", "false"):
            raise MalformedError(f"the field {field} has to be true or false")
        return None if value is None else value in (True, "true")

    def schema(self) -> GivenSchema:
        text, references = self.field("schema"), self.field("references") or []
        if not _is_text(text):
            raise _invalid("the field schema has to be the schema's text, as one JSON string")
        if not isinstance(references, list):
            raise _invalid("the field references has to be a list")
        kind = self.choice(
            SchemaType, RegistryCode.INVALID_SCHEMA, "schemaType", default=SchemaType.AVRO
        )
        return GivenSchema(kind, str(text), tuple(map(_reference, references)))

    def number(self, field: str) -> int:
        """0: it is absent, or -1, which clients send for that."""
        value = self.field(field)
        if value is not None and (type(value) is not int or not -1 <= value <= NUMBER_MAX):
            raise _invalid(f"the field {field} has to be a number from 1 to {NUMBER_MAX}")
        return max(value or 0, 0)

    def choice(self, kind: type[E], code: RegistryCode, *names: str, default: E | None = None) -> E:
        """The value of the first of the fields `names` that the body has."""
        value = next(filter(None, map(self.field, names)), default)
        if isinstance(value, str) and value.upper() in kind.__members__:
            return kind[value.upper()]
        # Clients match the first words of Confluent's message about a level.
        what = "compatibility level" if code is RegistryCode.INVALID_LEVEL else names[0]
        message = f"Invalid {what}: the field {names[0]} has to be one of {', '.join(kind)}"
        raise SchemaError(code, message)


def _check_size(text: str) -> None:
    """Count the values without parsing them, which would hold the event loop up."""
    unescaped = text.replace("\\\\", "").replace('\\"', "")
    if unescaped.count('"') <= 4 * _VALUES_MAX:
        between_strings = "".join(unescaped.split('"')[::2])
        if sum(map(between_strings.count, ",[{")) <= _VALUES_MAX:
            return
    raise MalformedError(f"the body has more than {_VALUES_MAX} JSON values")


def _reference(given: object) -> Reference:
    match given:
        case {"name": str(name), "subject": str(subject), "version": int(version)} if (
            _is_text(name)
            and _is_text(subject)
            and (version == LATEST or 0 < version <= NUMBER_MAX)
        ):
            return Reference(name, subject, int(version))
    raise _invalid("each reference needs a name, a subject and a version's number")


def _is_text(value: object) -> bool:
    """JSON can spell half of a surrogate pair, which has no encoding."""
    try:
        return isinstance(value, str) and bool(value.encode())
    except UnicodeError:
        return False


def _positive(text: str) -> int:
    """0 for all that is no positive 32-bit number."""
    return int(text) if re.fullmatch("[0-9]{1,10}", text) and int(text) <= NUMBER_MAX else 0


def _invalid(problem: str) -> SchemaError:
    return SchemaError(RegistryCode.INVALID_SCHEMA, f"Invalid schema: {problem}")
