"""Pydantic models and dataclasses as plain values, and back. Pydantic is never imported."""

from __future__ import annotations

import base64
import dataclasses
import re
import typing
from collections.abc import Mapping, Sequence, Set
from contextlib import suppress
from datetime import UTC, date, datetime, time, timedelta
from decimal import Context, Decimal
from enum import Enum
from functools import lru_cache
from types import NoneType, UnionType
from typing import Annotated, Any, Final, Literal, NamedTuple, Union
from uuid import UUID

from logd_client.schemas._avro_values import NamedRecord

NO_DEFAULT: Final = object()
AVRO_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")

_EPOCH: Final = datetime(1970, 1, 1, tzinfo=UTC)
#: Other factories, such as uuid4, would give another schema at each start.
_CONSTANT_FACTORIES: Final = (list, dict, set, frozenset, tuple)
_PYDANTIC_TIMES: Final = {"AwareDatetime": datetime, "PastDatetime": datetime, "PastDate": date}


class Hint(NamedTuple):
    """An annotation, taken apart. `kind` is a class, `Union` or `Literal`."""

    kind: Any
    parts: tuple[Any, ...]
    #: Precision and scale, if it is a Decimal.
    digits: tuple[int, int]


class Field(NamedTuple):
    #: Its name in a record, which is Pydantic's alias if there is one.
    name: str
    attribute: str
    hint: Hint
    default: Any


def hint_of(annotation: Any, notes: Sequence[Any] = ()) -> Hint:
    kind, parts = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if kind is Annotated:
        inner = [each for note in parts[1:] for each in getattr(note, "metadata", [note])]
        return hint_of(parts[0], [*inner, *notes])
    if hasattr(kind, "__supertype__"):
        return hint_of(kind.__supertype__, notes)
    if getattr(kind, "__module__", "").startswith("pydantic."):
        kind = _PYDANTIC_TIMES.get(kind.__name__, kind)
    if kind is not Literal:
        parts = tuple(part if part is ... else hint_of(part, notes) for part in parts)
    digits = _noted(notes, "max_digits", 38), _noted(notes, "decimal_places", 9)
    same = {None: NoneType, UnionType: Union, Sequence: list, Mapping: dict, Set: set}
    return Hint(same.get(kind, kind), parts, (digits[0], min(digits)))


def _noted(notes: Sequence[Any], name: str, otherwise: int) -> int:
    found = [value for note in notes if (value := getattr(note, name, None)) is not None]
    return int(found[-1]) if found else otherwise


def is_model(kind: object) -> bool:
    return isinstance(kind, type) and (dataclasses.is_dataclass(kind) or _is_pydantic(kind))


def _is_pydantic(kind: type) -> bool:
    return hasattr(kind, "model_validate")


def is_enum(kind: object) -> bool:
    return isinstance(kind, type) and issubclass(kind, Enum)


@lru_cache(maxsize=1024)
def fields_of(model: Any) -> tuple[Field, ...]:
    if _is_pydantic(model):
        return tuple(
            Field(
                each.validation_alias if isinstance(each.validation_alias, str) else name,
                name,
                hint_of(each.annotation, each.metadata),
                NO_DEFAULT if each.is_required() else _default(each.default, each.default_factory),
            )
            for name, each in model.model_fields.items()
        )
    hints = typing.get_type_hints(model, localns={model.__name__: model}, include_extras=True)
    return tuple(
        Field(f.name, f.name, hint_of(hints[f.name]), _default(f.default, f.default_factory))
        for f in dataclasses.fields(model)
        if f.init
    )


def _default(value: Any, factory: Any) -> Any:
    if factory not in (None, dataclasses.MISSING):
        return factory() if factory in _CONSTANT_FACTORIES else NO_DEFAULT
    return NO_DEFAULT if value is dataclasses.MISSING else value


@lru_cache(maxsize=1024)
def symbols_of(kind: Any) -> dict[Enum, str]:
    """Avro's symbols are the values if Avro can spell them all, and otherwise the names."""
    spelled = all(isinstance(each.value, str) and AVRO_NAME.fullmatch(each.value) for each in kind)
    return {each: each.value if spelled else each.name for each in kind}


