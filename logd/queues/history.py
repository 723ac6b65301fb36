"""What the steps in the log say about single jobs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from itertools import repeat
from typing import Final, NamedTuple

from logd.model.units import format_duration
from logd.queues import steps
from logd.queues.events import Event, event_of, offsets_of
from logd.queues.listing import JobDescription, JobEvent
from logd.queues.steps import JobState, Step, Turn

EVENTS_MAX: Final = 200
#: With lines of 1 KiB, so many fit one response.
LINES_MAX: Final = 3_000


class JobEnd(NamedTuple):
    """What the step that ends a job says about it, as the fields of `JobDescription`."""

    state: JobState
    ended_ms: int = 0
    result: bytes = b""
    started_ms: int = 0
    reason: str = ""
    error: str = ""
    traceback: str = ""

    @property
    def size(self) -> int:
        return len(self.result) + len(self.error) + len(self.traceback)


def ends_in(turn: Turn) -> Iterator[tuple[int, JobEnd | None]]:
    """The jobs that a turn ends by name. Those that it removes or revives have None."""
    for step in turn.steps:
        if type(step) is steps.Settled:
            results, starts = step.results or repeat(b""), step.started_ms or repeat(0)
            for offset, result, started_ms in zip(step.offsets, results, starts, strict=False):
                yield offset, JobEnd(JobState.DONE, step.at_ms, result, started_ms)
        elif type(step) is steps.Failed:
            for offset, *texts in step.jobs:
                yield offset, JobEnd(JobState.FAILED, step.at_ms, b"", 0, *texts)
        elif isinstance(step, (steps.Discarded, steps.Chained, steps.Revived)):
            yield from zip(step.offsets, repeat(None))
        elif type(step) is steps.Replaced:
            yield step.offset, None


def has_purged(turn: Turn) -> bool:
    """Whether a turn removes jobs that have not ended, without naming them."""
    return any(
        type(step) is steps.Dropped and step.state not in (JobState.DONE, JobState.FAILED)
        for step in turn.steps
    )


def note(turn: Turn, jobs: Mapping[int, JobDescription]) -> None:
    """Add a turn to the history and the outcome of the jobs."""
    for step in turn.steps:
        _note_outcomes(step, jobs)
        for offset, event in _events(step, jobs):
            job = jobs[offset]
            if job.lines is not None and event.kind == "log":
                job.lines.append(event)
            job.history = (*job.history[1 - EVENTS_MAX :], event)


def _note_outcomes(step: Step, jobs: Mapping[int, JobDescription]) -> None:
    match step:
        case steps.Settled():
            for at, offset in enumerate(step.offsets):
                if job := jobs.get(offset):
                    job.ended_ms, job.result = step.at_ms, step.results[at] if step.results else b""
                    job.started_ms = step.started_ms[at] if step.started_ms else 0
        case steps.Failed():
            for failure in step.jobs:
                if job := jobs.get(failure.offset):
                    job.ended_ms = step.at_ms
                    _, job.reason, job.error, job.traceback = failure
        case steps.Revived():
            for job in filter(None, map(jobs.get, step.offsets)):
                job.started_ms, job.ended_ms, job.result = 0, 0, b""
                job.reason = job.error = job.traceback = ""
        case _:
            pass


def _events(step: Step, jobs: Mapping[int, object]) -> Iterator[tuple[int, JobEvent]]:
    offsets = offsets_of(step)
    if isinstance(offsets, range) and len(jobs) < len(offsets):
        found = [(offsets.index(offset), offset) for offset in jobs if offset in offsets]
    else:
        found = [(index, offset) for index, offset in enumerate(offsets) if offset in jobs]
    for index, offset in found:
        event = event_of(step, index, offset)
        yield offset, JobEvent(event.at_ms, event.kind, _detail(step, event))


def _detail(step: Step, event: Event) -> str:
    text = event.data.decode(errors="replace") if event.kind != "done" else ""
    match step:
        case steps.Leased() | steps.Returned():
            return f"session {step.session:x}"
        case steps.Deduplicated():
            return f"offset {step.holder} has its deduplication id"
        case steps.Deferred():
            return f"it follows offset {step.holder}"
        case steps.Replaced():
            return f"offset {step.holder} replaces it"
        case steps.Retried() if event.delay_ms:
            return f"{text} (again in {format_duration(event.delay_ms)})".lstrip()
        case steps.Rescheduled():
            due = [f"due in {format_duration(step.delay_ms)}"] if step.delay_ms >= 0 else []
            return ", ".join(due + [f"priority {step.priority}"] * (step.priority >= 0))
        case steps.Revived() | steps.Discarded() | steps.Woken():
            return ""
        case _:
            return text or event.reason
