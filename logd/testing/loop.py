"""An asyncio event loop whose time is virtual.

When nothing is ready the loop jumps to the next timer instead of waiting. It has no selector, no
threads and no signals: whatever a coroutine waits for must come from the loop itself. A loop with
nothing ready and no timer can never go on; it raises `DeadlockError` that names what waits.
"""

from __future__ import annotations

import asyncio
import heapq
import math
import threading
from asyncio.base_events import BaseEventLoop
from collections import deque
from collections.abc import Callable, Coroutine
from concurrent.futures import Executor
from contextvars import Context, ContextVar, copy_context
from typing import Any, ClassVar, NoReturn, TypeVar, TypeVarTuple, Unpack

from logd.testing.disk import CrashError

T = TypeVar("T")
Ts = TypeVarTuple("Ts")

#: Iterations of the loop without time passing after which it is taken to spin for ever.
ITERATIONS_WITHOUT_TIME_MAX = 200_000
#: Timers that differ by less, as sums of the same delays do, go off together.
SAME_MOMENT_S = 1e-9
#: A timer of this length is no heartbeat and no time limit of a request.
LONG_S = 60
#: What is left to a run once another thread has called, whose answer can never arrive.
AFTER_THREAD_S = 60
USE_REAL_TIME = (
    "use `async with logd.testing.MemoryCluster() as cluster` on an ordinary event loop, "
    "or a real node: the fixture `logd_node`"
)
_SLEEP = asyncio.sleep.__code__
_ONE_THREAD = (
    "a virtual loop has one thread, and a call came from another, as with aiosqlite or "
    f"a `def` route; {USE_REAL_TIME}"
)


#: Whoever starts tasks for a simulated process sets this in its context; tasks inherit it.
OWNER: ContextVar[object] = ContextVar("OWNER", default=None)
#: True in what the network and Apps do by themselves. In a call of an App it is that call's
#: coroutine, and the tasks that the call starts get True.
ROUTINE: ContextVar[object] = ContextVar("ROUTINE", default=None)


class DeadlockError(Exception):
    """Nothing is ready and no timer is set: the program waits for something that never comes."""


class LivelockError(Exception):
    """The loop spins without end and virtual time does not pass."""


def _refusal(what: str) -> Any:
    """A method of real loops, with the kind of error that the base class raises."""

    def refuse(*_: object, **__: object) -> NoReturn:
        raise NotImplementedError(f"a virtual loop has no {what}; {USE_REAL_TIME}")

    return refuse


