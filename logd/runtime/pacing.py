"""Long work on the event loop, with pauses in which other requests are served.

Work is counted and not timed, so that a simulation pauses at the same places in every run. Each
user chooses a count that takes about a millisecond.
"""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Generator, Iterable, Iterator
from itertools import islice
from typing import Final, TypeVar

from logd.runtime.ports import Clock

T = TypeVar("T")

#: A computation that yields where it wants a pause, and returns its result.
Pausing = Generator[None, None, T]
#: For the usual item of a listing, which takes a few microseconds.
ITEMS_AT_ONCE: Final = 100
#: For an item that is only put into a table.
SMALL_ITEMS_AT_ONCE: Final = 300
#: A pause that also lets the writer's thread run, which competes with a busy loop for the GIL.
REST_MS: Final = 1


class Pacer:
    """Counts the items of one request, and pauses after every `at_once` of them."""

    __slots__ = ("_at_once", "_clock", "_done")

    def __init__(self, clock: Clock, at_once: int = ITEMS_AT_ONCE) -> None:
        self._clock = clock
        self._at_once = at_once
        self._done = 0

    async def count(self, items: int = 1) -> None:
        self._done += items
        if self._done >= self._at_once:
            self._done = 0
            await self._clock.sleep_ms(0)

    async def each(self, items: Iterable[T]) -> AsyncIterator[T]:
        """`items` must not be a collection that others change during a pause."""
        for item in items:
            yield item
            await self.count()


def pause_if_due(done: Iterator[int]) -> tuple[None, ...]:
    """What a `Pausing` yields from after each small item. `done` is its `itertools.count(1)`."""
    return () if next(done) % SMALL_ITEMS_AT_ONCE else (None,)


def slices(items: Iterable[T], size: int) -> Iterator[list[T]]:
    """Lists of `size` items; the last may be shorter."""
    rest = iter(items)
    while some := list(islice(rest, size)):
        yield some


async def paced(clock: Clock, work: Pausing[T]) -> T:
    """The result of `work`, with its pauses."""
    while True:
        try:
            next(work)
        except StopIteration as end:
            result: T = end.value
            return result
        await clock.sleep_ms(0)


async def gather_paced(clock: Clock, calls: Iterable[Awaitable[T]]) -> list[T]:
    """As `asyncio.gather`, but only a few of the lazy `calls` begin in one step of the loop."""
    pacer, begun = Pacer(clock), []
    try:
        for call in calls:
            begun.append(asyncio.ensure_future(call))
            await pacer.count()
    except asyncio.CancelledError:
        for each in begun:
            each.cancel()
        raise
    return await asyncio.gather(*begun)


def unpaced(work: Pausing[T]) -> T:
    """The result of `work`, without a pause."""
    try:
        while True:
            next(work)
    except StopIteration as end:
        result: T = end.value
        return result
