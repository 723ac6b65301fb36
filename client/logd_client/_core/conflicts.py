"""Tells workers and consumers that an error has ended an SQL transaction that can be repeated.

The error keeps its class, which is the driver's or the application's, so it carries a mark.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

_MARK: Final = "_logd_conflict"


def mark(error: BaseException) -> None:
    """Note that the transaction which `error` ends has lost against a concurrent one."""
    vars(error)[_MARK] = True


def is_marked(error: BaseException) -> bool:
    """Whether it has the mark, or was raised from an error that has."""
    return any(_MARK in vars(each) for each in with_causes(error))


def with_causes(error: BaseException | None) -> Iterator[BaseException]:
    """The error, and those that it was raised from. A group of one error stands for that one."""
    seen: set[int] = set()
    while error is not None and id(error) not in seen:
        seen.add(id(error))
        yield error
        members = error.exceptions if isinstance(error, BaseExceptionGroup) else ()
        error = members[0] if len(members) == 1 else error.__cause__
