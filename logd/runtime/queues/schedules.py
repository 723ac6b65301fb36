"""The records of schedules: when they tick, and the job of a tick.

Only the leader computes times, and logs them. A replay therefore needs no time zone data.
"""

from __future__ import annotations

from datetime import UTC, tzinfo
from functools import lru_cache
from itertools import chain
from operator import itemgetter
from typing import Final, NamedTuple
from zoneinfo import ZoneInfo

from cronsim import CronSimError
from logd_wire import WireRecord, job_headers

from logd.model.work import DELAY_MS_MAX
from logd.queues.arrivals import Declaration
from logd.queues.schedules import Schedule
from logd.queues.state import State
from logd.queues.steps import ScheduleTick
from logd.runtime.queues import cron
from logd.runtime.queues.cron_faults import NEVER, fault_of
from logd.runtime.queues.fields import Fields, digest

NAME_BYTES_MAX: Final = 200
CRON_BYTES_MAX: Final = 255
EVERY_MS_MIN: Final = 1_000
#: A tick that its leader could not commit for so long counts as missed.
LATE_MS: Final = 60_000
#: In the year 8307, which leaves room for a search below the year 9999.
_TIME_MS_MAX: Final = 2 * 10**14

#: The clock of a schedule's earlier queue may be so far ahead without a tick being repeated.
_LEADERS_APART_MS: Final = 1_000

#: They belong to the request that declares a schedule, and differ with each.
_TRACE_HEADERS: Final = frozenset({"traceparent", "tracestate", "baggage"})
#: A schedule is the same with and without them, so it keeps its count of ticks.
_NOT_IN_DIGEST: Final = _TRACE_HEADERS | {
    job_headers.MODULE,
    job_headers.RESUME,
    job_headers.ORIGIN,
}
_NOT_IN_JOBS: Final = job_headers.OF_SCHEDULES | _TRACE_HEADERS | {job_headers.KIND, job_headers.ID}


