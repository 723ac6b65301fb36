"""Comparing a generated Protobuf class with the registered schema of its records.

Protobuf reads a field of another type as its default or as another number, without an error.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from typing import Any

from logd_wire.errors import SerializationError

from logd_client.schemas._decoded import FieldError, at
from logd_client.schemas.codec import Codec


class ClassCheck:
    """The check of one schema's records. A class with the schema's types costs nothing."""

    def __init__(self, codec: Codec) -> None:
        self._codec = codec
        self._differs: dict[type, bool] = {}

    def check(self, message: Any, data: bytes, *, writing: bool) -> None:
        """Raise SerializationError if the schema finds other values in `data`."""
        kind = type(message)
        if self._differs.get(kind, True):
            registered = self._codec.decode(data)
            if kind not in self._differs:
                self._differs[kind] = _differ(message.DESCRIPTOR, registered.DESCRIPTOR, set())
            try:
                _compare(*((message, registered) if writing else (registered, message)))
            except FieldError as problem:
                raise SerializationError(
                    f"{kind.__name__} does not fit schema {self._codec.id}: {problem}",
                    hint="generate the class from a compatible version of the schema",
                ) from problem


def _differ(one: Any, other: Any, seen: set[tuple[str, str]]) -> bool:
    if (pair := (one.full_name, other.full_name)) in seen:
        return False
    seen.add(pair)
    return any(
        _type(field) != _type(twin)
        or (field.message_type is not None and _differ(field.message_type, twin.message_type, seen))
        for field in one.fields
        if (twin := other.fields_by_number.get(field.number))
    )


def _type(field: Any) -> tuple[int, int]:
    # Newer releases of protobuf have `is_repeated` in place of `label`.
    return field.type, field.is_repeated if hasattr(field, "is_repeated") else field.label


def _compare(written: Any, read: Any) -> None:
    if hasattr(written, "ListFields") and hasattr(read, "ListFields"):
        for field, value in written.ListFields():
            if twin := read.DESCRIPTOR.fields_by_number.get(field.number):
                at(twin.name, _compare, value, getattr(read, twin.name))
    elif isinstance(written, Mapping) and isinstance(read, Mapping) and set(written) == set(read):
        for key in written:
            at(key, _compare, written[key], read[key])
    elif (_is_many(written) or _is_many(read)) and len(_many(written)) == len(_many(read)):
        for index, pair in enumerate(zip(_many(written), _many(read), strict=True)):
            at(index, _compare, *pair)
    elif _bytes(written) != _bytes(read) and repr(written) != repr(read):
        raise ValueError("the field's two types give different values")


def _is_many(value: Any) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, str | bytes)


def _many(value: Any) -> Any:
    return value if _is_many(value) else [value]


def _bytes(value: Any) -> Any:
    """Text and messages are compatible with bytes."""
    if hasattr(value, "ListFields"):
        return value.SerializePartialToString()
    return value.encode() if isinstance(value, str) else value
