"""One round of the writer, from its hand-over to its last answer.

    writer   write -> (decisions are written) -> the first sync
    loop        +-> `written`: followers are fed, the other syncs begin
                                                 +-> `done`: answers

The first sync is that of the journal, or of the first group of logs; in a round without operations,
of the ledger. The others run beside it. If nobody needs the round before its sync, the loop is
woken only for `done`. docs/internals/invariants.md lists what a round guarantees.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from logd_wire.limits import KIB

from logd.runtime.ports import AfterWrite, Disk
from logd.runtime.records.disk_operations import (
    Decide,
    Operation,
    WrittenLog,
    announce_appends,
    deciding_logs,
)
from logd.runtime.records.disk_queue import DiskQueue
from logd.runtime.records.disk_writing import Points, Writing, Written, prepare_syncs, run_all
from logd.storage import LogKey

#: Syncs of a round that run in parallel. Further logs share a hand-over to a thread with others.
SYNC_GROUPS_MAX: Final = 16

#: A round with at least so many batches in at most so many bytes spends its time in Python, and
#: not in system calls. It sets `WriteJob.computes`, because the loop could not run beside it.
_COMPUTED_BATCHES_MIN: Final = 16
_COMPUTED_BYTES_MAX: Final = 512 * KIB

_NOTHING: Final = Written(None)
_NO_SYNC: Final[AfterWrite] = (None, False)


class Rounds:
    """The state of the one round that is under way.

    It implements `WriteJob`: `write` runs on the writer's thread, and all else on the loop.
    `on_durable` gets each new durable end. `on_end` is called when no work of the round is left on
    any thread. After a `failure` nothing is answered, and `operations` keeps those of the failed
    round, so that the driver can tell their clients that the outcome is unknown.
    """

    def __init__(
        self,
        disk: Disk,
        writing: Writing,
        queue: DiskQueue,
        *,
        now_ms: Callable[[], int],
        on_durable: Callable[[WrittenLog, int], None],
        on_end: Callable[[], None],
    ) -> None:
        self._disk = disk
        self.writing = writing
        self._queue = queue
        self._now_ms = now_ms
        #: How long the last round took from its hand-over to the news of its last sync.
        self.took_ms = self._begun_ms = 0
        #: The bytes that the last round left above the free-space floor.
        self.room = 0
        self._on_durable = on_durable
        self._on_end = on_end
        self.failure: BaseException | None = None
        #: The node has given the writer up: whatever a thread still reports is dropped.
        self.is_stopped = False
        self.computes = False
        self.operations: Sequence[Operation] = ()
        #: The operations that the next `write` performs: all at first, then the decisions alone.
        self._unwritten: Sequence[Operation] = ()
        self._written = _NOTHING
        #: The queues that lease this round's new jobs before its sync, so that one sync serves
        #: both the job and its lease.
        self._deciding: Mapping[WrittenLog, Decide] = {}
        self._is_announced = False
        #: A follower's appends to logs that are synced directly. They are answered together after
        #: the last sync of a log, so that one frame reports all their new ends to the leader.
        self._copies: list[Operation] = []
        #: The tasks of this round that have not ended: the write with its first sync, and each one
        #: that `_run_beside` has started. The round ends when none is left.
        self._tasks = 0
        #: How many of these tasks make a log durable. The sync of the ledger does not, so
        #: `_copies` need not wait for it.
        self._log_tasks = 0

    def begin(
        self, operations: Sequence[Operation], due: dict[LogKey, int] | None, *, may_decide: bool
    ) -> None:
        """Hand a round to the writer's thread.

        `due` has the durable ends of earlier rounds, for the ledger. `may_decide` says that one of
        the logs has a `decider`; without it the operations are not searched for one.
        """
        assert not self._tasks and not self._copies, "a round begins after the last one has ended"
        self.operations = self._unwritten = operations
        self._begun_ms = self._now_ms()
        self._written = Written(due)
        self._deciding = deciding_logs(operations) if may_decide else {}
        self._is_announced = False
        self._tasks = self._log_tasks = 1
        batches = size = 0
        for each in operations:
            batches += each.count
            size += each.size
        self.computes = batches >= _COMPUTED_BATCHES_MIN and size <= _COMPUTED_BYTES_MAX
        self._disk.write_then_sync(self)

    def write(self) -> AfterWrite:
        """Perform the operations, and choose the sync that this thread runs itself."""
        written = self._written
        try:
            self.writing.write(written, self._unwritten)
            if self._deciding:
                # The queues decide on the loop. `done` calls this again with their decisions.
                return _NO_SYNC
            self.writing.prepare(written)
        except Exception as error:
            self.failure = self.failure or error
            return _NO_SYNC
        self.room = written.room
        points = written.points
        # Waking the loop during the sync costs a change of threads. It pays only if somebody waits
        # for the write itself, or if there are other syncs, which only the loop can start.
        wakes_loop = written.is_awaited or written.ledger_dirty
        if written.journaled:
            sync = written.frame.run if written.frame else None
            return sync, wakes_loop or bool(points)
        if written.ledger_dirty and not self.operations:
            # The round exists for the ledger alone, so that sync is its first and only one.
            written.ledger_dirty = False
            return self.writing.ledger.sync, False
        sync = _sync_of(points[::SYNC_GROUPS_MAX])
        return sync, wakes_loop or len(points) > 1

    def written(self) -> None:
        if not self.is_stopped:
            try:
                self._announce()
            except Exception as error:
                self.failure = self.failure or error

    def done(self, error: BaseException | None) -> None:
        if self.is_stopped:
            return
        try:
            self.failure = self.failure or error
            if self._deciding and self.failure is None:
                self._tell_listeners()
                self._write_decisions()
                return
            self.took_ms = self._now_ms() - self._begun_ms
            if not self._is_announced:
                self._announce()
            if self.failure is None:
                self._complete_first()
        except Exception as broken:
            self.failure = self.failure or broken
        self._end_task(is_for_logs=True)

    def _write_decisions(self) -> None:
        """Add what the logs' owners decide to the round, and let it go on to its sync."""
        deciding, self._deciding = self._deciding, {}
        for decide in deciding.values():
            decide()
        self._unwritten = self._queue.take_decisions(deciding)
        self.operations = [*self.operations, *self._unwritten]
        self._disk.write_then_sync(self)

    def _tell_listeners(self) -> None:
        for operation, refusal in self._written.refused:
            operation.fail(refusal)
        if self.failure is None:
            announce_appends(self._unwritten)

    def _announce(self) -> None:
        """Pass on what is written, answer what needs no sync, and begin the other syncs."""
        assert not self._is_announced, "listeners hear of each batch once"
        self._is_announced = True
        self._tell_listeners()
        if self.failure is not None:
            return
        written = self._written
        logs, late = written.logs, []
        for target in logs:
            # Followers get the batches before this node's sync ends, so that all syncs overlap.
            target.written()
        direct = dict(written.points)
        for operation in self.operations:
            log = operation.target
            if log is None or not operation.waits_for_sync:
                operation.answer()
                continue
            if log not in logs:
                late.append(log)
                logs[log] = []
            (self._copies if operation.is_copy and log in direct else logs[log]).append(operation)
        if written.points:
            # The writer's thread syncs group 0 itself, unless it syncs the journal.
            self._sync_groups(written.points, 0 if written.journaled else 1)
        if late:
            # These topics changed to flush=batch after the write, so no sync is prepared for them.
            self._run_beside(self._disk.write(partial(prepare_syncs, late)), self._sync_groups)
        if written.ledger_dirty:
            self._run_beside(self._disk.sync(self.writing.ledger.sync), None)

    def _sync_groups(self, points: Points, first: int = 0) -> None:
        for number in range(first, min(len(points), SYNC_GROUPS_MAX)):
            self._sync_group(points[number::SYNC_GROUPS_MAX])

    def _sync_group(self, group: Points) -> None:
        if (sync := _sync_of(group)) is None:
            self._complete(group)
        else:
            self._run_beside(self._disk.sync(sync), lambda _: self._complete(group))

    def _run_beside(self, work: Awaitable[Any], then: Callable[[Any], None] | None) -> None:
        """Keep the round open until `work` has ended on another thread.

        `then` gets its result, unless the round has failed. It is None if no log waits for it.
        """
        is_for_logs = then is not None

        def ended(future: asyncio.Future[Any]) -> None:
            if future.cancelled():
                return
            error = future.exception()
            if self.is_stopped:
                return
            self.failure = self.failure or error
            self.took_ms = self._now_ms() - self._begun_ms
            try:
                if then is not None and self.failure is None:
                    then(future.result())
            except Exception as broken:
                self.failure = broken
            self._end_task(is_for_logs=is_for_logs)

        self._tasks += 1
        if is_for_logs:
            self._log_tasks += 1
        asyncio.ensure_future(work).add_done_callback(ended)

    def _complete_first(self) -> None:
        """Publish and answer what the sync on the writer's thread has made durable."""
        written = self._written
        assert written.frame is None or written.frame.done, "an answer follows its frame's sync"
        if not written.journaled:
            self._complete(written.points[::SYNC_GROUPS_MAX])
        for target in written.journaled:
            self._on_durable(target, target.log.complete_staged())
            target.published()
            for operation in written.logs[target]:
                operation.answer()

    def _complete(self, points: Points) -> None:
        for target, point in points:
            if point is not None:
                target.log.complete_sync(point)
                self._on_durable(target, target.log.durable_end)
            target.published()
            for operation in self._written.logs[target]:
                operation.answer()

    def _end_task(self, *, is_for_logs: bool) -> None:
        """Answer the copies after the last sync of a log, and end the round after its last task."""
        if is_for_logs:
            self._log_tasks -= 1
        if self._copies and not self._log_tasks and self.failure is None:
            copies, self._copies = self._copies, []
            try:
                for operation in copies:
                    operation.answer()
            except Exception as error:
                self.failure = error
        self._tasks -= 1
        if not self._tasks:
            if self.failure is None:
                # An idle writer keeps no batch in memory.
                self.operations = self._unwritten = ()
                self._written = _NOTHING
            self._on_end()


def _sync_of(points: Points) -> Callable[[], None] | None:
    dirty = [point for _, point in points if point is not None]
    return partial(run_all, dirty) if dirty else None