class Timing(NamedTuple):
    """When a schedule ticks. Times are milliseconds since the Unix epoch."""

    #: Empty: it has an interval.
    cron: str
    zone: tzinfo
    every_ms: int
    skips_missed: bool
    start_ms: int
    end_ms: int
    #: 0: none.
    limit: int
    phase_ms: int
    skips_overlap: bool
    #: It is on its way to another queue or name, and keeps its next tick without ticking.
    is_retired: bool

    def after(self, at_ms: int) -> int:
        """The first tick after a time; 0: none."""
        at_ms = max(at_ms, self.start_ms - 1)
        if self.cron:
            tick_ms = cron.tick_after(self.cron, self.zone, at_ms // 1000) * 1000
        else:
            tick_ms = at_ms - (at_ms - self.phase_ms) % self.every_ms + self.every_ms
        return tick_ms if tick_ms <= self.end_ms else 0

    def latest(self, tick_ms: int, until_ms: int) -> int:
        """The last tick before `until_ms`, given one that is. Each round halves the span."""
        while 0 < (next_ms := self.after(tick_ms)) < until_ms:
            middle_ms = (next_ms + until_ms) // 2
            if 0 < (later_ms := self.after(middle_ms)) < until_ms:
                tick_ms = later_ms
            else:
                tick_ms, until_ms = next_ms, middle_ms + 1
        return tick_ms


@lru_cache(maxsize=1024)
def _zone(name: bytes) -> tzinfo | None:
    # `localtime` may differ from node to node.
    if name in (b"UTC", b"localtime"):
        return UTC if name == b"UTC" else None
    try:
        return ZoneInfo(name.decode("ascii"))
    except (LookupError, ValueError, OSError, TypeError, ImportError):
        return None


def timing_of(fields: Fields) -> Timing:
    """Raises InvalidRecordError. The cron line is not parsed yet."""
    if (job_headers.CRON in fields) == (job_headers.EVERY in fields):
        raise fields.refusal("is a schedule without one timing", "set logd-cron or logd-every")
    line = fields.required(job_headers.CRON, CRON_BYTES_MAX) if job_headers.CRON in fields else b""
    zone = _zone(fields.required(job_headers.TZ, 100)) if job_headers.TZ in fields else UTC
    if zone is None:
        name = fields.get(job_headers.TZ).decode(errors="replace")
        raise fields.refusal(
            f"has the time zone {name!a}, which is unknown", "name a zone such as Europe/Berlin"
        )
    start_ms = fields.number(job_headers.START, 0, _TIME_MS_MAX, 0)
    every_ms = fields.number(job_headers.EVERY, EVERY_MS_MIN, DELAY_MS_MAX, 0)
    if line and job_headers.PHASE in fields:
        raise fields.refusal("has a phase and a cron line", "logd-phase goes with logd-every")
    return Timing(
        line.decode("ascii", errors="replace"),
        zone,
        every_ms,
        fields.word(job_headers.MISSED, ("once", "skip")) == "skip",
        start_ms,
        fields.number(job_headers.END, start_ms, _TIME_MS_MAX, _TIME_MS_MAX),
        fields.number(job_headers.LIMIT, 1, 2**62, 0),
        fields.number(job_headers.PHASE, 0, every_ms - 1, 0),
        fields.word(job_headers.OVERLAP, ("allow", "skip")) == "skip",
        job_headers.RETIRED in fields,
    )


def declaration_of(fields: Fields) -> Declaration:
    """Raises InvalidRecordError."""
    name, timing = fields.required(job_headers.ID, NAME_BYTES_MAX), timing_of(fields)
    fields.check_room()
    if timing.cron and (fault := _fault(timing.cron)):
        raise fields.refusal(f"has the bad cron line {timing.cron!a}: {fault[0]}", fault[1])
    record = fields.record
    headers = sorted((h for h in record.headers if h[0] not in _NOT_IN_DIGEST), key=itemgetter(0))
    parts = chain.from_iterable((header.encode(), value) for header, value in headers)
    resume_ms = fields.number(job_headers.RESUME, 1, _TIME_MS_MAX, 0)

    def first_tick(at_ms: int) -> int:
        return timing.after(min(resume_ms - 1, at_ms + _LEADERS_APART_MS) if resume_ms else at_ms)

    return Declaration(name, digest(record.key, record.value, *parts), first_tick)


def _fault(line: str) -> tuple[str, str] | None:
    try:
        # A line that fires at all does so within 50 years of any time.
        return None if cron.tick_after(line, UTC, 0) else NEVER
    except (CronSimError, TypeError, AssertionError):
        # cronsim stumbles over some terms, such as a step after `MON#2`.
        return fault_of(line)


def with_first_tick(declaration: Declaration, now_ms: int) -> Declaration:
    """The same declaration, which needs no search from this time until its first tick."""
    search = declaration.tick_after
    first_ms = search(now_ms)
    return declaration._replace(
        tick_after=lambda at_ms: first_ms if now_ms <= at_ms < first_ms else search(at_ms)
    )


def is_busy(state: State, schedule: Schedule) -> bool:
    """Whether the job of the schedule's last tick, or one run or retried by hand, has not ended."""
    job = state.ids.get(_job_id(schedule.name, schedule.last_ms))
    jobs = chain(() if job is None else (job,), reversed(schedule.extra_jobs))
    return not all(map(state.has_ended, jobs))


def next_tick(
    offset: int, schedule: Schedule, timing: Timing, led_ms: int, now_ms: int, *, busy: bool = False
) -> ScheduleTick:
    """Advance a schedule that is due. Ticks before `led_ms` have had no leader."""
    tick_ms = passed_ms = schedule.next_ms
    missed_until_ms = led_ms if now_ms - max(tick_ms, led_ms) <= LATE_MS else now_ms
    if tick_ms < missed_until_ms:
        tick_ms = 0 if timing.skips_missed else timing.latest(tick_ms, missed_until_ms)
        passed_ms = missed_until_ms - 1
    if busy and timing.skips_overlap:
        tick_ms = 0
    is_last = tick_ms and 0 < timing.limit <= schedule.ticks + 1
    return ScheduleTick(offset, tick_ms, 0 if is_last else timing.after(passed_ms))


def earlier_tick(
    offset: int, schedule: Schedule, timing: Timing, now_ms: int
) -> ScheduleTick | None:
    """Move the next tick back with the calendar, if the schedule would stand still otherwise.

    A daily job that ran ten minutes early does not run again. One of every minute goes on.
    """
    first_ms, last_ms = timing.after(now_ms), schedule.last_ms
    repeats_little = first_ms == last_ms or first_ms < last_ms <= now_ms + LATE_MS
    is_earlier = 0 < first_ms < schedule.next_ms
    return ScheduleTick(offset, 0, first_ms) if is_earlier and not repeats_little else None


def job_of_tick(schedule: Fields, tick_ms: int) -> WireRecord:
    name, tick = schedule.get(job_headers.ID), b"%d" % tick_ms
    added = (
        (job_headers.ID, _job_id(name, tick_ms)),
        (job_headers.SCHEDULE, name),
        (job_headers.TICK, tick),
    )
    return schedule.copy(_NOT_IN_JOBS, *added)


def _job_id(name: bytes, tick_ms: int) -> bytes:
    return b"%s@%d" % (name, tick_ms)
