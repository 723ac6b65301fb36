"""Recognises lazy functions: those whose call only makes a coroutine or a generator."""

from __future__ import annotations

from functools import partial
from types import AsyncGeneratorType, CoroutineType, FunctionType, GeneratorType, MethodType
from typing import Final

LAZY_RESULTS: Final = frozenset({CoroutineType, GeneratorType, AsyncGeneratorType})
#: CO_GENERATOR, CO_COROUTINE and CO_ASYNC_GENERATOR. Importing `inspect` would slow every start.
_LAZY_FLAGS: Final = 0x20 | 0x80 | 0x200


def is_lazy(function: object) -> bool:
    """Sees through a partial, a bound method and `__call__`. native/intake.c has the same test."""
    if type(function) is partial:
        function = function.func
    if type(function) is MethodType:
        function = function.__func__
    if type(function) is not FunctionType:
        function = type(function).__call__
    return type(function) is FunctionType and bool(function.__code__.co_flags & _LAZY_FLAGS)
