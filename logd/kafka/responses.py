"""The responses that a connection owes. They leave in the order of their requests."""

from __future__ import annotations

import asyncio
import math
from abc import ABC, abstractmethod
from collections import deque
from collections.abc import Callable

from logd_wire.errors import LogdError
from logd_wire.records import Buffer

from logd.native import compiled
from logd.node.incidents import presentable
from logd.runtime.callbacks import CallbackQueue
from logd.runtime.ports import Clock


class PendingResponse(ABC):
    """A response that is sent when it is complete, or as it stands at its deadline."""

    __slots__ = ("after", "deadline_ms", "frame_bytes", "missing", "weight")

    #: How many requests the connection's inlet had taken before this one.
    after: int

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

    Only the oldest response can be sent, so one timer serves all deadlines. An inlet keeps the
    responses to its own requests, and they take their places among the others here.
    """

    _write_failed: Callable[..., bytes]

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
        self._inlet: compiled.Inlet | None = None
        #: The size of the requests in `_pending`. An inlet keeps none in memory.
        self.frame_bytes = 0
        self._weight = 0
        self._is_woken = False
        self._timer: asyncio.TimerHandle | None = None
        self._timer_ms = math.inf
        self._progress: asyncio.Event | None = None

    def __len__(self) -> int:
        inlet = self._inlet
        return len(self._pending) + (0 if inlet is None else inlet.taken - inlet.answered)

    @property
    def weight(self) -> int:
        """The sum over the owed responses."""
        return self._weight if self._inlet is None else self._weight + self._inlet.weight

    @property
    def has_only_gathered(self) -> bool:
        return not self._pending

    def attach(self, inlet: compiled.Inlet, write_failed: Callable[..., bytes]) -> None:
        """`write_failed` turns what `inlet.take_failed` returns into a frame."""
        self._inlet, self._write_failed = inlet, write_failed

    def add(self, response: PendingResponse) -> None:
        self._pending.append(response)
        response.after = 0 if self._inlet is None else self._inlet.taken
        self.frame_bytes += response.frame_bytes
        self._weight += response.weight
        if not response.missing:
            self.wake()
        elif response.deadline_ms < self._timer_ms and len(self._pending) == 1:
            self._watch(response)

    def wake(self) -> None:
        """Have the complete responses sent."""
        if not self._is_woken:
            self._is_woken = True
            self._answers.add(self.send, eager=len(self._pending) == 1)

    async def progress(self) -> None:
        """Wait until a response has left."""
        self._progress = self._progress or asyncio.Event()
        await self._progress.wait()

    async def drain(self) -> None:
        """Wait until nothing is owed."""
        while self:
            await self.progress()

    def close(self) -> None:
        self._pending.clear()
        if self._inlet is not None:
            self._inlet.close()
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

    def send(self) -> None:
        """Write the responses that are due."""
        self._is_woken = False
        frames: list[bytes] = []
        failure = None
        try:
            self._take_due(frames)
        except (Exception, asyncio.CancelledError) as error:
            failure = error
        if self._progress is not None:
            self._progress.set()
            self._progress = None
        if data := b"".join(frames):
            self._write([data])
        if failure is not None:
            is_given_up = isinstance(failure, asyncio.CancelledError)
            self._abort(None if is_given_up else presentable(failure, "a Kafka response"))
            self.wake()

    def _take_due(self, frames: list[bytes]) -> None:
        queue, inlet = self._pending, self._inlet
        while (inlet is None or self._take_gathered(inlet, frames)) and queue:
            if queue[0].missing and queue[0].deadline_ms > self._clock.monotonic_ms():
                self._watch(queue[0])
                return
            response = queue.popleft()
            self.frame_bytes -= response.frame_bytes
            self._weight -= response.weight
            frames.append(response.frame())

    def _take_gathered(self, inlet: compiled.Inlet, frames: list[bytes]) -> bool:
        """Take the inlet's responses that precede the queue's own. False: one is still owed."""
        before = self._pending[0].after if self._pending else inlet.taken
        while inlet.answered < before:
            frames.append(inlet.take_responses(before))
            if inlet.answered < before:
                if (failed := inlet.take_failed()) is None:
                    return False
                frames.append(self._write_failed(*failed))
        return True
