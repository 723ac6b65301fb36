"""Going through many jobs of a queue in steps, between which the caller can report or stop."""

from __future__ import annotations

import heapq
import re
import sys
from collections import deque
from collections.abc import Callable
from typing import Final

from logd_wire.errors import ConfigError

from logd_client._config import choice, integer
from logd_client._core.jobs.job_conditions import Where, condition_of
from logd_client._core.jobs.job_format import UNITS_MS
from logd_client._engine.jobs.queue_admin import QueueCalls
from logd_client.queue_values import FailureMark, JobInfo, JobStateError

#: Jobs in one response, and in one change.
PAGE_JOBS: Final = 500
#: A page with a condition stops looking after so many jobs, and any page after so many bytes.
PAGE_READS_MAX: Final = 1_000
PAGE_BYTES_MAX: Final = 8 * 2**20
#: A listing that is spread over many partitions reads at least so many of each at once.
_SPREAD_JOBS_MIN: Final = 10
_PLACE: Final = r"([0-9]{1,9})(?:\.(-?[0-9]{1,18})\.(-?[0-9]{1,18}))?"
_MARK: Final = r"([0-9a-f]{0,12})((?:\.[0-9]{1,18})+)"
#: At a rate, one change has the jobs of this much time.
_STEP_MS: Final = 50


def _added_ms(job: JobInfo) -> int:
    return job.record.timestamp_ms if job.record else 0


def _size(job: JobInfo) -> int:
    value = job.record.value if job.record else None
    return len(value or b"") + len(job.traceback) + len(job.raw_result)


#: How the partitions' lists of each state are interleaved.
_ORDER: Final[dict[str, Callable[[JobInfo], object]]] = {
    "waiting": lambda job: (job.priority, _added_ms(job)),
    "leased": _added_ms,
    "delayed": lambda job: job.due_ms or 0,
    "held": _added_ms,
    "failed": lambda job: -(job.ended_ms or 0),
    "done": lambda job: -(job.ended_ms or 0),
}


async def failure_mark(calls: QueueCalls) -> FailureMark:
    """The queue's id, and how many jobs have ever failed in each partition.

    A leader numbers its failures by that total, and its cursors are those numbers. So a listing
    that starts at the total has no later failure, whatever the clocks say.
    """
    parts = await calls.everywhere(calls.describe)
    text = ".".join([_short_id(calls), *(str(part.totals.failed) for part in parts)])
    return FailureMark(sum(part.failed for part in parts), text)


def _short_id(calls: QueueCalls) -> str:
    return calls.topic_id().hex()[:12]


class Listing:
    """The jobs in one state, merged from one page of each partition at a time.

    `until` is the text of a FailureMark, for a listing of failed jobs.
    """

    def __init__(
        self,
        calls: QueueCalls,
        state: str,
        where: Where,
        limit: int | None,
        until: str | None = None,
    ) -> None:
        choice("state", state, _ORDER)
        self._mark = None if until is None else re.fullmatch(_MARK, str(until))
        if until is not None and self._mark is None:
            raise ConfigError(f"{until!r:.80} is not a mark", hint="pass `failure_mark().text`")
        self._calls, self._state = calls, state
        self._wanted = condition_of(where)
        self._left = _most(limit)
        self._page_jobs = PAGE_JOBS if where else min(self._left, PAGE_JOBS)
        self._pages: dict[int, deque[JobInfo]] = {}
        self._cursors: dict[int, list[int]] = {}
        #: A heap of the partitions, by their next job.
        self._heads: list[tuple[object, int]] = []
        #: The partition whose next page the merge waits for, if there is one.
        self._drained: list[int] = []
        self.finished = not self._left
        #: Of each partition's page: the cursor before it, and its size.
        self._starts: dict[int, tuple[list[int], int]] = {}
        #: Partitions that an earlier listing has finished.
        self._passed: set[int] = set()
        self._spread: int | None = None
        #: Jobs that were looked at, matching or not, and about the size of those that arrived.
        self.read = self.read_bytes = 0

    def spread(self, jobs: int | None) -> None:
        """Size the pages so that the first ones of all partitions have about twice `jobs`."""
        self._spread = jobs

    def resume(self, cursor: str) -> None:
        """Begin where `cursor` of another listing has ended. Raises ConfigError."""
        for part in str(cursor).split("_"):
            if (place := re.fullmatch(_PLACE, part)) is None:
                raise ConfigError(f"{cursor!r:.80} is not a cursor", hint="pass that of a page")
            if place[2] is None:
                self._passed.add(int(place[1]))
            else:
                self._cursors[int(place[1])] = [int(place[2]), int(place[3])]

    @property
    def is_at_end(self) -> bool:
        return bool(self._pages) and not self._heads and not self._drained

    async def cursor(self) -> str | None:
        """What continues behind the jobs that were looked at; None at the end."""
        if self.is_at_end:
            return None
        return "_".join(filter(None, await self._calls.everywhere(self._place))) or None

    async def _place(self, partition: int) -> str:
        """Empty for the start of the partition."""
        if partition not in self._pages:
            return ""
        (start, size), left = self._starts[partition], len(self._pages[partition])
        cursor = self._cursors[partition]
        if left == size > 0:
            if not start:
                return ""
            cursor = start
        elif left:
            # Only the node knows the cursor in the middle of a page.
            selection = {"state": self._state, "cursor": start, "limit": size - left}
            _, cursor = await self._calls.jobs(partition, **selection)
        return ".".join(map(str, [partition, *cursor]))

    async def step(self) -> list[JobInfo]:
        """The next jobs that match, which may be none."""
        if self._drained:
            await self._read(self._drained.pop())
        else:
            if self._mark:
                await self._start_at(self._mark)
            if self._spread:
                share = 2 * self._spread // await self._calls.partition_count()
                self._page_jobs = min(self._page_jobs, max(share, _SPREAD_JOBS_MIN))
            await self._calls.everywhere(self._read)
        found: list[JobInfo] = []
        while self._heads and not self._drained and len(found) < self._left:
            _, partition = heapq.heappop(self._heads)
            job = self._pages[partition].popleft()
            self.read += 1
            if self._wanted(job):
                found.append(job)
            self._advance(partition)
        self._left -= len(found)
        self.finished = not self._drained or not self._left
        return found

    async def _start_at(self, mark: re.Match[str]) -> None:
        partitions = await self._calls.partition_count()
        if mark[1] != _short_id(self._calls):
            raise JobStateError(
                f"queue {self._calls.name} is not the one whose failures were counted",
                hint="it was deleted and created again; nothing was changed",
            )
        totals = [int(each) for each in mark[2].split(".")[1:]]
        self._cursors = {partition: [total, 0] for partition, total in enumerate(totals)}
        self._passed = set(range(len(totals), partitions))

    async def _read(self, partition: int) -> None:
        start = cursor = self._cursors.get(partition, [])
        jobs: list[JobInfo] = []
        while partition not in self._passed:
            start = cursor
            jobs, cursor = await self._calls.jobs(
                partition, state=self._state, cursor=cursor, limit=self._page_jobs
            )
            if jobs or not cursor:
                break
        self._pages[partition], self._cursors[partition] = deque(jobs), cursor
        self._starts[partition] = start, len(jobs)
        self.read_bytes += sum(map(_size, jobs))
        self._advance(partition)

    def _advance(self, partition: int) -> None:
        if page := self._pages[partition]:
            heapq.heappush(self._heads, (_ORDER[self._state](page[0]), partition))
        elif self._cursors[partition]:
            self._drained.append(partition)


