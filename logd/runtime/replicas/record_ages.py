"""A topic's bound on the age of produced records."""

from __future__ import annotations

from collections.abc import Callable

from logd_wire import iter_records
from logd_wire.errors import ErrorCode, InvalidRecordError
from logd_wire.records import Buffer

from logd.model.topic_config import TopicConfig
from logd.model.units import INT64_MAX


def bounds_ages(config: TopicConfig) -> bool:
    return config.message_timestamp_before_max_ms != INT64_MAX and not config.uses_append_time


def check_ages(
    name: str, config: TopicConfig, batch: Buffer, possible_dates: Callable[[], tuple[int, int]]
) -> None:
    """Raise InvalidRecordError, whose `next_offset` is the index of a record that is too old.

    A header lacks the oldest timestamp, so the records are decoded.
    """
    if not bounds_ages(config):
        return
    age_ms_max = config.message_timestamp_before_max_ms
    earliest_ms = min(possible_dates()) - age_ms_max
    for index, record in enumerate(iter_records(batch, verify=False)):
        if record.timestamp < earliest_ms and record.timestamp != -1:
            raise InvalidRecordError(
                f"record {index} of the batch for {name} carries the timestamp {record.timestamp},"
                f" more than {age_ms_max} ms in the past",
                code=ErrorCode.INVALID_TIMESTAMP,
                hint="check the clocks of producer and nodes; "
                "message.timestamp.before.max.ms sets the bound",
                next_offset=index,
            )
