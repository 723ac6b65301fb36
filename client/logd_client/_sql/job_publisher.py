"""Relays the jobs of one queue.

A transaction cannot write to a queue, and a queue forgets ids. So a round first notes in the
database which rows form which batch, with its producer id and sequence. Whoever finds such a note
sends the same batches, and the leader stores each once. Any number of relays may do that.
After a pause the leader may have forgotten the producer, so the queue's log is searched first.
"""

from __future__ import annotations

import time
from typing import Final

from logd_wire.errors import ConfigError, LogdError, OutOfOrderSequenceError

from logd_client._engine.jobs.envelope import NewJob
from logd_client._engine.jobs.planned_jobs import JobSender, Planned
from logd_client._runtime import Lifecycle
from logd_client._sql.destination import Destination
from logd_client._sql.publisher import Publisher, is_about_row
from logd_client._sql.reconciling import delete_sent_rows, find_sent_rows
from logd_client._sql.rows import Row
from logd_client._sql.store import Checkpoint, Overtaken, State, Store, logger

#: A note that is found this long after the relay's last round may be of any age.
_PAUSE_S: Final = 60.0


class JobPublisher(Publisher):
    """The outbox of a queue. With `destination` it skips jobs that the queue's log has."""

    def __init__(
        self,
        store: Store,
        outbox: str,
        life: Lifecycle[JobSender],
        destination: Destination | None = None,
    ) -> None:
        super().__init__(store, outbox)
        self._life, self._run = life, store.pool.mode.run
        self._cluster_id = ""
        self._destination = destination
        #: Nothing in the cluster tells that the database went back, so every start compares.
        self._has_compared = False
        self._version = -1
        self._sent_at_s = float("-inf")

    async def step(self) -> bool:
        store, outbox = self._store, self._outbox
        self._cluster_id = self._cluster_id or await self._run(self._life, self._life.use().reach())
        state = await store.state(outbox)
        if state is None:
            await store.take(outbox, "", "")
            return True
        if state.version < self._version:
            self._has_compared = False
        self._version = state.version
        if state.checkpoint.cluster not in ("", self._cluster_id):
            # In this cluster a noted producer id may be another producer's, and the leader would
            # drop the batch as a repeat.
            logger.warning("outbox %r has sent its earlier jobs to another cluster", outbox)
            await store.change(state._replace(checkpoint=Checkpoint()), None)
        elif state.pending is not None:
            plan = [Planned(**each) for each in state.pending]
            rows = await store.rows(outbox, [each for batch in plan for each in batch.rows])
            if await store.state(outbox) != state:
                # Some rows may be gone, and the others be in a later plan.
                raise Overtaken
            await self._send(state, plan, await self._unsent(plan, rows))
        elif self._destination is not None and not self._has_compared:
            await self._compare(self._destination, state)
        elif rows := await store.oldest(outbox, self._count):
            await self._plan(state, {row.id: row.outgoing() for row in rows})
        else:
            return False
        return True

    async def _unsent(self, plan: list[Planned], rows: list[Row]) -> dict[int, NewJob]:
        """The jobs of a note, without the batches that are found whole in the queue's log."""
        stored: set[int] = set()
        if self._destination is not None and time.monotonic() - self._sent_at_s > _PAUSE_S:
            found = await find_sent_rows(self._destination, rows)
            stored.update(*(batch.rows for batch in plan if found.issuperset(batch.rows)))
        return {row.id: row.outgoing() for row in rows if row.id not in stored}

    async def _compare(self, destination: Destination, state: State) -> None:
        try:
            await delete_sent_rows(destination, self._store, state, is_strict=False)
        except Overtaken:
            # A relay that is sending has compared before.
            now = await self._store.state(self._outbox)
            self._has_compared = now is not None and now.pending is not None
        else:
            self._has_compared = True

    async def _plan(self, state: State, jobs: dict[int, NewJob]) -> None:
        sender = self._life.use()
        try:
            plan = await self._run(self._life, sender.plan(jobs))
        except LogdError as error:
            if not (is_about_row(error) or isinstance(error, ConfigError)):
                raise
            self._count = 1
            await self._store.change(state, None, refused={next(iter(jobs)): error})
            return
        if (planned := sum(len(batch.rows) for batch in plan)) < len(jobs):
            # Reading far more than a round takes would cost most of the time.
            self._count = planned
        state = state._replace(checkpoint=Checkpoint(cluster=self._cluster_id))
        try:
            state = await self._store.change(state, [batch._asdict() for batch in plan])
        except Overtaken:
            await self._run(self._life, sender.take_back(plan))
            raise
        await self._send(state, plan, jobs)

    async def _send(self, state: State, plan: list[Planned], jobs: dict[int, NewJob]) -> None:
        errors = await self._run(self._life, self._life.use().send(plan, jobs))
        sent: list[int] = []
        refused: dict[int, LogdError] = {}
        for batch, error in zip(plan, errors, strict=True):
            if error is None:
                sent += batch.rows
            elif isinstance(error, OutOfOrderSequenceError):
                # It is not stored under this number. The next round gives its rows another.
                continue
            elif not is_about_row(error):
                raise error
            elif len(batch.rows) > 1:
                self._count = len(batch.rows) // 2
            else:
                refused[batch.rows[0]] = error
        await self._store.change(state, None, sent=sent, refused=refused)
        self._sent_at_s = time.monotonic()
        if any(errors):
            self.sent += len(sent)
        else:
            self._note_sent(len(sent))
