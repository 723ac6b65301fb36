"""Whether and when a job runs again after its handler has raised."""

from __future__ import annotations

import traceback
from datetime import timedelta
from typing import Final, NamedTuple

from logd_wire.backoff import backoff
from logd_wire.errors import ConfigError, OverloadedError

from logd_client._core import conflicts
from logd_client._core.jobs.job_format import DURATION_MS_MAX
from logd_client._core.jobs.work_session import Failed, JobRun, Retried
from logd_client._core.ports import Rng

#: Seconds, or a timedelta.
Duration = float | timedelta

_CONFLICT_DELAY_MS_MAX: Final = 500
#: The causes of an exception can form a cycle.
_CAUSES_MAX: Final = 8
_ERROR_BYTES: Final = 1024
_TRACEBACK_BYTES: Final = 7 * 1024


def duration_ms(name: str, value: object) -> int:
    """A Duration in milliseconds. Raises ConfigError."""
    seconds = value.total_seconds() if isinstance(value, timedelta) else value
    if (
        isinstance(seconds, bool)
        or not isinstance(seconds, int | float)
        or not 0 <= seconds * 1000 <= DURATION_MS_MAX
    ):
        raise ConfigError(f"{name} is {value!r}", hint="seconds or a timedelta, from 0 to 10 years")
    return round(seconds * 1000)


def positive_ms(name: str, value: object) -> int:
    """The same for one that cannot be 0."""
    if not (milliseconds := duration_ms(name, value)):
        raise ConfigError(f"{name} is {value!r}", hint="seconds or a timedelta, at least 1 ms")
    return milliseconds


class Retry(Exception):
    """Raised by a handler: try the job or record again `after` so long, or after its backoff.

    The run counts as a failure, and towards `attempts` where those are set, unless `counts=False`.
    """

    def __init__(self, after: Duration | None = None, *, counts: bool = True) -> None:
        super().__init__("the handler asked for another run")
        self.after_ms = None if after is None else duration_ms("after", after)
        self.counts = counts


class Fail(Exception):
    """Raised by a handler: make the job a dead letter, whatever attempts are left."""


class InvalidJobError(Fail):
    """The job does not fit its task, or the handler's result cannot be stored."""


class TimeLimitError(Exception):
    """A handler has exceeded its `time_limit`. Hooks, callbacks and `on_error` get this error."""

    #: True if the handler was not interrupted, so another attempt would repeat finished work.
    is_final = False


class ProcessError(Exception):
    """A handler's process has died or used too much memory. Hooks and callbacks get this error.

    It also stands for an exception of that process that cannot be pickled.
    """


class Backoff(NamedTuple):
    """The waits between the runs of a job; made by `fixed` or `exponential`."""

    first_ms: int = 0
    max_ms: int = 0
    jitter: float = 0.0

    def delay_ms(self, failures: int, rng: Rng) -> int:
        """The wait after a run that had `failures` failed runs before it."""
        full_ms = backoff(self.first_ms, failures, self.max_ms)
        return full_ms - int(full_ms * self.jitter * rng.random())

    def header(self) -> bytes:
        """The value of the header that carries it in a job's record."""
        return ",".join(map(str, self)).encode()

    @classmethod
    def from_header(cls, header: bytes) -> Backoff:
        """Raises ValueError or ConfigError."""
        first_ms, max_ms, jitter = map(float, header.split(b","))
        return exponential(first_ms / 1000, max=max_ms / 1000, jitter=jitter)


def fixed(delay: Duration, *, jitter: float = 0.0) -> Backoff:
    """Wait `delay` each time, less a random share of up to `jitter` (0 to 1)."""
    return exponential(delay, max=delay, jitter=jitter)


def exponential(delay: Duration, *, max: Duration | None = None, jitter: float = 0.0) -> Backoff:
    """Wait `delay`, then twice as long each time up to `max`; `jitter` as with `fixed`."""
    if not isinstance(jitter, int | float) or not 0 <= jitter <= 1:
        raise ConfigError(f"jitter is {jitter!r}", hint="a share from 0 to 1")
    first_ms = duration_ms("delay", delay)
    max_ms = DURATION_MS_MAX if max is None else duration_ms("max", max)
    return Backoff(first_ms, max_ms, float(jitter))


_FULL_QUEUE_BACKOFF: Final = fixed(30, jitter=0.5)


class Policy(NamedTuple):
    """A task's rules for running a job again.

    Without `attempts`, a job runs again only if its handler raises Retry, after an SQL conflict,
    or if a full queue has refused a job that it sends.
    """

    attempts: int | None = None
    backoff: Backoff = Backoff()
    #: Of failed and lost runs together; -1: no limit.
    deliveries_max: int = -1

    def answer(self, run: JobRun, error: BaseException, rng: Rng) -> Retried | Failed:
        """What becomes of the job whose `run` has raised `error`."""
        if isinstance(error, Fail):
            return _failed("invalid" if isinstance(error, InvalidJobError) else "rejected", error)
        if isinstance(error, TimeLimitError) and error.is_final:
            return _failed("time_limit", error)
        asked = error if isinstance(error, Retry) else None
        # A queue that allows one delivery holds jobs that must not start twice.
        if asked is None and self.deliveries_max != 1:
            if conflicts.is_marked(error):
                return Retried(int(_CONFLICT_DELAY_MS_MAX * rng.random()), False, _summary(error))
            if _is_back_pressure(error):
                return Retried(_FULL_QUEUE_BACKOFF.delay_ms(0, rng), False, _summary(error))
        counts = asked is None or asked.counts
        is_last = asked is None if self.attempts is None else run.failures + 1 >= self.attempts
        if counts and (is_last or 0 < self.deliveries_max <= run.failures + run.losses + 1):
            return _failed("time_limit" if isinstance(error, TimeLimitError) else "attempts", error)
        if asked is not None and asked.after_ms is not None:
            return Retried(asked.after_ms, counts, _summary(error))
        return Retried(self.backoff.delay_ms(run.failures, rng), counts, _summary(error))


def _is_back_pressure(error: BaseException, depth: int = _CAUSES_MAX) -> bool:
    """Whether a send has run out of time because its queue or node had no room."""
    if isinstance(error, BaseExceptionGroup):
        return all(_is_back_pressure(each, depth) for each in error.exceptions)
    if isinstance(cause := error.__cause__, OverloadedError):
        return cause.retriable
    return cause is not None and depth > 0 and _is_back_pressure(cause, depth - 1)


def _failed(reason: str, error: BaseException) -> Failed:
    lines = traceback.format_exception(error) if error.__traceback__ else ()
    return Failed(reason, _summary(error), _cut("".join(lines), slice(-_TRACEBACK_BYTES, None)))


def _summary(error: BaseException) -> str:
    if isinstance(error, Retry):
        error = error.__cause__ or error.__context__ or error
    try:
        text = f"{type(error).__name__}: {error}".removesuffix(": ")
    except Exception:
        text = type(error).__name__
    return _cut(text, slice(_ERROR_BYTES))


def _cut(text: str, part: slice) -> str:
    return text.encode(errors="backslashreplace")[part].decode(errors="ignore")
