"""The relay: moves the rows of outboxes to their topics and queues."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from typing import Any, Final

from logd_wire.errors import ClosedError, ErrorCode, FencedError, LogdError

from logd_client._core.refusals import is_refusal
from logd_client._engine.admin import AdminEngine
from logd_client._engine.planned_jobs import JobSender
from logd_client._runtime import Lifecycle
from logd_client._securing import SecurityOptions
from logd_client._sql.errors import DatabaseError, DatabaseUnavailableError, is_conflict
from logd_client._sql.job_lane import JobLane
from logd_client._sql.lane import Lane, Trouble, is_about_row
from logd_client._sql.pool import Pool
from logd_client._sql.record_lane import RecordLane
from logd_client._sql.rows import JOBS
from logd_client._sql.store import Overtaken, Store, logger

#: SQLite tells nobody of new rows, so a relay looks so often.
_POLL_S: Final = 0.01
#: An idle relay notices a stop within so long.
_STOP_S: Final = 0.1
#: An idle relay looks so often whether another has taken over.
_CHECK_S: Final = 1.0
#: The timeout of a round's transaction. A relay that dies holds readers back for so long.
_ROUND_MS: Final = 15_000


class Relay:
    """One run of a relay, for the jobs and for the records of `outboxes` (None: of all).

    `producer` only lends its options. Each outbox gets a producer that nothing else uses, because
    the last transaction of its id tells what is sent.
    """

    def __init__(
        self,
        pool: Pool,
        outboxes: Collection[str] | None,
        producer: Any,
        is_stopped: Callable[[], bool],
    ) -> None:
        self._pool, self._mode, self._store = pool, pool.mode, Store(pool)
        self._outboxes, self._model, self._is_stopped = outboxes, producer, is_stopped
        self._lanes: dict[str, Lane] = {}
        self._check_at_s = 0.0
        self._jobs = _job_sender(producer)

    @property
    def sent(self) -> int:
        """The rows that it has moved."""
        return sum(lane.sent for lane in self._lanes.values())

    def _goes_on(self) -> bool:
        return not (self._is_stopped() or self._pool.closed or self._model._life.closed)

    async def run(self) -> None:
        """Raises FencedError, and what keeps it from the database or the cluster at its start."""
        try:
            if self._goes_on():
                await self._start()
                await self._work()
        except ClosedError:
            if self._goes_on():
                raise
        finally:
            if self._store.pool is not self._pool:
                self._store.pool.close()
            self._jobs.close_later()
            for lane in self._lanes.values():
                await lane.close()
            await self._mode.until_closed(self._jobs)

    async def _start(self) -> None:
        self._store = await self._store.for_relay()
        await self._mode.run(self._jobs, self._jobs.use().reach())
        for name in self._outboxes or await self._store.known():
            self._lane(name)
        logger.info("relaying from database %s", self._pool.source.where)

    async def _work(self) -> None:
        trouble = Trouble("the relay")
        while self._goes_on():
            if trouble.left_s:
                await self._mode.sleep(min(trouble.left_s, _STOP_S))
                continue
            try:
                began_s = time.monotonic()
                await self._wait(None if await self._pass() else time.monotonic() - began_s)
                trouble.end()
            except DatabaseUnavailableError as error:
                trouble.note(error)

    async def _pass(self) -> bool:
        """Give each outbox with rows one round; return whether any had something to do."""
        lanes = [self._lane(name) for name in await self._store.waiting() if self._serves(name)]
        if time.monotonic() >= self._check_at_s:
            self._check_at_s = time.monotonic() + _CHECK_S
            await self._store.tell_of_other_schemas()
            lanes = list(self._lanes.values())
        is_busy = False
        for lane in lanes:
            if self._goes_on() and not lane.trouble.left_s:
                is_busy |= await self._step(lane)
        return is_busy

    async def _step(self, lane: Lane) -> bool:
        try:
            is_busy = await lane.step()
        except Overtaken:
            return True
        except (DatabaseError, FencedError, ClosedError):
            raise
        except LogdError as error:
            # These are about the transactional id or the cluster, and no row can go.
            is_final = (
                is_refusal(error)
                or is_about_row(error)
                or error.code is ErrorCode.UNSUPPORTED_VERSION
            )
            if is_final and isinstance(lane, RecordLane):
                raise
            lane.trouble.note(error)
            return False
        except Exception as error:
            if not is_conflict(error):
                raise
            return True
        lane.trouble.end()
        return is_busy

    async def _wait(self, idle_pass_s: float | None) -> None:
        """Wait for new rows. `idle_pass_s`: the time spent finding none; None: there were some."""
        if self._pool.is_sqlite:
            # Rows that are held make looking slow. After a round, writers get a turn at the lock.
            await self._mode.sleep(min(_CHECK_S, _POLL_S + 10 * (idle_pass_s or 0)))
            return
        await self._store.vacuum(is_idle=idle_pass_s is not None)
        if idle_pass_s is None:
            await self._store.heard(0)
        else:
            pauses = [left for lane in self._lanes.values() if (left := lane.trouble.left_s)]
            until_s = min([self._check_at_s, *(time.monotonic() + left for left in pauses)])
            while self._goes_on() and (left_s := until_s - time.monotonic()) > 0:
                if await self._store.heard(min(left_s, _STOP_S)):
                    return

    def _serves(self, name: str) -> bool:
        return self._outboxes is None or name in self._outboxes or name.startswith(JOBS)

    def _lane(self, name: str) -> Lane:
        if name not in self._lanes:
            chosen_id = self._model._options.get("transactional_id")
            self._lanes[name] = (
                JobLane(self._store, name, self._jobs)
                if name.startswith(JOBS)
                else RecordLane(self._store, name, self._new_producer, chosen_id)
            )
        return self._lanes[name]

    def _new_producer(self, transactional_id: str) -> Any:
        model = self._model
        kind = next(
            each for each in type(model).__mro__ if each.__module__.startswith("logd_client.")
        )
        made: Any = object.__new__(kind)
        made._environment = model._environment
        own = {
            "transactional_id": transactional_id,
            "transaction_timeout_ms": min(model._options["transaction_timeout_ms"], _ROUND_MS),
            "acks": "all",
            "enable_idempotence": True,
            "key_serializer": None,
            "value_serializer": None,
        }
        made.__init__(**model._options | own)
        return made


def _job_sender(producer: Any) -> Lifecycle[JobSender]:
    environment, cluster = producer._environment, producer._appender.config.cluster
    names = SecurityOptions.__annotations__.keys() & producer._options.keys()
    security = {name: producer._options[name] for name in names}
    transport = environment.secured_transport(security, cluster.bootstrap_servers)

    def make(_call_soon: object) -> JobSender:
        clock, rng = environment.clock, environment.rng()
        return JobSender(AdminEngine(transport(), clock, rng, cluster), clock, rng)

    life: Lifecycle[JobSender] = environment.life("relay", make)
    life.needs_close = False
    return life
