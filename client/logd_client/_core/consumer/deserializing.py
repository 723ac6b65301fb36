"""Passing keys and values through an application's deserializers."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from functools import partial
from typing import Any

from logd_wire import convert_row

from logd_client.read_errors import ReadError, ReadSerializationError, located
from logd_client.values import Record

#: Returns the record with key and value as the application wants them; raises ReadError.
Deserialize = Callable[[Record[Any, Any]], Record[Any, Any]]


def deserializer(
    of_key: Callable[[bytes], Any] | None, of_value: Callable[[bytes], Any] | None
) -> Deserialize | None:
    """One function over a record for both; None when there is nothing to do."""
    if of_key is None and of_value is None:
        return None
    return partial(convert_row, of_key, of_value, _refusal)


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


def _refusal(record: Record[Any, Any], what: str, problem: Exception) -> ReadError:
    error = located(
        ReadSerializationError,
        f"{what}_deserializer failed at {record.topic}[{record.partition}], offset "
        f"{record.offset}: {problem}",
        topic=record.topic,
        partition=record.partition,
        offset=record.offset,
        hint=f"skip it with seek(..., {record.offset + 1})",
    )
    assert isinstance(error, ReadSerializationError)
    error.record = record
    return error
