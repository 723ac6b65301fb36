"""Finds the unfinished job of a schedule that a deploy replaces."""

from __future__ import annotations

from functools import partial
from typing import Final

from logd_wire import job_headers

from logd_client._engine.jobs.queue_admin import QueueCalls
from logd_client._jobs.schedule_plan import Key
from logd_client.queue_values import JobInfo

#: In the order in which a job passes through them, so one that moves on meanwhile is still found.
_UNFINISHED: Final = ("delayed", "waiting", "leased", "delayed")
#: Of one state and partition. It bounds the search in a deep backlog.
_PAGES_MAX: Final = 10


class UnfinishedJobs:
    """A search that remembers the job it has found, so asking again costs one call."""

    def __init__(self) -> None:
        self._found: dict[Key, JobInfo] = {}

    async def exist(self, calls: QueueCalls, schedule: str, *, only_running: bool) -> bool:
        """Raises LogdError."""
        key, states = (calls.name, schedule), ("leased",) if only_running else _UNFINISHED
        if known := self._found.get(key):
            jobs, _ = await calls.jobs(known.partition, offset=known.offset)
            if any(job.state in states for job in jobs):
                return True
            del self._found[key]
        found = await calls.everywhere(partial(_search, calls, schedule.encode(), states))
        self._found.update((key, job) for job in found if job)
        return key in self._found


async def _search(
    calls: QueueCalls, schedule: bytes, states: tuple[str, ...], partition: int
) -> JobInfo | None:
    for state in states:
        cursor: list[int] = []
        for _ in range(_PAGES_MAX):
            jobs, cursor = await calls.jobs(partition, state=state, cursor=cursor, limit=1000)
            for job in jobs:
                if job.header(job_headers.SCHEDULE) == schedule:
                    return job
            if not cursor:
                break
    return None
