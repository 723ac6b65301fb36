"""Sharing an application's event loop with its other tasks."""

from __future__ import annotations

import asyncio

from logd_wire import Lease

from logd_client._runtime import Environment

#: A task whose calls never have to wait keeps the loop for so long at a time.
SLICE_MS = 10


class SharesLoop:
    """A base of clients whose calls let other tasks run now and then.

    A task that sends or reads in a loop may never have to wait. Without these pauses no other
    task would run, so none could cancel it.
    """

    _environment: Environment

    def _init_waiting(self) -> None:
        #: The loop's other tasks run next when this is over.
        self._slice = Lease(self._environment.slice_clock_ms, 0)
        #: How many calls wait for those tasks. One that comes later must not overtake them.
        self._giving_way = 0

    async def _give_way(self) -> None:
        if not self._slice.over():
            return
        self._giving_way += 1
        try:
            await asyncio.sleep(0)
        finally:
            self._giving_way -= 1
        if not self._giving_way:
            self._slice.until_ms = self._environment.slice_clock_ms() + SLICE_MS
