"""The relay: moves the rows of outboxes to their topics and queues."""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Collection
from functools import partial
from typing import Any, Final

from logd_wire.errors import ClosedError, ErrorCode, FencedError, LogdError

from logd_client._core.refusals import is_refusal
from logd_client._sql.background import Background
from logd_client._sql.destination import Destination
from logd_client._sql.errors import (
    DatabaseError,
    DatabaseUnavailableError,
    OutboxDivergedError,
    is_conflict,
)
from logd_client._sql.job_publisher import JobPublisher
from logd_client._sql.pool import Pool
from logd_client._sql.publisher import Publisher, RetryState, is_about_row
from logd_client._sql.record_publisher import RecordPublisher
from logd_client._sql.rows import JOBS
from logd_client._sql.store import Overtaken, Store, logger

#: SQLite tells nobody of new rows, so a relay looks so often.
_POLL_S: Final = 0.01
#: The pause between looks at PostgreSQL while all senders are busy.
_BUSY_S: Final = 0.002
#: An idle relay notices a stop within so long.
_STOP_S: Final = 0.1
#: So often a relay looks whether another has taken over, and whether the cluster answers.
_CHECK_S: Final = 1.0
#: A database or cluster that has not answered for so long counts as unreachable.
_SILENT_S: Final = 5.0
#: How long the rows in hand may take after a signal.
STOP_TIMEOUT_S: Final = 20.0


