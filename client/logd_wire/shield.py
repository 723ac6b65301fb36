"""Waiting and waking, where the one who waits may be cancelled."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable
from typing import TypeVar

T = TypeVar("T")


def shield(work: Awaitable[T]) -> asyncio.Future[T]:
    """As `asyncio.shield`, but a failure that comes after the cancellation is left to the owner of
    `work`. Python 3.14 logs it as an error, even if the owner or another caller handles it."""
    shared = asyncio.ensure_future(work)
    if shared.done():
        return shared
    own: asyncio.Future[T] = shared.get_loop().create_future()

    def pass_on(_: object) -> None:
        if shared.cancelled():
            own.cancel()
        elif (error := shared.exception()) is not None and not own.done():
            own.set_exception(error)
        elif not own.done():
            own.set_result(shared.result())

    shared.add_done_callback(pass_on)
    own.add_done_callback(lambda _: shared.remove_done_callback(pass_on))
    return own


def wake(waiter: asyncio.Future[None] | None) -> None:
    """Let the task that awaits `waiter` go on, if one still does."""
    if waiter is not None and not waiter.done():
        waiter.set_result(None)
