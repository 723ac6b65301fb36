"""Which records of a refused batch are at fault, so that a producer can send the others again."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from logd_wire import iter_records, read_header
from logd_wire.errors import LogdError
from logd_wire.limits import MIB
from logd_wire.records import Buffer

from logd.model.topic_config import TopicConfig

#: The event loop may be the one that decodes, so a batch beyond the defaults of Kafka's clients
#: is refused as a whole.
_RECORDS_MAX: Final = 10_000
_BYTES_MAX: Final = 2 * MIB


def faults_of(
    config: TopicConfig, batch: Buffer, earliest_ms: int, latest_ms: int
) -> tuple[tuple[int, str], ...]:
    """The index and the fault of each record that the topic refuses; none if that is unknown.

    The present date is between the two times.
    """
    if len(batch) > _BYTES_MAX or read_header(batch).records_count > _RECORDS_MAX:
        return ()
    try:
        return tuple(_faults(config, batch, earliest_ms, latest_ms))
    except LogdError:
        return ()


def _faults(
    config: TopicConfig, batch: Buffer, earliest_ms: int, latest_ms: int
) -> Iterator[tuple[int, str]]:
    needs_key, keeps_time = config.compacts, not config.uses_append_time
    for index, record in enumerate(iter_records(batch, verify=False)):
        if needs_key and record.key is None:
            yield index, "the record has no key, and the topic is compacted"
        elif keeps_time and record.timestamp != -1:
            if record.timestamp > latest_ms + config.message_timestamp_after_max_ms:
                yield index, "the timestamp is later than message.timestamp.after.max.ms allows"
            elif record.timestamp < earliest_ms - config.message_timestamp_before_max_ms:
                yield index, "the timestamp is earlier than message.timestamp.before.max.ms allows"
