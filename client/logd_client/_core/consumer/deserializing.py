"""Passing keys and values through an application's deserializers."""

from __future__ import annotations

import logging
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from logd_wire import convert_row

from logd_client._user_functions import (
    NotRunError,
    check_function,
    check_result,
    is_coroutine_function,
)
from logd_client.read_errors import ReadError, ReadSerializationError, located
from logd_client.values import Record

logger = logging.getLogger("logd.client.consumer")

#: Returns the record with key and value as the application wants them; raises ReadError.
Deserialize = Callable[[Record[Any, Any]], Record[Any, Any]]


def deserializer(
    of_key: Callable[[bytes], Any] | None,
    of_value: Callable[[bytes], Any] | None,
    *,
    can_await: bool = False,
) -> Deserialize | None:
    """One function over a record for both; None when there is nothing to do.

    An application that `can_await` gets a deserializer's coroutine as the key or value.
    """
    if of_key is None and of_value is None:
        return None
    for name, function in (("key_deserializer", of_key), ("value_deserializer", of_value)):
        # A generator is a value like any other: the application gets it, and iterates it.
        if not callable(function) or is_coroutine_function(function):
            check_function(name, function, can_await=can_await)
    warned: set[str] = set()

    def refusal(record: Record[Any, Any], what: str, problem: object) -> ReadError | None:
        if isinstance(problem, Exception) or not can_await:
            return _refusal(record, what, problem)
        if what not in warned:
            warned.add(what)
            logger.warning(
                "%s_deserializer returns a coroutine, which runs only if you await record.%s",
                what,
                what,
            )
        return None

    return partial(convert_row, of_key, of_value, refusal)


def deserialized(
    raw: Sequence[Record[Any, Any]], deserialize: Deserialize | None
) -> tuple[list[Record[Any, Any]], ReadError | None]:
    """The records before the first one that is refused, and the error of that one."""
    if deserialize is None:
        return raw if isinstance(raw, list) else list(raw), None
    records: list[Record[Any, Any]] = []
    try:
        # `extend` keeps what it got before an exception.
        records.extend(map(deserialize, raw))
    except ReadError as error:
        return records, error
    return records, None


def _refusal(record: Record[Any, Any], what: str, problem: object) -> ReadError:
    """`problem` is what the deserializer has raised, or the coroutine that it has returned."""
    hint, cause = f"skip it with seek(..., {record.offset + 1})", None
    try:
        check_result("it", problem)
    except NotRunError as not_run:
        problem = cause = not_run
        hint = "read bytes, and await the function where the record is handled"
    error = located(
        ReadSerializationError,
        f"{what}_deserializer failed at {record.topic}[{record.partition}], offset "
        f"{record.offset}: {problem}",
        topic=record.topic,
        partition=record.partition,
        offset=record.offset,
        hint=hint,
    )
    assert isinstance(error, ReadSerializationError)
    error.record, error.__cause__ = record, cause
    return error
