"""The arguments of `run` that limit its calls and its duration, and their checks."""

from __future__ import annotations

from typing import TYPE_CHECKING, NamedTuple

from logd_wire import deferred
from logd_wire.errors import ConfigError

from logd_client._config import stop_timeout_seconds
from logd_client._consumer.time_search import (
    Order,
    Replayed,
    check_no_group,
    is_by_time,
    time_range,
)
from logd_client._engine.consumer.engine import ConsumerConfig
from logd_client.values import Time

if TYPE_CHECKING:
    from logd_client._core import job_breaker, job_policy
else:
    # A consumer starts without the modules of jobs.
    job_breaker = deferred.module("logd_client._core.job_breaker")
    job_policy = deferred.module("logd_client._core.job_policy")


class Policies(NamedTuple):
    """The checked `time_limit`, `breaker`, `until_end`, `stop_timeout` and range of one `run`."""

    time_limit_ms: int | None
    breaker: job_breaker.Breaker | None
    until_end: bool
    stop_timeout_s: float | None
    replayed: Replayed | None = None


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


def checked_replay(
    config: ConsumerConfig,
    times: tuple[Time | None, Time | None],
    order: Order,
    *,
    concurrency: int,
    has_transactions: bool,
) -> Replayed | None:
    """What `run` replays. None: it reads from the positions. Raises ConfigError."""
    replayed = Replayed(time_range(*times), is_by_time(order))
    if times == (None, None) and not replayed.is_by_time:
        return None
    check_no_group(config, "a replay")
    if has_transactions:
        raise ConfigError(
            "a replay cannot be combined with producer= or database=, which commit offsets",
            hint="begin the transaction in the handler, as with database.transaction()",
        )
    if replayed.is_by_time and concurrency > 1:
        raise ConfigError(
            'concurrency cannot be combined with order="time": calls at once have no order',
            hint="leave one of them out",
        )
    return replayed
