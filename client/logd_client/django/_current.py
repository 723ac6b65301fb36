"""The job of the task that is running."""

from __future__ import annotations

import contextlib
from collections.abc import Iterator
from contextvars import ContextVar
from typing import Final

from logd_client.jobs import Job

_JOB: Final[ContextVar[Job | None]] = ContextVar("logd_django_job", default=None)


def current_job() -> Job | None:
    """The job of the running task, for `cancelled`, `progress` and `log`.

    None outside of `logd_worker`, such as under the backends that tests use.
    """
    return _JOB.get()


@contextlib.contextmanager
def running(job: Job) -> Iterator[None]:
    token = _JOB.set(job)
    try:
        yield
    finally:
        _JOB.reset(token)
