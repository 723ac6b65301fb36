"""The threads and tasks that read from consumers without `run`, and what each sends meanwhile."""

from __future__ import annotations

import asyncio
import functools
import inspect
import threading
from collections.abc import Callable
from contextvars import ContextVar
from typing import Any, Final, Protocol, TypeVar, cast

from logd_wire import Outlet

from logd_client._core.consumer.partition_reader import PartitionReader
from logd_client._core.consumer.unstored import BatchSends
from logd_client._core.sends import (
    SENDS,
    UNOWNED,
    LoopSends,
    Progress,
    Sends,
    handlers_sends,
    when_done,
)
from logd_client._plain_loop.unowned import UnownedHold
from logd_client.incidental import _exempt_logging

F = TypeVar("F", bound=Callable[..., Any])

_UNMARKED: Final = Progress()


class Loop(Protocol):
    """What a caller needs of each consumer that it reads from: see `PlainLoop`."""

    is_closed: bool
    storing: dict[Turn, None]
    unowned: UnownedHold

    def join(self, turn: Turn, caller: Caller, marked: PartitionReader | None) -> bool: ...

    def on_failed(self, turn: Turn) -> None: ...

    def on_transaction(self, block: Any, caller: Caller) -> None: ...


class Turn:
    """The time between two of a caller's reads that do not come from an outlet."""

    __slots__ = ("calls", "loops", "sends")

    def __init__(self, sends: Sends) -> None:
        self.sends = sends
        self.loops: list[Loop] = []
        #: What caps the commits of each partition that the caller has records of.
        self.calls: dict[PartitionReader, BatchSends] = {}

    def end(self) -> None:
        """Its caps last until its sends are stored."""
        if not self.sends.notes:
            self.release()
            return
        for loop in self.loops:
            loop.storing[self] = None
        when_done(self.sends.pending(), self._answered)

    def _answered(self) -> None:
        if not self.sends.failures():
            self.release()
            return
        for loop in self.loops:
            loop.on_failed(self)

    def release(self) -> None:
        for reader, call in self.calls.items():
            reader.unstored.turns.pop(call, None)
        for loop in self.loops:
            loop.storing.pop(self, None)


class Caller(LoopSends):
    """One thread or task that reads. It is the `Sends` of its context, and writes to its turn.

    A task that it starts has that context too, so the sends of the task count as its own.
    """

    __slots__ = ("ident", "outlets", "owner", "turn")

    def __init__(self, owner: threading.Thread | asyncio.Task[Any]) -> None:
        super().__init__()
        self.close()
        self.owner, self.ident = owner, threading.get_ident()
        #: Only its own reads open these, so nobody else's can finish its records.
        self.outlets: dict[Loop, Outlet] = {}
        self.turn = Turn(Sends())

    def next_turn(self, marked: PartitionReader | None = None) -> None:
        """Sends count for the records that it has now; those of `marked` come one by one."""
        last, handlers = self.turn, handlers_sends() if self is _CALLER.get() else None
        turn = self.turn = Turn(handlers or Sends())
        progress: Any = None
        for loop in list(self.outlets):
            if loop.is_closed:
                del self.outlets[loop]
            elif loop.join(turn, self, None if handlers else marked):
                progress = marked or _UNMARKED
        notes = turn.sends.notes
        if progress is None and any(loop.unowned.is_open for loop in self.outlets):
            # Tasks that it has started for earlier records may still send.
            notes, progress = UNOWNED.notes, _UNMARKED
        self.notes, self.progress = notes, None if handlers else progress
        last.end()

    def drop_marks(self) -> None:
        """After a seek, a reader's position no longer tells whose send it is."""
        if self.progress is not None:
            self.progress = _UNMARKED


_CALLER: Final[ContextVar[Caller | None]] = ContextVar("logd_caller", default=None)
known_caller: Final = _CALLER.get


def this_thread() -> Caller:
    """The caller of a synchronous read."""
    return _caller(threading.current_thread())


def this_task() -> Caller:
    """The caller of an asyncio read, which may be a thread that submits it to a loop."""
    loop = asyncio._get_running_loop()
    return _caller((loop and asyncio.current_task(loop)) or threading.current_thread())


def resuming_task() -> Caller:
    """The caller of an iterator's step. The task that `wait_for` makes for a step is none."""
    task = asyncio.current_task()
    is_step = task is not None and not inspect.iscoroutine(task.get_coro())
    return (_CALLER.get() if is_step else None) or this_task()


def _caller(owner: threading.Thread | asyncio.Task[Any]) -> Caller:
    caller = _CALLER.get()
    if caller is None or caller.owner is not owner:
        _exempt_logging()
        _CALLER.set(caller := Caller(owner))
    elif SENDS.get() is caller:
        return caller
    # None is `incidental_sends`, and a handler keeps its own.
    if SENDS.get(caller) is not None and handlers_sends() is None:
        SENDS.set(caller)
    return caller


def notes_its_caller(read: F) -> F:
    """Make a read note its caller at the call: `wait_for` may run a coroutine in another task."""

    @functools.wraps(read)
    def call(self: Any, *arguments: Any, **named: Any) -> Any:
        if self._read_state.has_group:
            note()
        return read(self, *arguments, **named)

    if not inspect.iscoroutinefunction(read):
        note = this_thread
        return cast("F", call)
    note = this_task
    # Python 3.11 has no public mark, and its `wait_for` is the one that starts a task.
    if mark := getattr(inspect, "markcoroutinefunction", None):
        return cast("F", mark(call))
    vars(call)["_is_coroutine"] = vars(asyncio.coroutines)["_is_coroutine"]
    return cast("F", call)
