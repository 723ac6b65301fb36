"""The room beyond a quota, and the batches that get it because they let a team free the quota."""

from __future__ import annotations

from enum import Enum, auto
from typing import Final

from logd_wire import Buffer, iter_records, job_headers
from logd_wire.limits import MIB
from logd_wire.records import RecordView

from logd.model.quotas import Quota
from logd.model.share_letters import DEAD_LETTER_HEADER
from logd.model.topic_config import TopicConfig
from logd.runtime.queues.roles import senders_of

#: In limits: one for a copy of the backlog, one for leases and results.
_RESERVE_LIMITS: Final = 2
_RESERVE_BYTES_MIN: Final = MIB
#: The headers of logd's consumer, of share groups, of Kafka Connect and of Spring for Kafka.
_DEAD_LETTER_PREFIXES: Final = ("logd-dlq-", DEAD_LETTER_HEADER, "__connect.errors.", "kafka_dlt-")
_SCHEDULE_KINDS: Final = (b"schedule", b"chain")


class Claim(Enum):
    """The reason for which a batch gets the reserve."""

    FOLLOW_UPS = auto()
    DEAD_LETTERS = auto()
    #: A worker stores them as it starts.
    SCHEDULES = auto()
    TOMBSTONES = auto()


def reserve_of(quota: Quota) -> int:
    return max(_RESERVE_LIMITS * quota.limit, _RESERVE_BYTES_MIN)


def claim_of(batch: Buffer, config: TopicConfig) -> Claim | None:
    """None for new work. Every record has to qualify."""
    if config.queue is not None:
        if all(map(_is_of_schedule, iter_records(batch))):
            return Claim.SCHEDULES
        if senders_of(batch):
            return Claim.FOLLOW_UPS
    elif config.compacts and all(record.value is None for record in iter_records(batch)):
        return Claim.TOMBSTONES
    return Claim.DEAD_LETTERS if all(map(_is_dead_letter, iter_records(batch))) else None


def _is_of_schedule(record: RecordView) -> bool:
    headers = dict(record.headers)
    return headers.get(job_headers.KIND) in _SCHEDULE_KINDS or job_headers.SCHEDULE in headers


def _is_dead_letter(record: RecordView) -> bool:
    return any(name.startswith(_DEAD_LETTER_PREFIXES) for name, _ in record.headers)