class VirtualLoop(BaseEventLoop):
    """See the module. `failures` collects what went to the loop's exception handler.

    Timers of one moment go off in the order in which they were set. What the base class does for
    real sockets, signals and debugging is left out: turning is most of what a simulation does.
    """

    #: What waits to be run, and for its time.
    handle_type: ClassVar[type[asyncio.Handle]] = asyncio.Handle
    timer_type: ClassVar[type[asyncio.TimerHandle]] = asyncio.TimerHandle

    #: Never in debug mode, which every handle and every future asks about.
    get_debug = staticmethod(bool)

    create_connection = create_unix_connection = create_datagram_endpoint = _refusal("sockets")
    create_server = create_unix_server = sock_connect = _refusal("sockets")
    add_reader = add_writer = _refusal("sockets")
    subprocess_exec = subprocess_shell = _refusal("subprocesses")

    #: Names of the base class.
    _ready: deque[asyncio.Handle]
    #: Time, number, timer and its delay.
    _scheduled: list[tuple[float, int, asyncio.TimerHandle, float]]
    _stopping: bool

    def __init__(self, start: float = 0.0) -> None:
        super().__init__()
        self._now = start
        self._iterations = 0
        #: How often anybody was woken by a timer.
        self.jumps = 0
        #: Whether only routine has been called since this was set.
        self.is_quiet = False
        self._thread = threading.get_ident()
        #: Whether another thread has called, which only that thread was told.
        self.has_refused_thread = False
        self._timers_set = 0
        self._blocking: list[asyncio.Task[Any]] = []
        #: The task of `run`, and why it was cancelled.
        self._main: asyncio.Task[Any] | None = None
        self._reasons: list[Exception] = []
        self.failures: list[str] = []
        # A dict keeps the order of the starts.
        self._owned: dict[asyncio.Task[Any], object] = {}
        self.set_task_factory(_make_task)
        self.set_exception_handler(_collect_failure)

    def time(self) -> float:
        """Virtual seconds since the loop was made."""
        return self._now

    def call_later(
        self,
        delay: float,
        callback: Callable[[Unpack[Ts]], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        return self.call_at(self._now + delay, callback, *args, context=context)

    def call_at(
        self,
        when: float,
        callback: Callable[[Unpack[Ts]], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.TimerHandle:
        timer = self.timer_type(when, callback, args, self, context)
        self._timers_set += 1
        heapq.heappush(self._scheduled, (when, self._timers_set, timer, when - self._now))
        return timer

    def call_soon(
        self,
        callback: Callable[[Unpack[Ts]], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.Handle:
        handle = self.handle_type(callback, args, self, context)
        self._ready.append(handle)
        if self.is_quiet:
            self.is_quiet = _is_routine(handle)
        return handle

    def next_own_timer_s(self) -> float:
        """How long until the next timer that is not routine."""
        live = (each for each in self._scheduled if not each[2]._cancelled)
        own = (when for when, _, timer, _ in live if not _is_routine(timer))
        return min(own, default=math.inf) - self._now

    def skip(self, seconds: float) -> None:
        """Let time pass at once. Short timers of routine stand still, and long ones are late."""
        self._now += seconds
        self._scheduled[:] = [
            (when + seconds * (delay < LONG_S and _is_routine(timer)), number, timer, delay)
            for when, number, timer, delay in self._scheduled
            if not timer._cancelled
        ]
        heapq.heapify(self._scheduled)

    def _run_once(self) -> None:
        """One iteration: what is ready, and the timers of this moment; none is: of the next one."""
        timers, ready = self._scheduled, self._ready
        while timers and timers[0][2]._cancelled:
            heapq.heappop(timers)
        if ready or self._stopping or (timers and timers[0][0] <= self._now + SAME_MOMENT_S):
            self._iterations += 1
            if self._iterations > ITERATIONS_WITHOUT_TIME_MAX:
                raise LivelockError(f"livelock at {self._now:.6f} s\n{describe_tasks(self)}")
        elif timers:
            self._iterations = 0
            self.jumps += 1
            self._now = timers[0][0]
        else:
            raise DeadlockError(f"deadlock at {self._now:.6f} s\n{describe_tasks(self)}")
        moment = self._now + SAME_MOMENT_S
        while timers and timers[0][0] <= moment:
            when, _, timer, _ = heapq.heappop(timers)
            # No timer goes off early: whoever finds that it did would set it again, for ever.
            self._now = max(self._now, when)
            ready.append(timer)
        # What these call is for the next iteration.
        for _ in range(len(ready)):
            if not ready:
                # `block_on` has run the rest.
                break
            handle = ready.popleft()
            if not handle._cancelled:
                handle._run()

    def run(self, main: Coroutine[Any, Any, T], *, limit_s: float | None = None) -> T:
        """Run `main` to its end; TimeoutError, saying what waits, after `limit_s`.

        RuntimeError if it waits for another thread.
        """
        task = self.create_task(main, name="main")
        self._main = task
        self._reasons.clear()

        def expire() -> None:
            self._give_up(TimeoutError, f"not finished after {limit_s} virtual s")

        timer = None if limit_s is None else self.call_later(limit_s, expire)
        try:
            return self.run_until_complete(task)
        except asyncio.CancelledError:
            if self._reasons:
                raise self._reasons[0] from None
            raise
        finally:
            if timer is not None:
                timer.cancel()

    def _give_up(self, kind: type[Exception], why: str) -> None:
        assert self._main is not None
        self._reasons.append(kind(f"{why}\n{describe_tasks(self)}"))
        for each in (self._main, *self._blocking):
            each.cancel()

    def _end_wait_for_thread(self) -> None:
        """Cancels again and again, because a cleanup may wait for the thread too."""
        if self._main is not None and not self._main.done():
            if not _sleeps(self._main.get_coro()):
                self._give_up(RuntimeError, _ONE_THREAD)
            self.call_later(AFTER_THREAD_S, self._end_wait_for_thread)

    def check_thread(self) -> None:
        """Raise RuntimeError in any thread but the loop's."""
        if threading.get_ident() == self._thread:
            return
        if not self.has_refused_thread:
            self.has_refused_thread = True
            # Only the deque is safe to use from here.
            timer = (AFTER_THREAD_S, self._end_wait_for_thread)
            self._ready.append(asyncio.Handle(self.call_later, timer, self, Context()))
        raise RuntimeError(_ONE_THREAD)

    def block_on(self, coroutine: Coroutine[Any, Any, T]) -> T:
        """For a blocking call made on this loop: keep turning until `coroutine` has ended.

        Such calls nest, so one returns only after those that were made while it waited.
        """
        task, caller = self.create_task(coroutine), asyncio.current_task(self)
        self._blocking.append(task)
        if caller is not None:
            asyncio.tasks._leave_task(self, caller)
        try:
            while not task.done():
                self._run_once()
        finally:
            self._blocking.pop()
            if caller is not None:
                asyncio.tasks._enter_task(self, caller)
        return task.result()

    def adopt(self, task: asyncio.Task[Any], owner: object) -> None:
        """Remember whose task it is."""
        self._owned[task] = owner
        task.add_done_callback(self._owned.pop)

    def cancel_owned(self, owner: object) -> None:
        """Cancel every task of `owner`, oldest first, except the one that runs now: what the end
        of a process does."""
        current = asyncio.current_task(self) if self.is_running() else None
        for task in [task for task, its in self._owned.items() if its is owner]:
            if task is not current:
                task.cancel()

    def finish(self) -> None:
        """Cancel what still runs, let it end, and close the loop."""
        try:
            for _ in range(10):
                tasks = _sorted_tasks(self)
                if not tasks:
                    break
                for task in tasks:
                    task.cancel()
                self._iterations = 0
                self.run_until_complete(_settle())
            self.run_until_complete(self.shutdown_asyncgens())
        finally:
            self.close()

    def call_soon_threadsafe(
        self,
        callback: Callable[[Unpack[Ts]], object],
        *args: *Ts,
        context: Context | None = None,
    ) -> asyncio.Handle:
        self.check_thread()
        return self.call_soon(callback, *args, context=context)

    def run_in_executor(
        self, executor: Executor | None, func: Callable[[Unpack[Ts]], T], *args: *Ts
    ) -> NoReturn:
        raise RuntimeError(f"a virtual loop runs no threads; {USE_REAL_TIME}")

    def _write_to_self(self) -> None:
        """There is no thread to be woken."""


def _make_task(
    loop: asyncio.AbstractEventLoop, coroutine: Any, **options: Any
) -> asyncio.Task[Any]:
    """Create a task with the options that this release of Python hands to a factory.

    Python 3.11 hands over the context alone, 3.13.3 and later also the task's name.
    """
    # An empty context is false.
    if (context := options.get("context")) is None:
        context = copy_context()
    if context.get(ROUTINE) not in (None, True, coroutine):
        options["context"] = context = context.copy()
        context.run(ROUTINE.set, True)
    task = asyncio.Task(coroutine, loop=loop, **options)
    owner = context.get(OWNER)
    if owner is not None:
        assert isinstance(loop, VirtualLoop)
        loop.adopt(task, owner)
    return task


def _is_routine(handle: asyncio.Handle) -> bool:
    """Whether a node, the network or an App has asked for it, and not the test or its calls."""
    context: Context = handle._context  # type: ignore[attr-defined]
    return context.get(ROUTINE) is True or context.get(OWNER) is not None


async def _settle() -> None:
    for _ in range(20):
        await asyncio.sleep(0)


def _sorted_tasks(loop: asyncio.AbstractEventLoop) -> list[asyncio.Task[Any]]:
    tasks = [task for task in asyncio.all_tasks(loop) if not task.done()]
    return sorted(tasks, key=lambda task: task.get_name())


def describe_tasks(loop: asyncio.AbstractEventLoop, limit: int = 30) -> str:
    """One line for each unfinished task: its name and where it waits."""
    lines = []
    for task in _sorted_tasks(loop)[:limit]:
        lines.append(f"  {task.get_name()}: {' <- '.join(_frames(task.get_coro()))}")
    return "\n".join(lines) or "  (no task)"


def _sleeps(coroutine: Any) -> bool:
    """Whether a chain of coroutines waits in `asyncio.sleep`."""
    while coroutine is not None:
        if getattr(coroutine, "cr_code", None) is _SLEEP:
            return True
        coroutine = getattr(coroutine, "cr_await", None)
    return False


def _frames(coroutine: Any) -> list[str]:
    """Where a chain of coroutines waits, innermost first."""
    found: list[str] = []
    while coroutine is not None:
        frame = getattr(coroutine, "cr_frame", None)
        if frame is None:
            break
        name = frame.f_code.co_filename.rsplit("/", 2)
        found.append(f"{frame.f_code.co_name} ({'/'.join(name[-2:])}:{frame.f_lineno})")
        coroutine = coroutine.cr_await
    return found[::-1]


def _collect_failure(loop: asyncio.AbstractEventLoop, context: dict[str, Any]) -> None:
    assert isinstance(loop, VirtualLoop)
    error = context.get("exception")
    if "handle" in context and isinstance(error, CrashError) and error.end_process:
        error.end_process(error)
        return
    subject = context.get("task") or context.get("future") or context.get("handle")
    name = subject.get_name() if isinstance(subject, asyncio.Task) else repr(subject)
    loop.failures.append(f"{context.get('message')} {name}: {error!r}")
