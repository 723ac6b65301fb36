"""Ways to wait on the event loop: for a change, for a number to be reached, for a deadline."""

from __future__ import annotations

import asyncio
import contextlib
import heapq
from collections.abc import Awaitable, Coroutine
from functools import cached_property
from typing import Any, Protocol, TypeVar

from logd_wire.shield import wake

T = TypeVar("T")


class Monotonic(Protocol):
    """As much of a clock as waiting needs."""

    def monotonic_ms(self) -> int: ...


class Signal:
    """`set` wakes everybody who waits for `next`.

    To miss nothing, take `next` first, then look at the state, then wait.
    """

    def __init__(self) -> None:
        self._next: asyncio.Event | None = None

    @property
    def next(self) -> asyncio.Event:
        """The event that the next `set` sets."""
        if self._next is None:
            self._next = asyncio.Event()
        return self._next

    def set(self) -> None:
        if self._next is not None:
            reached, self._next = self._next, None
            reached.set()


class Wake:
    """Ends the wait of one task, at once or by a deadline. The task looks at its state just before
    each wait: `set` does nothing while nobody waits, and a wait may end early.

    The timer outlives a wait, so a task that is woken for each request does not start one for each.
    """

    def __init__(self, clock: Monotonic) -> None:
        self._clock = clock
        self._waiter: asyncio.Future[None] | None = None
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms = 0

    @cached_property
    def _loop(self) -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    def wait(self, deadline_ms: int | None) -> asyncio.Future[None]:
        if deadline_ms is not None:
            self.set_by(deadline_ms)
        self._waiter = self._loop.create_future()
        return self._waiter

    def set(self) -> None:
        wake(self._waiter)

    def set_by(self, deadline_ms: int) -> None:
        """Call `set` when the monotonic clock has reached `deadline_ms`, or earlier."""
        if self._timer is not None:
            if self._timer_ms <= deadline_ms:
                return
            self._timer.cancel()
        delay_ms = max(deadline_ms - self._clock.monotonic_ms(), 0)
        self._timer_ms = deadline_ms
        self._timer = self._loop.call_later(delay_ms / 1000, self._ring)

    def _ring(self) -> None:
        self._timer = None
        self.set()


class Level:
    """A growing number. Whoever waits for a value is woken when it is reached, and not before."""

    def __init__(self) -> None:
        #: Number and order of those who wait: a heap.
        self._waiting: list[tuple[int, int, asyncio.Future[None]]] = []
        self._asked = 0

    async def wait(self, number: int, *, timeout_ms: float) -> None:
        """Wait until `move_to` reaches `number`, or for `release`. Raises TimeoutError."""
        future: asyncio.Future[None] = asyncio.get_running_loop().create_future()
        self._asked += 1
        heapq.heappush(self._waiting, (number, self._asked, future))
        await within(future, timeout_ms)

    def move_to(self, number: int) -> None:
        """The number is now `number`: wake those who waited for it or less."""
        waiting = self._waiting
        while waiting and waiting[0][0] <= number:
            wake(heapq.heappop(waiting)[2])

    def release(self) -> None:
        """Wake everybody, because the number will not grow any further."""
        waiting, self._waiting = self._waiting, []
        for _, _, future in sorted(waiting, key=lambda each: each[1]):
            wake(future)


async def within(future: asyncio.Future[T], timeout_ms: float) -> T:
    """Wait for a future that nobody else waits for. Raises TimeoutError.

    Cheaper than `asyncio.wait_for`, which matters because every command waits several times.
    """
    if future.done():
        return future.result()
    timer = asyncio.get_running_loop().call_later(timeout_ms / 1000, _give_up, future)
    try:
        return await future
    finally:
        timer.cancel()


def _give_up(future: asyncio.Future[T]) -> None:
    if not future.done():
        future.set_exception(TimeoutError())


async def wait_until(news: asyncio.Event, deadline_ms: int | None, clock: Monotonic) -> None:
    """Wait until `news` is set or the monotonic clock has reached `deadline_ms`."""
    if deadline_ms is None:
        await news.wait()
        return
    delay_ms = max(deadline_ms - clock.monotonic_ms(), 0)
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(delay_ms / 1000):
            await news.wait()


async def ended(task: Awaitable[object]) -> None:
    """Wait until a task has come to its end, whatever that is: who spawned it is told of errors."""

    async def outcome() -> None:
        await task

    await asyncio.gather(outcome(), return_exceptions=True)


async def until_either_ends(
    reading: Coroutine[Any, Any, None], writing: Coroutine[Any, Any, None]
) -> None:
    """Run the two halves of a stream. The first that ends, or fails, ends the other: a peer that
    hears nothing would wait for ever. Both have ended when this returns; raises what they raised.
    """
    reader, writer = asyncio.ensure_future(reading), asyncio.ensure_future(writing)
    reader.add_done_callback(lambda _: writer.cancel())
    writer.add_done_callback(lambda _: reader.cancel())
    for outcome in await asyncio.gather(reader, writer, return_exceptions=True):
        if isinstance(outcome, Exception):
            raise outcome


async def take_wake(wake: asyncio.Event, deadline_ms: int | None, clock: Monotonic) -> None:
    """As `wait_until`, for an event that only the caller waits for; clears it afterwards."""
    if not wake.is_set():
        timer: asyncio.TimerHandle | None = None
        if deadline_ms is not None:
            delay_ms = max(deadline_ms - clock.monotonic_ms(), 0)
            timer = asyncio.get_running_loop().call_later(delay_ms / 1000, wake.set)
        try:
            await wake.wait()
        finally:
            if timer is not None:
                timer.cancel()
    wake.clear()
