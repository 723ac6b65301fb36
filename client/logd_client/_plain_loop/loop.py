"""Keeps the commits of a group's consumer behind the work of those who read without `run`.

A record is finished when its own caller reads again, what that has sent meanwhile is stored, and
the transactions around it are committed. All of this is looked at when a read passes the outlet.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable
from contextlib import ExitStack
from typing import TYPE_CHECKING

from logd_wire import Outlet
from logd_wire.batch import INT64_MAX
from logd_wire.errors import ConfigError

from logd_client._core.consumer.fetcher import Only, Records
from logd_client._core.consumer.partition_reader import PartitionReader
from logd_client._core.consumer.unstored import SENDS_WAIT_SECONDS, BatchSends
from logd_client._executors import tracking_sends
from logd_client._plain_loop.callers import Caller, Turn, known_caller
from logd_client._plain_loop.collected import Collected
from logd_client._plain_loop.transaction_inputs import Block, TransactionInputs
from logd_client._plain_loop.unowned import UnownedHold

if TYPE_CHECKING:
    from logd_client._core.producer.batch import ProducerBatch
    from logd_client._engine.consumer.engine import ConsumerEngine


class PlainLoop:
    """The `ReadWatch` of one consumer. `new_caller` makes the caller of a context without one."""

    def __init__(self, engine: ConsumerEngine, new_caller: Callable[[], Caller]) -> None:
        group = engine.config.group
        assert group is not None
        self._is_automatic = group.auto_commit
        self._fetcher, self._state = engine.fetcher, engine.fetcher.state
        self._reading = engine.reading
        self._reading.sends_wait_s = min(SENDS_WAIT_SECONDS, group.rebalance_timeout_ms / 4000)
        self._new_caller = new_caller
        self.inputs = TransactionInputs(engine.reading, engine.fetcher)
        self.unowned = self._reading.unowned = UnownedHold(
            lambda: list(self._state.readers.values()), engine.clock.monotonic_ms, self._interrupt
        )
        #: Who has records of each partition, and the first offset that its last turn has got.
        self._holders: dict[PartitionReader, tuple[Caller, int]] = {}
        #: The turns that have ended, and whose sends are not all stored.
        self.storing: dict[Turn, None] = {}
        self._failed: list[Turn] = []
        #: Of the last `read_to_end`, until the application commits by itself.
        self.collected: Collected | None = None
        self._event_loop: asyncio.AbstractEventLoop | None = None
        self._tracking = ExitStack()
        self.is_closed = False

    def outlet_of(self, caller: Caller) -> Outlet:
        if (outlet := caller.outlets.get(self)) is None:
            outlet = caller.outlets[self] = self._fetcher.new_outlet()
            if isinstance(task := caller.owner, asyncio.Task) and not self.is_closed:
                self._track_executors(task.get_loop())
        return outlet

    def _track_executors(self, loop: asyncio.AbstractEventLoop) -> None:
        if loop is not self._event_loop:
            self._event_loop = loop
            self._tracking.close()
            self._tracking.enter_context(tracking_sends(loop))

    # ---- reads ---------------------------------------------------------------------------------

    @property
    def has_failure(self) -> bool:
        return bool(self._failed) or self.unowned.is_overdue

    def begin_read(self, only: Only) -> None:
        caller = known_caller() or self._new_caller()
        if self._is_automatic:
            for reader, (holder, first) in list(self._holders.items()):
                if holder.owner is not caller.owner and (only is None or reader.tp in only):
                    self._take_over(reader, holder, first)
        self.settle()
        if (outlet := self.outlet_of(caller)) is not self._fetcher.outlet:
            self._fetcher.shut_outlet()
            self._fetcher.outlet = outlet

    def _take_over(self, reader: PartitionReader, holder: Caller, first: int) -> None:
        """Raise ConfigError if another's read would finish a record that `holder` may work on."""
        if self._state.in_hand.get(reader, True) or reader.finished == reader.position:
            return
        if isinstance(task := holder.owner, asyncio.Task) and task.done():
            if task.cancelled() or task.exception() is not None:
                self._reading.return_to(reader, _unfinished(reader))
            return
        with self._state.lock:
            # Threads that share one iterator have finished each other's records since then.
            reader.finished = min(_unfinished(reader), first)
        raise ConfigError(
            f"another thread or task has an unfinished record of {reader.tp.topic}"
            f"[{reader.tp.partition}], which this read would commit",
            hint="use run(handler, concurrency=N), a consumer for each, or "
            "enable_auto_commit=False; commit() hands a consumer over",
        )

    def end_read(self, found: Records, *, one_by_one: bool) -> None:
        caller = known_caller()
        assert caller is not None
        if found and self._is_automatic and not (self.unowned.is_open or self.is_closed):
            self.unowned.open()
        holders, in_hand, marked = self._holders, self._state.in_hand, None
        others = [holders.pop(each)[0] for each in list(holders) if each not in in_hand]
        for tp, records in found.items():
            if (reader := self._state.readers.get(tp)) is not None and not in_hand.get(reader):
                if reader in holders:
                    others.append(holders[reader][0])
                holders[reader], marked = (caller, records[0].offset), reader
                self.inputs.note_read(reader, records[0].offset)
                self.unowned.note_read(reader, records[0].offset)
        for other in others:
            if other is not caller:
                other.next_turn()
        caller.next_turn(marked if one_by_one else None)

    def on_batch(self, reader: PartitionReader, first: int) -> None:
        self.unowned.close()
        self.inputs.note_read(reader, first)

    def on_seek(self) -> None:
        for holder, _ in list(self._holders.values()):
            holder.drop_marks()

    def on_transaction(self, block: Block, caller: Caller) -> None:
        """A new transaction stands for the records that `caller` has, and has not finished."""
        held = (each for each, (holder, _) in list(self._holders.items()) if holder is caller)
        firsts = {each: _unfinished(each) for each in held if each.finished != each.position}
        self.inputs.enter(block, firsts | (self.collected.firsts() if self.collected else {}))

    # ---- sends ---------------------------------------------------------------------------------

    def join(self, turn: Turn, caller: Caller, marked: PartitionReader | None) -> bool:
        """Let the sends of a new turn cap the commits. False: they concern no record of ours."""
        # Who commits by hand may have collected records for the sends.
        is_concerned = not self._is_automatic
        for reader, (holder, _) in list(self._holders.items()):
            if holder is caller:
                first = _unfinished(reader)
                last = INT64_MAX if reader is marked else first
                turn.calls[reader] = call = BatchSends(first, last, turn.sends)
                reader.unstored.turns[call], is_concerned = None, True
        if is_concerned:
            turn.loops.append(self)
        return is_concerned

    def on_failed(self, turn: Turn) -> None:
        """On any thread: a send of a turn that has ended has failed."""
        if turn not in self.storing:
            return
        with self._state.lock:
            self._failed.append(turn)
            self._interrupt()

    def _interrupt(self) -> None:
        self._fetcher.shut_outlet()
        self._state.notify()

    def settle(self) -> None:
        """Go back for aborted transactions and failed sends. Raises the error of such a send."""
        self.inputs.repeat_aborted()
        if self._failed:
            self._repeat_failed(self._failed.copy())
        if self.unowned.is_overdue and (error := self.unowned.repeat_failed(self._go_back)):
            raise error.with_traceback(None)

    def _go_back(self, reader: PartitionReader, offset: int) -> None:
        if self._reading.return_to(reader, offset) and reader in self._holders:
            self._holders[reader][0].drop_marks()

    def sends_before_commit(self) -> list[ProducerBatch]:
        """The batches that a commit by the application has to wait for."""
        return [batch for turn in self._turns() for batch in turn.sends.pending()]

    def check_before_commit(self) -> None:
        """Raise the error of a failed send, once `sends_before_commit` have their outcomes."""
        self.inputs.before_commit()
        try:
            self._repeat_failed(self._turns())
        except Exception:
            if not self._is_automatic:
                self._reading.go_back()
            raise

    def committing(self) -> None:
        """Later sends no longer stand for the records that the application has just finished."""
        if (caller := known_caller()) is not None and self in caller.turn.loops:
            caller.next_turn()

    def _turns(self) -> list[Turn]:
        caller = known_caller()
        return [*self.storing, *([caller.turn] if caller and self in caller.turn.loops else ())]

    def _repeat_failed(self, turns: Iterable[Turn]) -> None:
        error = None
        for turn in turns:
            if turn in self._failed:
                self._failed.remove(turn)
            is_ours = not turn.calls or any(map(self._is_assigned, turn.calls))
            if is_ours and (failures := turn.sends.failures()):
                error = error or next(iter(failures.values()))
            elif turn in self.storing and not turn.sends.pending():
                # The program has looked at the result since, or the partition has gone.
                self._forget(turn)
        if error is None:
            return
        for holder in {holder for holder, _ in self._holders.values()} | {known_caller()}:
            if holder is not None:
                holder.next_turn()
        for reader in self._reading.with_unstored(None):
            self._reading.repeat_unstored(reader)
        for turn in list(self.storing):
            turn.sends.take_charge()
            self._forget(turn)
        self._failed.clear()
        raise error.with_traceback(None)

    def _forget(self, turn: Turn) -> None:
        self.storing.pop(turn, None)
        for reader in filter(self._is_assigned, turn.calls):
            reader.unstored.turns.pop(turn.calls[reader], None)

    def _is_assigned(self, reader: PartitionReader) -> bool:
        return self._state.readers.get(reader.tp) is reader

    def close(self) -> None:
        """No later send is the output of a record."""
        self.is_closed = True
        self._tracking.close()
        self.unowned.close()
        for holder in {holder for holder, _ in list(self._holders.values())} | {known_caller()}:
            if holder is not None and self in holder.outlets:
                holder.next_turn()


def _unfinished(reader: PartitionReader) -> int:
    return max(reader.first_offset if reader.finished is None else reader.finished, 0)
