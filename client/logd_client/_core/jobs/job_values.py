"""Compares a value with what JSON makes of it, and carries which fields of its models are set."""

from __future__ import annotations

import dataclasses
import reprlib
from collections.abc import Iterator
from datetime import datetime, time
from typing import Any, Final

#: Conversions recurse, with several frames for each level.
_DEPTH_MAX: Final = 128
_ABSENT: Final = object()
_LEAVES: Final = frozenset({str, int, float, bool, type(None)})


class ChangedError(ValueError):
    """A value would not arrive as it is."""


def check_same(
    sent: Any, arriving: Any, path: tuple[object, ...] = (), *, in_object: bool = False
) -> None:
    """Raise ChangedError unless they are equal. The error has no values: they may be secret.

    Outside of dataclasses and models, a tuple may arrive as a list and a list as a tuple.
    """
    if type(sent) in _LEAVES and sent == arriving:
        return
    if len(path) > _DEPTH_MAX:
        raise ValueError(f"it is nested more than {_DEPTH_MAX} levels deep")
    parts, others = _parts(sent), _parts(arriving)
    if parts is None or others is None:
        if not _are_equal(sent, arriving):
            raise _changed(path, sent, arriving)
        return
    kind, other_kind = _kind(sent), _kind(arriving)
    if kind is not other_kind and (in_object or {kind, other_kind} != {list, tuple}):
        raise _changed(path, sent, arriving)
    in_object = in_object or kind not in (list, tuple, dict)
    for key in parts | others:
        part, other = parts.get(key, _ABSENT), others.get(key, _ABSENT)
        check_same(part, other, (*path, key), in_object=in_object)


def _changed(path: tuple[object, ...], sent: object, arriving: object) -> ChangedError:
    where = ".".join(key if isinstance(key, str) else reprlib.repr(key) for key in path) or "it"
    if arriving is _ABSENT:
        return ChangedError(f"{where} would not arrive")
    if sent is _ABSENT or type(sent) is type(arriving):
        return ChangedError(f"{where} would arrive with another value")
    return ChangedError(f"{where} would arrive as a {type(arriving).__name__}")


def _is_model(value: object) -> bool:
    return hasattr(type(value), "model_validate_json")


def _kind(value: Any) -> type:
    if _is_model(value):
        origin: type | None = value.__pydantic_generic_metadata__["origin"]
        return origin or type(value)
    return next((kind for kind in (list, tuple, dict) if isinstance(value, kind)), type(value))


def _parts(value: Any) -> dict[Any, Any] | None:
    """What the value consists of; None if only its own `==` can tell."""
    if isinstance(value, dict):
        return value
    if isinstance(value, list | tuple):
        return dict(enumerate(value))
    if _is_model(value):
        fields = {name: getattr(value, name, _ABSENT) for name in type(value).model_fields}
        return fields | (value.__pydantic_extra__ or {}) | (value.__pydantic_private__ or {})
    if dataclasses.is_dataclass(type(value)):
        return {it.name: getattr(value, it.name, _ABSENT) for it in dataclasses.fields(value)}
    return None


def _are_equal(sent: Any, arriving: Any) -> bool:
    same = sent == arriving
    # Arrays compare element by element.
    if same.all() if hasattr(same, "all") else same:
        return True
    if isinstance(sent, datetime | time) and isinstance(arriving, datetime | time):
        # In the hour that a zone repeats, its times equal those of no other zone.
        return sent.isoformat() == arriving.isoformat()
    if type(sent) is not type(arriving):
        return False
    has_eq = any("__eq__" in vars(kind) for kind in type(sent).__mro__[:-1])
    if not has_eq and getattr(sent, "__dict__", None):
        return bool(vars(sent) == vars(arriving))
    return bool(sent != sent and arriving != arriving)  # noqa: PLR0124 (not a number)


def set_fields(value: Any) -> object:
    """The fields that are set in the models within `value`, as JSON; 0 if it has no model.

    A model is an object of its set fields, a dataclass one of those with models, and a list or a
    dict is an array.
    """
    parts = None if type(value) in _LEAVES else _parts(value)
    if parts is None:
        return 0
    if _is_model(value):
        return {key: set_fields(parts[key]) for key in parts if key in value.model_fields_set}
    marks = [set_fields(part) for part in parts.values()]
    if not any(mark != 0 for mark in marks):
        return 0
    if isinstance(value, dict | list | tuple):
        return marks
    return {key: mark for key, mark in zip(parts, marks, strict=True) if mark != 0}


def restore_set_fields(value: Any, marks: object) -> Iterator[str]:
    """Apply what `set_fields` has returned, and yield the set fields that a model does not have."""
    parts = _parts(value) if isinstance(marks, list | dict) else None
    if parts is None:
        return
    if isinstance(marks, list):
        for part, mark in zip(parts.values(), marks, strict=False):
            yield from restore_set_fields(part, mark)
    elif isinstance(marks, dict):
        if _is_model(value):
            yield from (f"{type(value).__name__}.{key}" for key in marks if key not in parts)
            value.model_fields_set.intersection_update(marks)
        for key, mark in marks.items():
            yield from restore_set_fields(parts.get(key), mark)
