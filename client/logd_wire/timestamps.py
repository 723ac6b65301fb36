"""Sets a batch's largest timestamp, on which lookups by time and retention rely."""

from __future__ import annotations

from logd_wire import iter_records
from logd_wire.batch import (
    APPEND_TIME_BIT,
    BatchHeader,
    with_header,
)
from logd_wire.records import Buffer


def with_max_timestamp(batch: Buffer, header: BatchHeader) -> tuple[bytes, BatchHeader]:
    """A copy of a verified batch whose header has the largest timestamp of its records.

    Some versions of Sarama leave it at -1, and kafkajs may send one below the base timestamp.
    The records keep their bytes and their compression. Raises what `iter_records` raises.
    """
    times = [record.timestamp for record in iter_records(batch, verify=False)]
    return with_header(batch, header._replace(max_timestamp=max([-1, *times])))


def with_append_time(batch: Buffer, header: BatchHeader, now_ms: int) -> tuple[bytes, BatchHeader]:
    """A copy of a verified batch whose records all have this timestamp; only the header changes."""
    attributes = header.attributes | APPEND_TIME_BIT
    return with_header(batch, header._replace(attributes=attributes, max_timestamp=now_ms))
