"""A `dataclass` decorator that generates each method at its first use.

The standard decorator compiles up to six methods at import, about 1 ms a class. The client has
fifty such classes and the node far more, and a start uses few of them. The classes made here are
ordinary dataclasses, and their generated methods come from the standard decorator.
"""

from __future__ import annotations

import dataclasses
from collections.abc import Callable
from typing import TYPE_CHECKING, Any, Final

__all__ = ["dataclass"]

_NO_METHODS: Final = {"init": False, "repr": False, "eq": False}
#: Method -> the option of the standard decorator that generates it.
_OPTIONS: Final = {"__init__": "init", "__repr__": "repr", "__eq__": "eq", "__hash__": "eq"}


class _Method:
    """Stands in for a method of `cls`, and replaces itself with it when it is looked up."""

    def __init__(self, cls: Any, name: str, options: dict[str, bool]) -> None:
        self._cls, self._name, self._options = cls, name, options

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        cls, name = self._cls, self._name
        same = {key: getattr(cls, key) for key in ("__module__", "__qualname__", "__doc__")}
        # A subclass without fields of its own gets the methods that the class would get.
        twin: type = dataclasses.dataclass(**self._options)(type(cls.__name__, (cls,), same))
        method = vars(twin)[name]
        setattr(cls, name, method)
        return method.__get__(instance, owner)


def _freeze(cls: Any, options: dict[str, bool]) -> None:
    """What `frozen=True` does, with closures in place of compiled source."""

    def refusing(method: str, verb: str) -> Callable[..., None]:
        def change(self: Any, name: str, *value: object) -> None:
            if type(self) is cls or name in cls.__dataclass_fields__:
                raise dataclasses.FrozenInstanceError(f"cannot {verb} field {name!r}")
            getattr(super(cls, self), method)(name, *value)

        return change

    cls.__dataclass_params__.frozen = True
    cls.__setattr__ = refusing("__setattr__", "assign to")
    cls.__delattr__ = refusing("__delattr__", "delete")
    if options["slots"]:
        for name in {"__getstate__", "__setstate__"} - vars(cls).keys():
            setattr(cls, name, _Method(cls, name, options))


def _dataclass(*, frozen: bool = False, slots: bool = False, eq: bool = True) -> Callable[..., Any]:
    options = {"frozen": frozen, "slots": slots, **_NO_METHODS}

    def decorate(declared: type) -> Any:
        cls: Any = dataclasses.dataclass(slots=slots, **_NO_METHODS)(declared)
        if frozen:
            _freeze(cls, options)
        elif eq and "__hash__" not in vars(cls):
            cls.__hash__ = None
        for name, option in _OPTIONS.items():
            if eq or option != "eq":
                setattr(cls.__dataclass_params__, option, True)
                if name not in vars(cls):
                    setattr(cls, name, _Method(cls, name, options | {option: True}))
        return cls

    return decorate


if TYPE_CHECKING:
    from dataclasses import dataclass
else:
    dataclass = _dataclass
