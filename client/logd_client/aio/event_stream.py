"""The events of a queue, for asyncio."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from datetime import datetime
from typing import Any, Self

from logd_client._engine.jobs.queue_admin import QueueCalls
from logd_client._engine.jobs.queue_events import EventReading, Moment
from logd_client._jobs.event_stream import BaseEventStream
from logd_client._runtime import Lifecycle
from logd_client.aio._closing import Closing
from logd_client.queue_values import QueueEvent


class EventStream(BaseEventStream):
    """An asynchronous iterator over the events of a queue; made by `queue.events`.

    A wait for the next event may be cancelled, and loses none.
    """

    def __init__(
        self,
        life: Lifecycle[Any],
        calls: Callable[[], Awaitable[QueueCalls]],
        since: str | datetime | None,
        timeout: float | None,
    ) -> None:
        super().__init__(life, since, timeout)
        self._calls = calls
        self._began = Moment(life.use().clock)

    def __aiter__(self) -> Self:
        return self

    async def __anext__(self) -> QueueEvent:
        while (event := self._take()) is None:
            if self.ended:
                raise StopAsyncIteration
            await self._step()
        return event

    async def poll(self) -> list[QueueEvent]:
        """The events that have arrived, or the next ones; none after a few idle seconds."""
        if not (events := self._take_all()) and not self.ended:
            await self._step()
        return events or self._take_all()

    def close(self) -> Awaitable[None]:
        """Stop reading. Dropping the stream does the same. With asyncio, `await` is optional."""
        self._close()
        return Closing(lambda: asyncio.sleep(0))

    async def _step(self) -> None:
        if self._reading is None:
            reading = EventReading(await self._calls(), self._start, self._timeout_ms)
            await self._life.arun(reading.open(self._began))
            self._reading = reading
        await self._life.arun(self._reading.step())
