"""Waits until the children and reports that a partition owes have reached their queues."""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Sequence

from logd.queues.steps import Kind
from logd.runtime.queues.dispatcher import Dispatcher
from logd.runtime.signal import within


class _Watch:
    """A `QueueListener` that looks at the moves before each turn; a move ends with one."""

    def __init__(self, dispatcher: Dispatcher, offsets: Sequence[int]) -> None:
        self._forwards = dispatcher.queue.state.forwards
        self._left = list(offsets) or self._forwards.offsets(Kind.REPORT)
        self.moved: asyncio.Future[None] = asyncio.get_running_loop().create_future()

    def before_turn(self) -> None:
        owes, left = self._forwards.owes, self._left
        while left and not (owes(Kind.CHILD, left[-1]) or owes(Kind.REPORT, left[-1])):
            left.pop()
        if not left:
            self.on_closed()

    def on_owed(self) -> None:
        pass

    def on_closed(self) -> None:
        if not self.moved.done():
            self.moved.set_result(None)


async def until_moved(dispatcher: Dispatcher, offsets: Sequence[int], wait_ms: int) -> list[int]:
    """Without offsets it waits for all reports. Raises LogdError.

    Returns the records among these that were dropped at their arrival.
    """
    watch = _Watch(dispatcher, offsets)
    watch.before_turn()
    if wait_ms and not watch.moved.done():
        dispatcher.add_listener(watch)
        dispatcher.wake()
        try:
            with contextlib.suppress(TimeoutError):
                await within(watch.moved, wait_ms)
        finally:
            dispatcher.remove_listener(watch)
    # The targets have committed their batches, so the end of the move need not be committed here.
    if dispatcher.closed:
        raise dispatcher.closed
    return list(filter(dispatcher.queue.state.duplicates.get, offsets))
