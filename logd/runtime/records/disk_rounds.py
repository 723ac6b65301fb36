"""One round of the writer, from its plan to its last answer.

    loop   plan ->                                   -> apply, answer
    disk           write the runs, sync the frame

If followers or a queue's decision need the batches before the sync, the runs and the frame are two
such steps. What the loop cannot plan, such as a roll or a large batch, runs as Python on the
writer's thread, up to the first sync: that of the journal, of the first group of logs, or of the
ledger. Other syncs run beside it. docs/internals/write-path.md lists what a round guarantees.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Mapping, Sequence
from dataclasses import dataclass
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
from logd.runtime.records.ledger_writer import LedgerWriter
from logd.runtime.write_list import WriteList
from logd.storage import LogKey

#: Syncs of a round that run in parallel. Further logs share a hand-over to a thread with others.
SYNC_GROUPS_MAX: Final = 16

#: A round with at least so many batches in at most so many bytes spends its time in Python, and
#: not in system calls. It sets `WriteJob.computes`, because the loop could not run beside it.
_COMPUTED_BATCHES_MIN: Final = 16
_COMPUTED_BYTES_MAX: Final = 512 * KIB

_NO_SYNC: Final[AfterWrite] = (None, False)


@dataclass(slots=True)
class RoundContext:
    """What all rounds of a driver work with."""

    disk: Disk
    writing: Writing
    ledger_writer: LedgerWriter
    queue: DiskQueue
    now_ms: Callable[[], int]
    #: Gets each new durable end.
    on_durable: Callable[[WrittenLog, int], None]
    #: Called when no work of a round is left on any thread.
    on_end: Callable[[], None]


class Round:
    """Operations that are written, synced and answered together.

    It implements `WriteJob`: `write` runs on the writer's thread, and all else on the loop.
    After a `failure` nothing is answered, and `operations` stays, so that the driver can tell their
    clients that the outcome is unknown.
    """

    def __init__(
        self, context: RoundContext, operations: Sequence[Operation], due: dict[LogKey, int] | None
    ) -> None:
        """`due` has the durable ends of earlier rounds, for the ledger."""
        self._context = context
        self._disk, self._writing = context.disk, context.writing
        self._begun_ms = context.now_ms()
        #: From its beginning to the news of its last sync.
        self.took_ms = 0
        self.failure: BaseException | None = None
        #: The node has given the writer up: whatever a thread still reports is dropped.
        self.is_stopped = False
        self.operations = operations
        #: What the next step writes, and what listeners hear of next: all operations at first,
        #: then the decisions alone.
        self._unwritten = self._untold = operations
        #: A planned write of `_unwritten` has failed or was short, so it must not be planned again.
        self._is_partly_written = False
        self._written = Written(due)
        #: The queues that lease this round's new jobs before its sync, so that one sync serves
        #: both the job and its lease.
        self._deciding: Mapping[WrittenLog, Decide] = {}
        self._is_announced = False
        #: A follower's appends to logs that are synced directly. They are answered together after
        #: the last sync of a log, so that one frame reports all their new ends to the leader.
        self._copies: list[Operation] = []
        #: The tasks of this round that have not ended: the write with its first sync, and each one
        #: that `_run_beside` has started. The round ends when none is left.
        self._tasks = 1
        #: How many of these tasks make a log durable. The sync of the ledger does not, so
        #: `_copies` need not wait for it.
        self._log_tasks = 1

    def begin(self, *, may_decide: bool) -> None:
        """`may_decide`: one of the logs has a `decider`. Without it, none is searched for."""
        if may_decide:
            self._deciding = deciding_logs(self.operations)
        self._hand_over()

    def _hand_over(self) -> None:
        """Give the disk the next step: as a planned list if possible, or else as `write`."""
        written, ledger_writer = self._written, self._context.ledger_writer
        if written.due and ledger_writer.is_busy:
            # The ledger must not fall further behind.
            self._after_ledger(self._hand_over)
            return
        runs = self._writing.plan(written, self._unwritten)
        if runs and (self._deciding or written.is_awaited):
            self._disk.write_then_sync(WriteList([*runs.values()], None, self._apply))
        elif runs is not None and (frame := self._writing.plan_frame(written, runs)):
            written.frame, written.journaled = frame, [*written.logs]
            self._disk.write_then_sync(WriteList([*runs.values()], frame, self._apply))
            if written.due:
                due, written.due = written.due, None
                ledger_writer.begin(due, self._begun_ms)
            if not runs:
                self.written()
        else:
            self._write_on_thread()

    def _write_on_thread(self) -> None:
        self._writing.give_up_plans(self._written)
        if self._context.ledger_writer.is_busy:
            self._after_ledger(self._write_on_thread)
        else:
            self._disk.write_then_sync(self)

    def _after_ledger(self, step: Callable[[], None]) -> None:
        """Take a step once the ledger's background write has succeeded."""

        def resume() -> None:
            if self.is_stopped or self.failure is not None:
                self.done(None)
                return
            try:
                step()
            except Exception as error:
                self.done(error)

        self._context.ledger_writer.when_idle(resume)

    def _apply(self, executed: WriteList, error: BaseException | None) -> None:
        if self.is_stopped:
            return
        written = self._written
        try:
            if error is None and self.failure is None:
                if not executed.is_whole:
                    self._is_partly_written = True
                    written.frame, written.journaled = None, ()
                    self._write_on_thread()
                    return
                self._writing.apply(written, self._unwritten)
                self._unwritten = ()
                if executed.frame is not None:
                    executed.frame.track()
                elif written.logs and not self._deciding:
                    self._hand_over()
                    return
        except Exception as broken:
            error = broken
        self.done(error)

    @property
    def computes(self) -> bool:
        return (
            sum(each.count for each in self._unwritten) >= _COMPUTED_BATCHES_MIN
            and sum(each.size for each in self._unwritten) <= _COMPUTED_BYTES_MAX
        )

    def write(self) -> AfterWrite:
        """Perform the operations, and choose the sync that this thread runs itself."""
        written = self._written
        try:
            if self._is_partly_written:
                self._is_partly_written = False
                self._writing.perform(written, self._unwritten)
            else:
                self._writing.write(written, self._unwritten)
            if self._deciding:
                # The queues decide on the loop. `done` goes on with their decisions.
                return _NO_SYNC
            self._writing.prepare(written)
        except Exception as error:
            self.failure = self.failure or error
            return _NO_SYNC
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
            return self._writing.ledger.sync, False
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
            self.took_ms = self._context.now_ms() - self._begun_ms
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
        self._unwritten = self._untold = self._context.queue.take_decisions(deciding)
        self.operations = [*self.operations, *self._unwritten]
        self._hand_over()

    def _tell_listeners(self) -> None:
        for operation, refusal in self._written.refused:
            operation.fail(refusal)
        if self.failure is None:
            announce_appends(self._untold)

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
            self._run_beside(self._disk.sync(self._writing.ledger.sync), None)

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
            self.took_ms = self._context.now_ms() - self._begun_ms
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
            self._context.on_durable(target, target.log.complete_staged())
            target.published()
            for operation in written.logs[target]:
                operation.answer()

    def _complete(self, points: Points) -> None:
        for target, point in points:
            if point is not None:
                target.log.complete_sync(point)
                self._context.on_durable(target, target.log.durable_end)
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
                self.operations = self._unwritten = self._untold = ()
                self._written = Written(None)
            self._context.on_end()


def _sync_of(points: Points) -> Callable[[], None] | None:
    dirty = [point for _, point in points if point is not None]
    return partial(run_all, dirty) if dirty else None