class OutboxRelay:
    """One run of a relay, for the jobs and for the records of `outboxes` (None: of all).

    Its loop finds the outboxes that have rows, and each of those is sent in the background, so
    that none waits for another. `producer` only lends its options.
    """

    def __init__(
        self,
        pool: Pool,
        outboxes: Collection[str] | None,
        producer: Any,
        is_stopped: Callable[[], bool],
        *,
        standby: bool = False,
    ) -> None:
        self._pool, self._mode = pool, pool.mode
        #: The store of the publishers, and that of the loop, which waits on its connection.
        self._store = self._listener = Store(pool)
        self._outboxes, self._model, self._is_stopped = outboxes, producer, is_stopped
        self._is_standby = standby
        self._destination = Destination(producer, self._mode, self._check_running)
        self._jobs = self._destination.jobs
        self.publishers: dict[str, Publisher] = {}
        self._senders: dict[str, Background] = {}
        self._errors: list[Exception] = []
        self._heart = Background(self._mode, self._beat, self._errors)
        self._waiting: list[str] = []
        self._answered_s = dict.fromkeys(("database", "cluster"), float("-inf"))
        self._check_at_s = 0.0
        self._is_ending = False

    @property
    def sent(self) -> int:
        """The rows that it has moved."""
        return sum(publisher.sent for publisher in self.publishers.values())

    def unreachable(self) -> list[str]:
        """Which of "database" and "cluster" do not answer. Any thread may ask."""
        since_s = time.monotonic() - _SILENT_S
        return [what for what, at_s in self._answered_s.items() if at_s < since_s]

    def serves(self, name: str) -> bool:
        return self._outboxes is None or name in self._outboxes or name.startswith(JOBS)

    def _is_closed(self) -> bool:
        return bool(self._pool.closed or self._model._life.closed)

    def _goes_on(self) -> bool:
        return not (self._is_ending or self._errors or self._is_closed() or self._is_stopped())

    def _check_running(self) -> None:
        if not self._goes_on():
            raise ClosedError("the relay is stopped")

    async def run(self) -> None:
        """Raises FencedError, OutboxDivergedError, and what keeps it from the database or the
        cluster at its start."""
        try:
            if self._goes_on():
                await self._start()
                await self._work()
        except ClosedError:
            if self._goes_on():
                raise
        except asyncio.CancelledError:
            for task in (*self._senders.values(), self._heart):
                task.cancel()
            raise
        finally:
            self._is_ending = True
            try:
                async with self._mode.shield():
                    await self._hand_over()
            finally:
                async with self._mode.shield():
                    await self._close()
        if self._errors:
            raise self._errors[0]

    async def _start(self) -> None:
        self._listener = await self._store.for_relay()
        self._store = self._store.for_publishers()
        await self._destination.reach()
        for name in self._outboxes or ():
            self._add_publisher(name)
        what = "standing by for" if self._is_standby else "relaying from"
        logger.info("%s database %s", what, self._pool.source.where)

    async def _hand_over(self) -> None:
        for sender in self._senders.values():
            await sender.join()
        if "database" not in self.unreachable():
            with contextlib.suppress(LogdError):
                for publisher in self.publishers.values():
                    if isinstance(publisher, RecordPublisher):
                        await publisher.claim.release()

    async def _close(self) -> None:
        for pool in {self._store.pool, self._listener.pool} - {self._pool}:
            pool.close()
        self._jobs.close_later()
        for publisher in self.publishers.values():
            await publisher.close()
        await self._mode.until_closed(self._jobs)
        await self._heart.join()

    # ---- the loop ----------------------------------------------------------------------------

    async def _work(self) -> None:
        retry = RetryState("the relay")
        while self._goes_on():
            if retry.left_s:
                if self._is_check_due():
                    self._heart.wake()
                await self._mode.sleep(min(retry.left_s, _STOP_S))
                continue
            try:
                began_s = time.monotonic()
                self._waiting = list(filter(self.serves, await self._listener.waiting()))
                self._answered_s["database"] = now_s = time.monotonic()
                if self._is_check_due():
                    await self._check()
                await self._wait(now_s - began_s, has_woken=self._wake_senders())
                retry.end()
            except DatabaseUnavailableError as error:
                self._waiting = []
                retry.note(error)

    def _is_check_due(self) -> bool:
        if is_due := time.monotonic() >= self._check_at_s:
            self._check_at_s = time.monotonic() + _CHECK_S
        return is_due

    async def _check(self) -> None:
        self._heart.wake()
        await self._listener.tell_of_other_schemas()
        states = await self._listener.states()
        for name in filter(self.serves, states):
            self._add_publisher(name)
        for name, publisher in self.publishers.items():
            # A standby that is cut off from the cluster would take over in vain.
            may_act = publisher.is_active or not self._is_standby or not self.unreachable()
            if may_act and publisher.needs_step(states.get(name)):
                self._senders[name].wake()

    def _wake_senders(self) -> bool:
        """Return whether one of them was idle."""
        has_woken = False
        for name in self._waiting:
            self._add_publisher(name)
            if self.publishers[name].is_active or not self._is_standby:
                has_woken |= self._senders[name].wake()
        return has_woken

    async def _wait(self, look_s: float, *, has_woken: bool) -> None:
        """Wait for new rows. `look_s`: the time that the last look has taken."""
        if self._pool.is_sqlite:
            # With many outboxes a look is slow, and it keeps writers from their commits.
            await self._mode.sleep(_POLL_S + min(_STOP_S, look_s))
            return
        await self._store.vacuum(is_idle=not self._waiting)
        if self._waiting and not has_woken:
            # A busy sender finds its rows itself, so a look for each commit would be wasted.
            await self._mode.sleep(_BUSY_S)
        while self._goes_on() and (left_s := self._check_at_s - time.monotonic()) > 0:
            if await self._listener.heard(min(left_s, _STOP_S)):
                return

    def _add_publisher(self, name: str) -> None:
        if name not in self.publishers:
            self.publishers[name] = publisher = (
                JobPublisher(self._store, name, self._jobs, self._destination)
                if name.startswith(JOBS)
                else RecordPublisher(self._store, name, self._destination, standby=self._is_standby)
            )
            self._senders[name] = Background(
                self._mode, partial(self._send, publisher), self._errors
            )

    # ---- in the background -------------------------------------------------------------------

    async def _beat(self) -> None:
        """While the cluster answers, tell standbys that the waiting rows are looked after."""
        # The publishers and the loop warn of these failures.
        with contextlib.suppress(LogdError):
            await self._destination.reach()
            self._answered_s["cluster"] = time.monotonic()
            for publisher in map(self.publishers.get, self._waiting):
                if isinstance(publisher, RecordPublisher):
                    await publisher.claim.renew()

    async def _send(self, publisher: Publisher) -> None:
        """Give the publisher rounds until it has nothing to do."""
        with contextlib.suppress(ClosedError):
            while self._goes_on():
                began_s = time.monotonic()
                if publisher.retry.left_s:
                    await self._mode.sleep(min(publisher.retry.left_s, _STOP_S))
                elif not await self._step(publisher):
                    if publisher.is_blocked:
                        # Held rows slow each look down, and keep waking the publisher.
                        await self._mode.sleep(min(_CHECK_S, 10 * (time.monotonic() - began_s)))
                    return
                elif self._pool.is_sqlite:
                    # Writers get a turn at the lock.
                    await self._mode.sleep(_POLL_S)

    async def _step(self, publisher: Publisher) -> bool:
        """Return whether another step is due."""
        try:
            is_busy = await publisher.step()
        except Overtaken:
            return True
        except LogdError as error:
            if _ends_relay(error, publisher):
                raise
            publisher.retry.note(error)
            return True
        except Exception as error:
            if not is_conflict(error):
                raise
            return True
        publisher.retry.end()
        return is_busy


def _ends_relay(error: LogdError, publisher: Publisher) -> bool:
    if isinstance(error, DatabaseError | FencedError | ClosedError | OutboxDivergedError):
        return not isinstance(error, DatabaseUnavailableError)
    # These are about the transactional id or the cluster, and no row can go.
    return isinstance(publisher, RecordPublisher) and (
        is_refusal(error) or is_about_row(error) or error.code is ErrorCode.UNSUPPORTED_VERSION
    )
