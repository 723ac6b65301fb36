"""The fields and annotations of Pydantic models and dataclasses. Pydantic is never imported."""

from __future__ import annotations

import dataclasses
import logging
import re
import typing
from collections.abc import Iterator, Mapping, Sequence, Set
from datetime import date, datetime
from enum import Enum
from functools import lru_cache
from types import NoneType, UnionType
from typing import Annotated, Any, Final, Literal, NamedTuple, Union

from logd_client._annotations import annotations_of

logger = logging.getLogger("logd.client.schemas")

NO_DEFAULT: Final = object()
AVRO_NAME: Final = re.compile(r"[A-Za-z_][A-Za-z0-9_]*")
COLLECTIONS: Final = (list, set, frozenset, tuple)

#: Other factories, such as uuid4, would give another schema at each start.
_CONSTANT_FACTORIES: Final = (dict, *COLLECTIONS)
_SAME: Final = {None: NoneType, UnionType: Union, Sequence: list, Mapping: dict, Set: set}
_PYDANTIC_MARKERS: Final = {
    **dict.fromkeys(("AwareDatetime", "NaiveDatetime", "PastDatetime", "FutureDatetime"), datetime),
    **dict.fromkeys(("PastDate", "FutureDate"), date),
    "EmailStr": str,
}


class Hint(NamedTuple):
    """An annotation, taken apart. `kind` is a class, `Union` or `Literal`."""

    kind: Any
    parts: tuple[Any, ...] = ()
    #: The metadata of `Annotated` and of Pydantic's `Field`, also of the annotations around it.
    notes: tuple[Any, ...] = ()
    naive: bool = False

    def noted(self, name: str) -> Any:
        """The last value that a note gives to the attribute, or None."""
        values = (getattr(note, name, None) for note in reversed(self.notes))
        return next((value for value in values if value is not None), None)

    def walk(self) -> Iterator[Hint]:
        """This annotation and those in it, without the fields of models."""
        yield self
        for part in self.parts:
            if isinstance(part, Hint):
                yield from part.walk()


class Field(NamedTuple):
    """A field of a model or a dataclass."""

    #: Its name in a derived schema, which is Pydantic's alias if there is one.
    name: str
    attribute: str
    hint: Hint
    default: Any
    #: Where the class looks for its value, the first choice first.
    paths: tuple[tuple[Any, ...], ...]
    serialization_alias: str | None = None
    excluded: bool = False


def hint_of(annotation: Any, notes: Sequence[Any] = ()) -> Hint:
    kind, parts = typing.get_origin(annotation) or annotation, typing.get_args(annotation)
    if kind is Annotated:
        inner = [each for note in parts[1:] for each in (note, *getattr(note, "metadata", ()))]
        return hint_of(parts[0], [*inner, *notes])
    if hasattr(kind, "__supertype__"):
        return hint_of(kind.__supertype__, notes)
    if isinstance(kind, list):
        # The parameters of a Callable.
        return Hint(object)
    from_pydantic = getattr(kind, "__module__", "") in ("pydantic.types", "pydantic.networks")
    if from_pydantic and kind.__name__ in _PYDANTIC_MARKERS:
        naive = kind.__name__ == "NaiveDatetime"
        return Hint(_PYDANTIC_MARKERS[kind.__name__], (), tuple(notes), naive)
    if kind is not Literal:
        parts = tuple(part if part is ... else hint_of(part, notes) for part in parts)
    return Hint(_SAME.get(kind, kind), parts, tuple(notes))


@lru_cache(maxsize=1024)
def member_hints(kind: Any) -> dict[str, Hint]:
    """The annotations of a TypedDict or a NamedTuple; empty for any other kind."""
    if not (hasattr(kind, "__total__") or hasattr(kind, "_field_defaults")):
        return {}
    try:
        hints = typing.get_type_hints(kind, localns={kind.__name__: kind})
    except NameError:
        # Pydantic also finds the names in a function's scope.
        hints = annotations_of(kind)
    return {name: hint_of(each) for name, each in hints.items()}


def is_model(kind: object) -> bool:
    return isinstance(kind, type) and (dataclasses.is_dataclass(kind) or is_pydantic(kind))


def is_pydantic(kind: type) -> bool:
    """Whether it is a model or a dataclass of Pydantic."""
    return "__pydantic_validator__" in vars(kind) or hasattr(kind, "model_validate")


def is_root_model(kind: type) -> bool:
    return getattr(kind, "__pydantic_root_model__", False)


def is_enum(kind: object) -> bool:
    return isinstance(kind, type) and issubclass(kind, Enum)


def config_of(model: Any) -> Mapping[str, Any]:
    return getattr(model, "model_config", None) or getattr(model, "__pydantic_config__", {})


def infos_of(model: Any) -> Mapping[str, Any]:
    """Pydantic's description of each field."""
    if dataclasses.is_dataclass(model):
        infos = vars(model)["__pydantic_fields__"]
        return {f.name: infos[f.name] for f in dataclasses.fields(model) if f.name in infos}
    # This resolves the names of classes that were defined after the model.
    model.model_rebuild(raise_errors=False)
    return dict(model.model_fields)


@lru_cache(maxsize=1024)
def fields_of(model: Any) -> tuple[Field, ...]:
    infos = infos_of(model) if is_pydantic(model) else {}
    if not dataclasses.is_dataclass(model):
        return tuple(
            _pydantic_field(name, hint_of(info.annotation, [*info.metadata, info]), info, model)
            for name, info in infos.items()
        )
    assert isinstance(model, type)
    hints = typing.get_type_hints(model, localns={model.__name__: model}, include_extras=True)
    fields = []
    for each in dataclasses.fields(model):
        name, hint = each.name, hint_of(hints[each.name])
        if each.init and (info := infos.get(name)):
            hint = hint_of(hints[name], [*info.metadata, info])
            fields.append(_pydantic_field(name, hint, info, model)._replace(name=name))
        elif each.init:
            default = _default(each.default, each.default_factory)
            fields.append(Field(name, name, hint, default, ((name,),)))
    return tuple(fields)


def _pydantic_field(name: str, hint: Hint, info: Any, model: Any) -> Field:
    alias, config, paths = info.validation_alias, config_of(model), []
    if alias is not None and config.get("validate_by_alias", True):
        paths = [tuple(getattr(it, "path", [it])) for it in getattr(alias, "choices", [alias])]
    if not paths or config.get("validate_by_name", config.get("populate_by_name")):
        paths.append((name,))
    return Field(
        alias if isinstance(alias, str) else name,
        name,
        hint,
        NO_DEFAULT if info.is_required() else _default(info.default, info.default_factory),
        tuple(paths),
        info.serialization_alias,
        bool(info.exclude),
    )


def _default(value: Any, factory: Any) -> Any:
    if factory not in (None, dataclasses.MISSING):
        return factory() if factory in _CONSTANT_FACTORIES else NO_DEFAULT
    return NO_DEFAULT if value is dataclasses.MISSING else value


@lru_cache(maxsize=1024)
def avro_name(kind: Any) -> str:
    """The class's name; `Page_Item` for the generic model `Page[Item]`."""
    base, _, arguments = kind.__name__.partition("[")
    return "_".join([base, *re.findall(r"\w+", arguments, re.ASCII)])


@lru_cache(maxsize=1024)
def symbols_of(kind: Any) -> dict[Enum, str]:
    """Avro's symbols are the values if Avro can spell them all, and otherwise the names."""
    spelled = all(isinstance(each.value, str) and AVRO_NAME.fullmatch(each.value) for each in kind)
    return {each: each.value if spelled else each.name for each in kind}
