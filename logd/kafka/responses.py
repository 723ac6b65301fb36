"""The responses that a connection owes. They leave in the order of their requests."""

from __future__ import annotations

import asyncio
import math
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable

from logd_wire.errors import LogdError
from logd_wire.records import Buffer

from logd.node.incidents import presentable
from logd.runtime.callbacks import CallbackQueue
from logd.runtime.ports import Clock


class PendingResponse(ABC):
    """A response that is sent when it is complete, or as it stands at its deadline."""

    __slots__ = ("deadline_ms", "frame_bytes", "missing", "weight")

    def __init__(self, frame_bytes: int, results: int, deadline_ms: float = math.inf) -> None:
        self.frame_bytes = frame_bytes
        self.weight = results or 1
        #: How many results it lacks. The code that brings this to 0 calls `ResponseQueue.wake`.
        self.missing = results
        self.deadline_ms = deadline_ms

    @abstractmethod
    def frame(self) -> bytes:
        """The bytes to send, if any. An exception closes the connection."""


class ResponseQueue:
    """A queue that sends what one iteration of the event loop has completed in one write.

    Only the oldest response can be sent, so one timer serves all deadlines.
    """

    def __init__(
        self,
        clock: Clock,
        answers: CallbackQueue,
        write: Callable[[list[Buffer]], None],
        abort: Callable[[LogdError | None], None],
    ) -> None:
        self._clock = clock
        self._answers = answers
        self._write = write
        self._abort = abort
        self._pending: deque[PendingResponse] = deque()
        #: The sums over the owed responses.
        self.frame_bytes = self.weight = 0
        self._is_woken = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms = math.inf
        self._progress: asyncio.Event | None = None

    def __len__(self) -> int:
        return len(self._pending)

    def add(self, response: PendingResponse) -> None:
        self._pending.append(response)
        self.frame_bytes += response.frame_bytes
        self.weight += response.weight
        if not response.missing:
            self.wake()
        elif response.deadline_ms < self._timer_ms and len(self._pending) == 1:
            self._watch(response)

    def wake(self) -> None:
        """Have the complete responses sent."""
        if not self._is_woken:
            self._is_woken = True
            self._answers.add(self._send, eager=len(self._pending) == 1)

    async def progress(self) -> None:
        """Wait until a response has left."""
        self._progress = self._progress or asyncio.Event()
        await self._progress.wait()

    async def drain(self) -> None:
        """Wait until nothing is owed."""
        while self._pending:
            await self.progress()

    def close(self) -> None:
        self._pending.clear()
        if self._timer is not None:
            self._timer.cancel()

    def _watch(self, oldest: PendingResponse) -> None:
        if oldest.deadline_ms < self._timer_ms:
            if self._timer is not None:
                self._timer.cancel()
            self._timer_ms = oldest.deadline_ms
            wait_s = (oldest.deadline_ms - self._clock.monotonic_ms()) / 1000
            self._timer = asyncio.get_running_loop().call_later(wait_s, self._time_is_up)

    def _time_is_up(self) -> None:
        self._timer_ms = math.inf
        self.wake()

    def _send(self) -> None:
        self._is_woken = False
        queue, clock = self._pending, self._clock
        frames = []
        failure = None
        while queue and (not queue[0].missing or queue[0].deadline_ms <= clock.monotonic_ms()):
            response = queue.popleft()
            self.frame_bytes -= response.frame_bytes
            self.weight -= response.weight
            if self._progress is not None:
                self._progress.set()
                self._progress = None
            try:
                frames.append(response.frame())
            except (Exception, asyncio.CancelledError) as error:
                failure = error
                break
        if data := b"".join(frames):
            self._write([data])
        if failure is not None:
            is_given_up = isinstance(failure, asyncio.CancelledError)
            self._abort(None if is_given_up else presentable(failure, "a Kafka response"))
            self.wake()
        elif queue:
            self._watch(queue[0])
