"""One round of the writer, from its hand-over to its last answer.

    writer   write -> (decisions are written) -> the first sync
    loop        +-> `written`: followers are fed, the other syncs begin
                                                 +-> `done`: answers

The first sync is that of the journal, or of the first group of logs; in a round without operations,
of the ledger. The others run beside it. If nobody needs the round before its sync, the loop is
woken only for `done`.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from functools import partial
from typing import Any, Final

from logd_wire.limits import KIB

from logd.runtime.ports import Disk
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

#: A round computes more than it copies if it has so many batches within so many bytes.
_COMPUTED_BATCHES_MIN: Final = 16
_COMPUTED_BYTES_MAX: Final = 512 * KIB

_NOTHING: Final = Written(None)


class Rounds:
    """Runs one round at a time. Implements `WriteJob`: only `write` runs on the writer's thread.

    `on_durable` gets each new durable end. `on_end` is called when no work of the round is left on
    any thread. After a `failure` nothing is answered, and `operations` keeps those of its round.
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
        #: The bytes that it left above the free-space floor.
        self.room = 0
        self._on_durable = on_durable
        self._on_end = on_end
        self.failure: BaseException | None = None
        #: The node has given the writer up: whatever a thread still reports is dropped.
        self.is_stopped = False
        self.computes = False
        self.operations: Sequence[Operation] = ()
        #: Those of them that the next `write` does.
        self._unwritten: Sequence[Operation] = ()
        self._written = _NOTHING
        self._deciding: Mapping[WrittenLog, Decide] = {}
        self._is_announced = False
        #: Copies outside the journal wait for all syncs, so that their positions share a frame.
        self._copies: list[Operation] = []
        #: Work under way on any thread; the part of it that copies wait for.
        self._under_way = self._for_logs = 0

    def begin(
        self, operations: Sequence[Operation], due: dict[LogKey, int] | None, *, may_decide: bool
    ) -> None:
        """`due`: lines for the ledger. `may_decide`: one of the logs has a `decider`."""
        self.operations = self._unwritten = operations
        self._begun_ms = self._now_ms()
        self._written = Written(due)
        self._deciding = deciding_logs(operations) if may_decide else {}
        self._is_announced = False
        self._under_way = self._for_logs = 1
        batches = size = 0
        for each in operations:
            batches += each.count
            size += each.size
        self.computes = batches >= _COMPUTED_BATCHES_MIN and size <= _COMPUTED_BYTES_MAX
        self._disk.write_then_sync(self)

    def write(self) -> tuple[Callable[[], None] | None, bool]:
        written = self._written
        try:
            self.writing.write(written, self._unwritten)
            if self._deciding:
                return None, False
            self.writing.prepare(written)
        except Exception as error:
            self.failure = self.failure or error
            return None, False
        self.room = written.room
        points = written.points
        if written.journaled:
            sync = written.frame.run if written.frame else None
            return sync, written.is_awaited or written.ledger_dirty or bool(points)
        if written.ledger_dirty and not self.operations:
            written.ledger_dirty = False
            return self.writing.ledger.sync, False
        sync = _sync_of(points[::SYNC_GROUPS_MAX])
        return sync, written.is_awaited or written.ledger_dirty or len(points) > 1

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
        self._count_off(for_logs=True)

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
        self._is_announced = True
        self._tell_listeners()
        if self.failure is not None:
            return
        written = self._written
        logs, late = written.logs, []
        for target in logs:
            # Before the sync: followers write and sync theirs at the same time.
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
            self._sync_groups(written.points, 0 if written.journaled else 1)
        if late:
            # Their topics changed to flush=batch after the writer had looked.
            self._beside(self._disk.write(partial(prepare_syncs, late)), self._sync_groups)
        if written.ledger_dirty:
            self._beside(self._disk.sync(self.writing.ledger.sync), None)

    def _sync_groups(self, points: Points, first: int = 0) -> None:
        for number in range(first, min(len(points), SYNC_GROUPS_MAX)):
            self._sync_group(points[number::SYNC_GROUPS_MAX])

    def _sync_group(self, group: Points) -> None:
        if (sync := _sync_of(group)) is None:
            self._complete(group)
        else:
            self._beside(self._disk.sync(sync), lambda _: self._complete(group))

    def _beside(self, work: Awaitable[Any], then: Callable[[Any], None] | None) -> None:
        """Let the round wait for work on another thread. `then` gets its result; None: no log
        depends on it."""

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
            self._count_off(for_logs=then is not None)

        self._under_way += 1
        self._for_logs += then is not None
        asyncio.ensure_future(work).add_done_callback(ended)

    def _complete_first(self) -> None:
        written = self._written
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

    def _count_off(self, *, for_logs: bool) -> None:
        self._for_logs -= for_logs
        if self._copies and not self._for_logs and self.failure is None:
            copies, self._copies = self._copies, []
            try:
                for operation in copies:
                    operation.answer()
            except Exception as error:
                self.failure = error
        self._under_way -= 1
        if not self._under_way:
            if self.failure is None:
                # An idle writer keeps no batch in memory.
                self.operations = self._unwritten = ()
                self._written = _NOTHING
            self._on_end()


def _sync_of(points: Points) -> Callable[[], None] | None:
    dirty = [point for _, point in points if point is not None]
    return partial(run_all, dirty) if dirty else None
