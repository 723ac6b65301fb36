"""An App's way to its cluster, which connects at its first use."""

from __future__ import annotations

import copy
from collections.abc import Callable, Coroutine, Mapping, Sequence
from dataclasses import replace
from typing import Any, Final, TypeVar

from logd_client import _fork, _threads
from logd_client._config import cluster_config, integer, number, producer_config
from logd_client._core.jobs.job_types import Codec
from logd_client._engine.jobs.app import AppEngine
from logd_client._engine.jobs.job_children import ChildLoader
from logd_client._engine.jobs.worker import Worker
from logd_client._jobs.origins import check_guarded
from logd_client._loan import new_loan
from logd_client._runtime import CallSoon, Environment, Lifecycle

T = TypeVar("T")
Work = Callable[[AppEngine], Coroutine[Any, Any, T]]

#: The leader decodes a whole batch to hand out one job of it.
_BATCH_BYTES: Final = 64 * 1024
#: A small batch costs the leader a turn, a sync and messages to a worker, so two of them in flight
#: only wait for each other.
_ALONE_BYTES: Final = 8 * 1024
HANDLERS_MAX: Final = 10_000
#: Longer than a failover takes, and shorter than web servers let a request run.
_ADDING_MS: Final = 20_000
#: A lower `max_block_ms` would fail jobs that a sound cluster stores.
_COMMIT_MS: Final = 1_000


def _limits_ms(
    max_block_ms: float | None, delivery_timeout_ms: float | None
) -> tuple[float, float]:
    """How long a caller waits for room in the buffer, and how long in all."""
    limits = []
    if delivery_timeout_ms is not None:
        limits.append(number("delivery_timeout_ms", delivery_timeout_ms, 1))
    if max_block_ms is not None and number("max_block_ms", max_block_ms, 0):
        limits.append(max(max_block_ms, _COMMIT_MS))
    limit_ms = min(limits, default=_ADDING_MS)
    return limit_ms if max_block_ms is None else min(max_block_ms, limit_ms), limit_ms


class AppConnection:
    """An App's checked options, and the engine that its first use makes.

    `options` are the arguments of `App`. Raises ConfigError.
    """

    def __init__(self, environment: Environment, options: Mapping[str, Any]) -> None:
        self.environment, self.options = environment, options
        #: How the results of the app's tasks are read, by queue and task.
        self.result_types: dict[tuple[str, str], Codec] = {}
        rest = dict(options)
        cluster = cluster_config(
            rest.pop("bootstrap_servers"), rest.pop("client_id"), rest.pop("request_timeout_ms")
        )
        block_ms, limit_ms = _limits_ms(rest.pop("max_block_ms"), rest.pop("delivery_timeout_ms"))
        config = producer_config(
            cluster,
            acks="all",
            enable_idempotence=True,
            compression_type="none",
            linger_ms=5,
            batch_size=_BATCH_BYTES,
            buffer_memory=rest.pop("buffer_memory"),
            max_block_ms=block_ms,
            delivery_timeout_ms=limit_ms,
        )
        batching = replace(config.batching, alone_bytes=_ALONE_BYTES)
        config = replace(config, batching=batching, creates_topics=False)
        timeout_ms = rest.pop("session_timeout_ms")
        self._timeout_ms = integer("session_timeout_ms", timeout_ms, 1_000, 3_600_000)
        transport = environment.secured_transport(rest, cluster.bootstrap_servers)

        def make(call_soon: CallSoon) -> AppEngine:
            check_guarded()
            clock, rng, lock = environment.clock, environment.rng(), _threads.owned_lock()
            engine = AppEngine(
                transport(),
                clock,
                rng,
                config,
                lock=lock,
                call_on_loop=call_soon,
                new_loan=new_loan if environment.has_threads else None,
            )
            engine.producer.accumulator.process = _fork.current.number
            return engine

        self._make = make
        self.life = self._new_life()

    def _new_life(self) -> Lifecycle[AppEngine]:
        life: Lifecycle[AppEngine] = self.environment.life("app", self._make)
        life.needs_close = False
        return life

    def reopened(self) -> AppConnection:
        """A new connection to the same cluster. A worker that holds this one finds it closed."""
        other = copy.copy(self)
        other.life = self._new_life()
        return other

    def with_options(self, options: Mapping[str, Any]) -> AppConnection:
        """Another connection for the same App."""
        other = AppConnection(self.environment, options)
        other.result_types = self.result_types
        return other

    def run(self, work: Work[T], engine: AppEngine | None = None) -> T:
        """Do `work` on the I/O thread, and wait for it."""
        life = self.life
        return life.run(work(self._in_use(engine)), "a call of the app")

    async def arun(self, work: Work[T], engine: AppEngine | None = None) -> T:
        """Do `work` on the I/O thread, and await it."""
        life = self.life
        return await life.arun(work(self._in_use(engine)))

    def _in_use(self, chosen: AppEngine | None) -> AppEngine:
        """The App's first engine, unless another is chosen. Raises if the App is closed."""
        first = self.life.use()
        return chosen or first

    def worker(self, queues: Sequence[str], handlers: int, *, exact: bool = False) -> Worker:
        """A worker that is not started."""
        life = self.life
        engine = life.use()
        worker = Worker(
            engine.admin.cluster,
            engine.rng,
            self.environment.slice_clock_ms,
            life.call_soon,
            queues=queues,
            handlers=handlers,
            timeout_ms=self._timeout_ms,
            children=ChildLoader(engine.calls),
            result_types=self.result_types,
            exact=exact,
            name=self.environment.worker_name(),
        )
        _fork.watch(worker)
        return worker

    def __del__(self) -> None:
        if hasattr(self, "life"):
            self.life.dropped()