async def one_page(
    calls: QueueCalls, state: str, where: Where, limit: int, cursor: str | None
) -> tuple[list[JobInfo], str | None]:
    """Up to `limit` jobs out of about `PAGE_READS_MAX`, and the cursor behind them."""
    listing = Listing(calls, state, where, integer("limit", limit, 1, PAGE_JOBS))
    listing.spread(PAGE_READS_MAX // 2 if where else limit)
    if cursor is not None:
        listing.resume(cursor)
    jobs: list[JobInfo] = []
    while not listing.finished and listing.read < PAGE_READS_MAX:
        jobs += await listing.step()
        if listing.read_bytes >= PAGE_BYTES_MAX:
            break
    return jobs, await listing.cursor()


class Retrying:
    """A bulk retry, which selects failed jobs and then retries them, oldest failure first.

    A job that fails again is not in the selection twice, so a run ends. It is then the newest
    failure, so the next run begins with the jobs that this one did not reach.
    """

    def __init__(
        self,
        calls: QueueCalls,
        where: Where,
        limit: int | None,
        rate: str | float | None,
        until: str | None,
    ) -> None:
        self._calls = calls
        self._listing = Listing(calls, "failed", where, 0 if limit == 0 else None, until)
        self._interval_ms = 0.0 if rate is None else _interval_ms(rate)
        #: Partition and offset, newest failure first.
        self._rest: deque[tuple[int, int]] = deque(maxlen=_most(limit))
        self._next_ms = 0.0
        self.selected = self.retried = 0

    @property
    def finished(self) -> bool:
        return self._listing.finished and not self._rest

    async def step(self) -> None:
        if not self._listing.finished:
            self._rest.extend([(job.partition, job.offset) for job in await self._listing.step()])
            self.selected = len(self._rest)
            return
        count, clock = min(len(self._rest), PAGE_JOBS), self._calls.clock
        if self._interval_ms:
            count = max(1, int(min(count, _STEP_MS / self._interval_ms)))
            await clock.sleep_ms(max(0.0, self._next_ms - clock.monotonic_ms()))
            self._next_ms = clock.monotonic_ms() + count * self._interval_ms
        offsets: dict[int, list[int]] = {}
        for _ in range(count):
            partition, offset = self._rest.pop()
            offsets.setdefault(partition, []).append(offset)
        for partition, some in offsets.items():
            self.retried += await self._calls.revive(partition, some, "failed")


def _most(limit: int | None) -> int:
    return sys.maxsize if limit is None else min(integer("limit", limit, 0), sys.maxsize)


def _interval_ms(rate: str | float) -> float:
    number = r"([0-9]{1,9}(?:\.[0-9]{1,20})?)"
    found = re.fullmatch(rf"{number}(?:/{number}?(ms|s|m|h|d))?", str(rate))
    if found is None or not float(found[1]) or not float(found[2] or 1):
        raise ConfigError(f"{rate!r} is not a rate", hint="write 10/s, 100/m or 10/5s")
    return float(found[2] or 1) * UNITS_MS[found[3] or "s"] / float(found[1])
