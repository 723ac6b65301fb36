"""The option `key_from`: the argument of a task, or its field, that is the key of its jobs."""

from __future__ import annotations

import dataclasses
import inspect
import reprlib
import typing
from collections.abc import Callable, Mapping, Sequence
from enum import Enum
from types import NoneType, UnionType
from typing import Any, Final
from uuid import UUID

from logd_wire.errors import ConfigError

from logd_client._annotations import signature_of
from logd_client._core.jobs.job_signature import resolved_hint
from logd_client._core.jobs.job_types import hints

_TYPES: Final = (str, bytes, int, UUID, Enum, NoneType)
_MISSING: Final = inspect.Parameter.empty
_RULE: Final = "a key is a str, bytes, an int, a UUID or an Enum of those"


class KeyArgument:
    """The parameter of a task whose value is the key of a job, or has it as in `order.customer`.

    `supplied` names a parameter that the worker fills, not the sender. Raises ConfigError.
    """

    def __init__(
        self, task: str, name: object, function: Callable[..., object], supplied: str | None
    ) -> None:
        parameters = {
            each.name: each
            for each in signature_of(function).parameters.values()
            if each.name != supplied and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)
        }
        argument, *fields = name.split(".") if isinstance(name, str) else [""]
        if argument not in parameters or not all(fields):
            raise ConfigError(
                f"key_from is {name!r:.80}, which is not an argument of task {task!r}",
                hint=f"name one of its arguments; it takes {', '.join(parameters) or 'none'}",
            )
        parameter = parameters[argument]
        if fault := _fault(resolved_hint(parameter.annotation, function), fields):
            raise ConfigError(f"key_from of task {task!r} names {name!r}, {fault}", hint=_RULE)
        self._name, self._argument, self._fields = name, argument, fields
        self._default = parameter.default

    def key_of(self, arguments: Mapping[str, object]) -> bytes | None:
        """The key of a call; None if it or its holder is None. Raises TypeError or ValueError."""
        value = arguments.get(self._argument, self._default)
        for field in self._fields:
            if isinstance(value, Mapping):
                value = value.get(field, _MISSING)
            elif value is not None:
                value = getattr(value, field, _MISSING)
        if isinstance(value, Enum):
            value = value.value
        if value is None or isinstance(value, bytes):
            return value
        if isinstance(value, str | int | UUID) and not isinstance(value, bool):
            return str(value).encode()
        shown = "missing" if value is _MISSING else reprlib.repr(value)
        raise TypeError(f"argument {self._name!r} is {shown}, but {_RULE}")


def _fault(hint: Any, fields: Sequence[str]) -> str:
    """Why these fields of the type cannot lead to a key; empty if they may."""
    if not fields:
        return "" if _can_be_key(hint) else f"a {inspect.formatannotation(hint)}"
    kind, field = typing.get_origin(hint) or hint, fields[0]
    if kind in (typing.Union, UnionType):
        faults = (_fault(each, fields) for each in typing.get_args(hint) if each is not NoneType)
        return next(filter(None, faults), "")
    known = hints(kind) if isinstance(kind, type) else {}
    if field in known:
        return _fault(known[field], fields[1:])
    is_closed = kind in (str, int, float, bool, list, tuple) or (known and _lists_its_fields(kind))
    if is_closed and not hasattr(kind, field):
        return f"but {kind.__name__} has no field {field!r}"
    return ""


def _lists_its_fields(kind: Any) -> bool:
    if hasattr(kind, "model_validate_json"):
        return bool(kind.model_config.get("extra") != "allow")
    return issubclass(kind, tuple | dict) or dataclasses.is_dataclass(kind)


def _can_be_key(hint: Any) -> bool:
    """False only if the annotation rules it out. Each value is checked when it is sent."""
    kind = typing.get_origin(hint) or hint
    if kind is typing.Annotated:
        return _can_be_key(typing.get_args(hint)[0])
    if kind in (typing.Union, UnionType):
        return all(map(_can_be_key, typing.get_args(hint)))
    if kind in (Any, object) or not isinstance(kind, type):
        return True
    return kind is not bool and issubclass(kind, _TYPES)
