"""What the steps in the log say about single jobs."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Final

from logd.model.units import format_duration
from logd.queues import steps
from logd.queues.events import Event, event_of, offsets_of
from logd.queues.listing import JobDescription, JobEvent
from logd.queues.steps import Step, Turn

EVENTS_MAX: Final = 200
#: With lines of 1 KiB, so many fit one response.
LINES_MAX: Final = 3_000


def ended_in(turn: Turn) -> Iterator[int]:
    """The jobs that a turn ends by name."""
    for step in turn.steps:
        if isinstance(step, steps.Settled | steps.Discarded | steps.Chained):
            yield from step.offsets
        elif isinstance(step, steps.Replaced):
            yield step.offset
        elif isinstance(step, steps.Failed):
            yield from (job.offset for job in step.jobs)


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
