"""Marks the jobs that handlers send, so that a full queue takes them and can drain."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextvars import ContextVar
from typing import Final

from logd_wire import job_headers

from logd_client._engine.jobs.app import AppEngine
from logd_client._engine.jobs.envelope import EncodedJob, Envelope, NewJob
from logd_client._jobs.loop_guard import CATCHER
from logd_client._jobs.slot import RunCatcher

#: The queue of the job that this context handles, where it has no `RunCatcher`.
HANDLED_QUEUE: Final[ContextVar[str]] = ContextVar("logd_handled_queue", default="")


def _handled_queue() -> str:
    """Empty outside a handler. Asking the catcher saves each run the setting of a variable."""
    catcher = CATCHER.get()
    return catcher.run.session.queue if isinstance(catcher, RunCatcher) else HANDLED_QUEUE.get()


def route(engine: AppEngine, job: NewJob) -> tuple[AppEngine, NewJob]:
    """The engine that sends the caller's job, and the job as it is to be sent."""
    if not (queue := _handled_queue()):
        return engine, job
    return engine.for_handlers or engine, NewJob(_marked(job.envelope, queue), job.value)


def route_all(
    engine: AppEngine, jobs: Iterable[EncodedJob]
) -> tuple[AppEngine, Iterable[EncodedJob]]:
    """As `route`, for many jobs."""
    if not (queue := _handled_queue()):
        return engine, jobs
    return engine.for_handlers or engine, _all_marked(jobs, queue)


def _all_marked(jobs: Iterable[EncodedJob], queue: str) -> Iterator[EncodedJob]:
    """Most jobs of a bulk share their envelope."""
    last = None
    for envelope, value in jobs:
        if envelope is not last:
            last, marked = envelope, _marked(envelope, queue)
        yield marked, value


def _marked(envelope: Envelope, queue: str) -> Envelope:
    return envelope._replace(headers=(*envelope.headers, (job_headers.SENT_BY, queue.encode())))
