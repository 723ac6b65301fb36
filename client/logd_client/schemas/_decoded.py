"""Decoded values that keep what the writer knew, until the reader's type is known."""

from __future__ import annotations

import math
import reprlib
from collections.abc import Callable
from dataclasses import dataclass
from decimal import Decimal
from typing import Any, Final, Protocol, TypeVar

from logd_wire.exact_json import Digits

from logd_client.schemas.values import SchemaType

T = TypeVar("T")

#: What a conversion, a constructor or a validator raises for a value that it cannot take.
REFUSALS: Final = (TypeError, ValueError, ArithmeticError, LookupError, AttributeError, NameError)
_FLOAT_DIGITS: Final = 17


class ModelCodec(Protocol):
    """A codec that serves models and dataclasses: that of Avro or of JSON Schema."""

    id: int
    type: SchemaType
    #: The names in each record or object of the schema, the smallest first.
    field_names: list[set[str]]

    def encode(self, value: Any) -> bytes: ...

    def decode_lazily(self, data: bytes) -> Any: ...


class FieldError(ValueError):
    """A problem with the value at a path of field names and list indexes."""

    def __init__(self, path: tuple[Any, ...], problem: str) -> None:
        where = "".join(f"[{step}]" if isinstance(step, int) else f".{step}" for step in path)
        super().__init__(f"{where.removeprefix('.')}: {problem}" if path else problem)
        self.path, self.problem = path, problem


def at(step: object, convert: Callable[..., T], *arguments: Any) -> T:
    """Call `convert`, and add `step` to the path of its error."""
    try:
        return convert(*arguments)
    except FieldError as inner:
        raise FieldError((step, *inner.path), inner.problem) from inner.__cause__
    except REFUSALS as problem:
        raise FieldError((step,), str(problem)) from problem


@dataclass(slots=True)
class Stored:
    """An Avro value as it is stored, with the enum or logical type that gives it a meaning.

    The conversion waits, so that a field which nobody reads cannot fail its record.
    """

    name: str
    convert: Callable[[Any], Any]
    #: If false, the value is converted only for a field that is annotated as a time.
    always: bool
    raw: Any

    def value(self) -> Any:
        try:
            return self.convert(self.raw)
        except (ValueError, ArithmeticError) as problem:
            shown = reprlib.repr(self.raw)
            raise ValueError(f"Python cannot hold the {self.name} {shown}: {problem}") from problem


class LongNumber(Decimal):
    """A JSON number that no float holds. It is written as a number again, and not as text."""


def json_number(text: str) -> float | Decimal:
    """A float, or a Decimal if the text has more digits or range than a printed float has."""
    number = float(text)
    if len(text) <= _FLOAT_DIGITS and 0 < abs(number) < math.inf:
        return number
    exact = LongNumber(text)
    digits = len(bytes(exact.as_tuple().digits).rstrip(b"\0"))
    if not exact or (digits <= _FLOAT_DIGITS and 0 < abs(number) < math.inf):
        return number
    return number if exact == Decimal(f"{number:.{digits - 1}e}") else exact


def untyped(value: Any) -> Any:
    """The ordinary Python value, for a reader that asks for no type.

    A tuple is the name and the value of a branch, in an Avro union of several records.
    """
    if isinstance(value, Stored):
        return value.value() if value.always else value.raw
    if isinstance(value, Digits):
        return json_number(value.text)
    if isinstance(value, tuple):
        return untyped(value[1])
    if isinstance(value, dict):
        return {key: at(key, untyped, each) for key, each in value.items()}
    if isinstance(value, list):
        return [at(index, untyped, each) for index, each in enumerate(value)]
    return value
