"""The records of chains; proto/logd/v1/queue.proto specifies them."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final

from logd_wire import job_headers

from logd.queues.chains import NO_SCHEDULE, Link, LinkedJob
from logd.runtime.queues.fields import Fields
from logd.runtime.queues.options import ID_BYTES_MAX
from logd.runtime.queues.schedules import NAME_BYTES_MAX

_NUMBER_MAX: Final = 2**62
_NOT_IN_JOBS: Final = job_headers.OF_FLOWS | {job_headers.KIND, job_headers.CRON, job_headers.EVERY}


def is_link(fields: Fields) -> bool:
    return fields.get(job_headers.KIND) == b"chain"


def roles_of_chain(records: Sequence[Fields]) -> list[Link | LinkedJob]:
    """For a batch that begins with a link. Raises InvalidRecordError."""
    first, *jobs = records
    if len(jobs) > 1:
        raise jobs[1].refusal("follows a chain and its job", "send these two in their own batch")
    for job in jobs:
        if stray := sorted(_NOT_IN_JOBS.intersection(job.values)):
            raise job.refusal(f"is the job of a chain, and has {stray[0]}", "make it a plain job")
    link = Link(
        name=first.required(job_headers.ID, NAME_BYTES_MAX),
        replaces=first.number(job_headers.REPLACES, 0, _NUMBER_MAX, NO_SCHEDULE),
        replaces_next_ms=first.number(job_headers.REPLACES_TICK, 0, _NUMBER_MAX, 0),
        withdraws=first.word(job_headers.WITHDRAWS, ("false", "true")) == "true",
        ticks=first.number(job_headers.TICKS, 0, _NUMBER_MAX),
        # A link without a job has the time 0, so a job at the Unix epoch counts from 1.
        next_ms=max(first.number(job_headers.TICK, 0, _NUMBER_MAX), 1) if jobs else 0,
        job_id=jobs[0].required(job_headers.ID, ID_BYTES_MAX) if jobs else b"",
    )
    return [link, LinkedJob(link)] if jobs else [link]
