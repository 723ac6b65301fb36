"""The option `key_from`: the argument of a task that is the key of its jobs."""

from __future__ import annotations

import inspect
import reprlib
import typing
from collections.abc import Callable, Mapping
from enum import Enum
from types import NoneType, UnionType
from typing import Any, Final
from uuid import UUID

from logd_wire.errors import ConfigError

from logd_client._core.jobs.job_signature import resolved_hint

_TYPES: Final = (str, bytes, int, UUID, Enum, NoneType)
_RULE: Final = "a key is a str, bytes, an int, a UUID or an Enum of those"


class KeyArgument:
    """The parameter of a task whose value is the key of a job.

    `supplied` names a parameter that the worker fills, not the sender. Raises ConfigError.
    """

    def __init__(
        self, task: str, name: object, function: Callable[..., object], supplied: str | None
    ) -> None:
        parameters = {
            each.name: each
            for each in inspect.signature(function).parameters.values()
            if each.name != supplied and each.kind not in (each.VAR_POSITIONAL, each.VAR_KEYWORD)
        }
        if not isinstance(name, str) or name not in parameters:
            raise ConfigError(
                f"key_from is {name!r:.80}, which is not an argument of task {task!r}",
                hint=f"name one of its arguments; it takes {', '.join(parameters) or 'none'}",
            )
        parameter = parameters[name]
        if not _can_be_key(hint := resolved_hint(parameter.annotation, function)):
            shown = inspect.formatannotation(hint)
            raise ConfigError(f"key_from of task {task!r} names {name!r}, a {shown}", hint=_RULE)
        self._name = name
        self._default = parameter.default

    def key_of(self, arguments: Mapping[str, object]) -> bytes | None:
        """The key of a call; None if the argument is None. Raises TypeError or ValueError."""
        value = arguments.get(self._name, self._default)
        if isinstance(value, Enum):
            value = value.value
        if value is None or isinstance(value, bytes):
            return value
        if isinstance(value, str | int | UUID) and not isinstance(value, bool):
            return str(value).encode()
        shown = "missing" if value is inspect.Parameter.empty else reprlib.repr(value)
        raise TypeError(f"argument {self._name!r} is {shown}, but {_RULE}")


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