def plain(value: Any, *, avro: bool) -> Any:
    """The value with dicts for its models, and with symbols or values for its enums."""
    if isinstance(value, Enum):
        return symbols_of(type(value))[value] if avro else value.value
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, Mapping):
        return {plain(key, avro=False): plain(each, avro=avro) for key, each in value.items()}
    if isinstance(value, list | tuple | set | frozenset):
        return [plain(each, avro=avro) for each in value]
    if not is_model(type(value)):
        return value
    record = NamedRecord(
        (field.name, plain(getattr(value, field.attribute), avro=avro))
        for field in fields_of(value.__class__)
    )
    record.name = type(value).__name__
    return record


def built(hint: Hint, value: Any) -> Any:
    """A decoded value as its annotated type. Fields that a model lacks are left out."""
    kind = hint.kind
    if kind is Union:
        return _member(hint, value)
    if isinstance(value, tuple):
        value = value[1]
    if is_model(kind):
        return _model(kind, _checked(value, dict))
    if kind in (list, set, frozenset, tuple):
        items = _checked(value, list)
        return kind(built(hint.parts[0], each) for each in items) if hint.parts else kind(items)
    if kind is dict and hint.parts:
        pairs = _checked(value, dict).items()
        return {built(hint.parts[0], key): built(hint.parts[1], each) for key, each in pairs}
    if is_enum(kind):
        named = [member for member, symbol in symbols_of(kind).items() if symbol == value]
        return named[0] if named else kind(value)
    if kind is Literal:
        for each in hint.parts:
            if value in (plain(each, avro=True), plain(each, avro=False)):
                return each
        raise ValueError(f"expected one of {hint.parts}, got {value!r}")
    return _scalar(hint, value)


def _model(kind: Any, record: dict[str, Any]) -> Any:
    given = {}
    for field in fields_of(kind):
        if field.name in record:
            try:
                given[field.name] = built(field.hint, record[field.name])
            except (TypeError, ValueError, ArithmeticError) as problem:
                raise ValueError(f"{field.name}: {problem}") from problem
    return kind.model_validate(given) if _is_pydantic(kind) else kind(**given)


def _member(union: Hint, value: Any) -> Any:
    """Avro gives a record of a union with its name. Otherwise the closest type that fits wins."""

    def distance(member: Hint) -> int:
        if isinstance(value, tuple):
            return int(getattr(member.kind, "__name__", "") != value[0].rpartition(".")[2])
        if isinstance(value, dict) and is_model(member.kind):
            return len(value.keys() ^ {field.name for field in fields_of(member.kind)})
        return member.kind is not type(value)

    members = [each for each in union.parts if (each.kind is NoneType) == (value is None)]
    closest, *others = sorted(members or union.parts, key=distance)
    try:
        return built(closest, value)
    except (TypeError, ValueError, ArithmeticError):
        for member in others:
            with suppress(TypeError, ValueError, ArithmeticError):
                return built(member, value)
        raise


def _scalar(hint: Hint, value: Any) -> Any:
    """JSON gives these types as text, and fastavro gives a default as the schema spells it."""
    kind = hint.kind
    if kind in (datetime, date, time):
        if isinstance(value, int):
            moment = _EPOCH + (timedelta(value) if kind is date else timedelta(microseconds=value))
            return moment if kind is datetime else moment.date() if kind is date else moment.time()
        return kind.fromisoformat(value) if isinstance(value, str) else _checked(value, kind)
    if kind is Decimal and isinstance(value, bytes):
        unscaled = Decimal(int.from_bytes(value, signed=True))
        return unscaled.scaleb(-hint.digits[1], Context(hint.digits[0]))
    if kind in (Decimal, UUID):
        return kind(str(value))
    if kind is bytes and isinstance(value, str):
        return base64.b64decode(value, validate=True)
    if kind is float and isinstance(value, int):
        return float(value)
    return _checked(value, kind) if kind in (NoneType, bool, int, float, str, bytes) else value


def _checked(value: Any, kind: type) -> Any:
    if not isinstance(value, kind):
        raise TypeError(f"expected {kind.__name__}, got {type(value).__name__}")
    return value
