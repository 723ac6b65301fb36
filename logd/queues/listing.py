"""Counts and pages of jobs; proto/logd/v1/queue.proto explains the fields."""

from __future__ import annotations

from collections import deque
from collections.abc import Iterator
from dataclasses import dataclass, replace
from heapq import nsmallest
from itertools import islice
from typing import Final, NamedTuple

from logd_wire.records import WireRecord

from logd.queues import chains, open_flows
from logd.queues.queue import Queue
from logd.queues.state import State
from logd.queues.steps import JobState
from logd.queues.totals import Totals
from logd.queues.waiting import START
from logd.queues.work import NO_TRIES, Tries

#: A place in the order of a state: the sort key and the offset of a job.
Cursor = tuple[int, int]
_LAST_SERIAL: Final = 2**63 - 1


class Counts(NamedTuple):
    """The number of jobs in each state of one partition, and its totals."""

    waiting: int
    leased: int
    delayed: int
    failed: int
    done: int
    sessions: int
    paused: bool
    totals: Totals
    oldest_waiting_ms: int = 0
    held: int = 0
    schedules: int = 0
    throttled_ms: int = 0
    limited_ms: int = 0


class JobEvent(NamedTuple):
    """One entry of a job's history."""

    at_ms: int
    kind: str
    detail: str = ""


@dataclass(slots=True)
class JobDescription:
    """One job, as an operator sees it.

    The state fills in what it knows; the record, the outcome and the history are in the log.
    """

    offset: int
    state: JobState
    failures: int = 0
    losses: int = 0
    first_failure_ms: int = 0
    due_ms: int = 0
    ended_ms: int = 0
    progress: bytes = b""
    record: WireRecord | None = None
    result: bytes = b""
    reason: str = ""
    error: str = ""
    traceback: str = ""
    history: tuple[JobEvent, ...] = ()
    priority: int | None = None
    ticks: int = 0
    skipped: int = 0
    cancelled: bool = False
    started_ms: int = 0
    parent_note: bytes = b""
    #: If it is set, a search of the log gathers the job's log lines here.
    lines: deque[JobEvent] | None = None

    def to_calendar(self, offset_ms: int) -> None:
        """Turn the times of the clock of jobs into calendar times. A tick is one already."""
        self.first_failure_ms = self.first_failure_ms and self.first_failure_ms + offset_ms
        self.ended_ms = self.ended_ms and self.ended_ms + offset_ms
        if self.due_ms and self.state is not JobState.SCHEDULED:
            self.due_ms += offset_ms
        self.history = tuple(each._replace(at_ms=each.at_ms + offset_ms) for each in self.history)


def counts(queue: Queue) -> Counts:
    state = queue.state
    return Counts(
        waiting=len(state.waiting),
        leased=state.leased,
        delayed=len(state.timers),
        failed=len(state.failed),
        done=len(state.done),
        sessions=sum(each.attached for each in queue.sessions.by_id.values()),
        paused=state.paused,
        totals=replace(state.totals),
        held=len(state.flows.held),
        schedules=len(state.schedules.names),
    )


def describe(state: State, offset: int) -> JobDescription:
    which = state.state_of(offset)
    due_ms = state.timers.due_ms_of(offset) if which is JobState.DELAYED else 0
    return _described(state, which, offset, due_ms)


def _described(state: State, which: JobState, offset: int, due_ms: int) -> JobDescription:
    tries: Tries = state.tries.get(offset, NO_TRIES)
    job = JobDescription(offset, which, *tries, due_ms)
    job.parent_note = open_flows.parent_note(state, offset)
    job.progress = state.progress.get(offset, b"")
    job.priority, job.cancelled = state.priorities.get(offset), offset in state.cancelled
    if which in (JobState.DONE, JobState.FAILED):
        job.ended_ms = state.ended(which).ending(offset).at_ms
    elif which is JobState.SCHEDULED:
        schedule = state.schedules.by_offset[offset]
        job.due_ms = 0 if chains.is_stranded(state, offset) else schedule.next_ms
        job.ticks, job.skipped = schedule.ticks, schedule.skipped
    return job


def schedule_named(state: State, name: bytes) -> JobDescription | None:
    offset = state.schedules.names.get(name)
    return None if offset is None else _described(state, JobState.SCHEDULED, offset, 0)


def stranded_chains(state: State, limit: int) -> list[JobDescription]:
    offsets = islice(chains.stranded(state), limit)
    return [_described(state, JobState.SCHEDULED, offset, 0) for offset in offsets]


def page(
    state: State, which: JobState, cursor: Cursor | None, limit: int, skip: int = 0
) -> dict[Cursor, JobDescription]:
    """The jobs of a state that follow the cursor, without the first `skip`."""
    start, limit = cursor or START, skip + limit
    entries: Iterator[Cursor]
    match which:
        case JobState.WAITING:
            entries = state.waiting.after(start)
        case JobState.DELAYED:
            entries = state.timers.after(start)
        case JobState.LEASED:
            held = (offset for holder in state.holders.values() for offset in holder.jobs)
            entries = ((0, offset) for offset in nsmallest(limit, filter(start[1].__lt__, held)))
        case JobState.HELD:
            entries = ((0, offset) for offset in state.flows.held.starting_at(max(start[1] + 1, 0)))
        case JobState.SCHEDULED:
            entries = ((0, offset) for offset in state.schedules.by_offset if offset > start[1])
        case _:
            entries = state.ended(which).before(cursor[0] if cursor else _LAST_SERIAL)
    found = islice(entries, skip, limit)
    if which is JobState.WAITING:
        return {state.waiting.cursor_of(*at): _described(state, which, at[1], 0) for at in found}
    return {
        (key, offset): _described(state, which, offset, key if which is JobState.DELAYED else 0)
        for key, offset in found
    }
