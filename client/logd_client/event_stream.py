"""The events of a queue, for synchronous callers."""

from __future__ import annotations

from collections.abc import Callable
from datetime import datetime
from typing import Any, Self

from logd_client._engine.jobs.queue_admin import QueueCalls
from logd_client._engine.jobs.queue_events import EventReading
from logd_client._jobs.event_stream import BaseEventStream
from logd_client._runtime import Lifecycle
from logd_client.queue_values import QueueEvent


class EventStream(BaseEventStream):
    """An iterator over the events of a queue; made by `queue.events`."""

    _reading: EventReading

    def __init__(
        self,
        life: Lifecycle[Any],
        calls: Callable[[], QueueCalls],
        since: str | datetime | None,
        timeout: float | None,
    ) -> None:
        super().__init__(life, since, timeout)
        self._reading = EventReading(calls(), self._start, self._timeout_ms)
        life.run(self._reading.open(None), "events")

    def __iter__(self) -> Self:
        return self

    def __next__(self) -> QueueEvent:
        while (event := self._take()) is None:
            if self.ended:
                raise StopIteration
            self._step()
        return event

    def poll(self) -> list[QueueEvent]:
        """The events that have arrived, or the next ones; none after a few idle seconds."""
        if not (events := self._take_all()) and not self.ended:
            self._step()
        return events or self._take_all()

    def close(self) -> None:
        """Stop reading. Dropping the stream does the same. With asyncio, `await` is optional."""
        self._close()

    def _step(self) -> None:
        self._life.run(self._reading.step(), "events")
