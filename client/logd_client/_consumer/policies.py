"""The arguments of `run` that limit its calls and its duration, and their checks."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from logd_wire import deferred
from logd_wire.errors import ConfigError

from logd_client._config import stop_timeout_seconds

if TYPE_CHECKING:
    from logd_client._core import job_breaker, job_policy
else:
    # A consumer starts without the modules of jobs.
    job_breaker = deferred.module("logd_client._core.job_breaker")
    job_policy = deferred.module("logd_client._core.job_policy")


class Policies(NamedTuple):
    """The checked `time_limit`, `breaker`, `until_end` and `stop_timeout` of one `run`."""

    time_limit_ms: int | None
    breaker: job_breaker.Breaker | None
    until_end: bool
    stop_timeout_s: float | None


def checked_policies(
    time_limit: object, breaker: object, until_end: object, stop_timeout: object
) -> Policies:
    """Raises ConfigError."""
    if breaker is not None and not isinstance(breaker, job_breaker.Breaker):
        raise ConfigError(f"breaker is {breaker!r}", hint="Breaker(), with parentheses")
    if not isinstance(until_end, bool):
        raise ConfigError(f"until_end is {until_end!r}", hint="True or False")
    limit_ms = None if time_limit is None else job_policy.positive_ms("time_limit", time_limit)
    return Policies(limit_ms, breaker, until_end, stop_timeout_seconds(stop_timeout))
