"""Writing values in Avro and JSON so that they are read back as they were."""

from __future__ import annotations

from collections.abc import Mapping
from functools import lru_cache
from itertools import combinations
from types import NoneType
from typing import Any, Literal, Union

from logd_wire.errors import SerializationError

from logd_client._warnings import warn_once
from logd_client.schemas._decoded import REFUSALS, ModelCodec, at
from logd_client.schemas._dumping import Dumper
from logd_client.schemas._into import Builder, form_of
from logd_client.schemas._models import Hint, fields_of, is_model, logger


def written(codec: ModelCodec, value: Any, *, derived: bool) -> bytes:
    """The framed bytes of a value. `derived` says that the schema comes from a class."""
    try:
        data = _encoded(codec, value, derived)
        if is_model(kind := value.__class__) and _has_alike_members(kind, codec.type == "AVRO"):
            _read_back(codec, value, data)
    except SerializationError:
        raise
    except (*REFUSALS, RecursionError) as problem:
        raise SerializationError(
            f"the value does not fit schema {codec.id}: {problem}"
        ) from problem
    return data


def _encoded(codec: ModelCodec, value: Any, derived: bool) -> bytes:
    """The schema decides whether a custom serializer may change the type of its field.

    Avro tries the field's own type first, since a timestamp would take a number in any unit.
    """
    avro, problems = codec.type == "AVRO", []
    for retype in (False,) if derived else (not avro, avro):
        dumper = Dumper(avro=avro, field_names=codec.field_names, retype=retype)
        try:
            data = codec.encode(dumper.plain(value))
        except (SerializationError, *REFUSALS) as problem:
            if not dumper.retyped:
                raise
            problems.append(problem)
            continue
        for where in () if retype else dumper.retyped:
            warn_once(
                logger,
                f"the serializer of {where} returns another type than schema {codec.id} has, "
                "so the value is written without it; give a schema with the serializer's type",
            )
        return data
    raise problems[0]


@lru_cache(maxsize=1024)
def _has_alike_members(root: Any, avro: bool) -> bool:
    """Whether a union in the class has members that a record may not tell apart."""
    models = [root]
    for model in models:
        for hint in (each for field in fields_of(model) for each in field.hint.walk()):
            if is_model(hint.kind) and hint.kind not in models:
                models.append(hint.kind)
            kinds = [each.kind for each in hint.parts] if hint.kind is Union else []
            if any(_alike(*pair, avro) for pair in combinations(kinds, 2)):
                return True
    return False


def _alike(one: Any, other: Any, avro: bool) -> bool:
    if is_model(one) or is_model(other):
        return not avro and (dict in (one, other) or form_of(one) == form_of(other))
    return NoneType not in (one, other) and not {one, other} <= {bool, int, float, str, Literal}


def _read_back(codec: ModelCodec, value: Any, data: bytes) -> None:
    try:
        read = Builder(codec).typed(Hint(type(value)), codec.decode_lazily(data))
    except REFUSALS:
        # A class may be meant for writing only, and its reader gets an error, not a wrong value.
        return
    _compare(value, read, "")


def _compare(value: Any, read: Any, where: str) -> None:
    kind = value.__class__
    if not isinstance(value, type(read)) and value != read:
        problem = f"this {kind.__name__} would be read as {type(read).__name__}"
        if is_model(kind) and is_model(type(read)):
            raise ValueError(f"{problem}; give each class of the union a Literal field of its own")
        warn_once(logger, f"{where}: {problem}, because a record does not tell them apart")
    elif is_model(kind):
        for field in fields_of(read.__class__):
            if not field.excluded:
                pair = getattr(value, field.attribute), getattr(read, field.attribute)
                at(field.name, _compare, *pair, f"{kind.__name__}.{field.attribute}")
    elif isinstance(value, Mapping):
        for key in value.keys() & read.keys():
            at(key, _compare, value[key], read[key], where)
    elif isinstance(value, list | tuple):
        for index, pair in enumerate(zip(value, read, strict=False)):
            at(index, _compare, *pair, where)
