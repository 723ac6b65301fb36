"""The jobs that a queue's page lists, and the bounded search for those that meet conditions."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, cast

from logd_client.aio import QueueAdmin, StoredJob
from logd_client.queue_values import JobState

from logd.reports.job_search import job_conditions

JOBS_A_PAGE: Final = 25
#: A search asks for no further jobs after so long.
SEARCH_S: Final = 1.0


@dataclass(frozen=True, slots=True)
class FoundJobs:
    """Jobs of one state. `cursor` continues behind them; None: there are no more."""

    jobs: list[StoredJob]
    cursor: str | None

    @property
    def is_cut_short(self) -> bool:
        """Whether the search has stopped before its page was full, with jobs left to read."""
        return self.cursor is not None and len(self.jobs) < JOBS_A_PAGE


async def find(
    queue: QueueAdmin, state: str, where: Sequence[str], cursor: str | None
) -> FoundJobs:
    """One page of the jobs in `state` that meet `where`."""
    wanted, deadline_s = job_conditions(where), time.monotonic() + SEARCH_S
    jobs: list[StoredJob] = []
    while True:
        more, cursor = await queue.page(
            cast("JobState", state), where=wanted, limit=JOBS_A_PAGE - len(jobs), cursor=cursor
        )
        jobs += more
        found = FoundJobs(jobs, cursor)
        if not (where and found.is_cut_short and time.monotonic() < deadline_s):
            return found


async def find_in_each(
    queue: QueueAdmin, states: Sequence[str], where: Sequence[str]
) -> dict[str, FoundJobs]:
    """The first page of each state. All share one `SEARCH_S`."""
    pages = await asyncio.gather(*(find(queue, state, where, None) for state in states))
    return dict(zip(states, pages, strict=True))
