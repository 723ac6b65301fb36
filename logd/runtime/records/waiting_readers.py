"""Serves a node's waiting readers from callbacks, a piece per loop iteration. See decision 70."""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable
from typing import Final

from logd_wire.limits import KIB

from logd.runtime.ports import Clock
from logd.runtime.records.fetch_frames import FetchFrame
from logd.runtime.records.partition import Partition
from logd.runtime.records.shared_reads import SharedReads

#: Work is counted and not timed, so that simulations repeat. A unit is a look at one partition, a
#: read of it, or so many bytes of an answer. A piece is about a millisecond.
BYTES_PER_WORK: Final = 8 * KIB
READER_WORK: Final = 4
PIECE_WORK: Final = 256
#: With more lengths of wait than this, one that nobody uses loses its timer at once.
_IDLE_TIMERS_MAX: Final = 16

#: Lets one reader go on. It raises nothing.
Resume = Callable[[], None]


class WaitingReaders:
    """The queue of the readers that have news, and the deadlines of those that have none."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self.reads = SharedReads()
        #: What the current piece has done. Readers add to it.
        self.work = 0
        #: When it began.
        self.now_ms = 0
        #: The frames of the current piece, by partition, offset and `read_committed`. A piece is
        #: one callback, so no leadership or offset changes during it.
        self.frames: dict[tuple[Partition, int, bool], FetchFrame] = {}
        #: A line for each cause. They take turns, so a crowd on one partition delays no other.
        self._lines: OrderedDict[object, deque[Resume]] = OrderedDict()
        #: By the length of the wait, which keeps each in the order of its deadlines.
        self._deadlines: dict[int, OrderedDict[Resume, int]] = {}
        self._timers: dict[int, asyncio.TimerHandle] = {}

    def queue(self, cause: object, resume: Resume) -> None:
        """Call `resume` soon, after those that were queued for the same cause."""
        line = self._lines.get(cause)
        if line is None:
            if not self._lines:
                asyncio.get_running_loop().call_soon(self._serve_piece)
            line = self._lines[cause] = deque()
        line.append(resume)

    def _serve_piece(self) -> None:
        lines, self.work, self.now_ms = self._lines, 0, self._clock.monotonic_ms()
        try:
            while lines and self.work < PIECE_WORK:
                cause = next(iter(lines))
                line = lines[cause]
                while line and self.work < PIECE_WORK:
                    self.work += READER_WORK
                    line.popleft()()
                if line:
                    lines.move_to_end(cause)
                else:
                    del lines[cause]
        finally:
            self.frames.clear()
            if lines:
                asyncio.get_running_loop().call_soon(self._serve_piece)

    def set_deadline(self, expire: Resume, now_ms: int, wait_ms: int) -> None:
        """Call `expire` after `wait_ms`. It should only `queue` its reader."""
        if wait_ms not in self._deadlines:
            self._deadlines[wait_ms] = OrderedDict()
            self._set_timer(wait_ms, wait_ms)
        self._deadlines[wait_ms][expire] = now_ms + wait_ms

    def cancel_deadline(self, expire: Resume, wait_ms: int) -> None:
        deadlines = self._deadlines[wait_ms]
        del deadlines[expire]
        if not deadlines and len(self._deadlines) > _IDLE_TIMERS_MAX:
            del self._deadlines[wait_ms]
            self._timers.pop(wait_ms).cancel()

    def _set_timer(self, wait_ms: int, delay_ms: int) -> None:
        loop = asyncio.get_running_loop()
        self._timers[wait_ms] = loop.call_later(delay_ms / 1000, self._ring, wait_ms)

    def _ring(self, wait_ms: int) -> None:
        deadlines, now_ms = self._deadlines[wait_ms], self._clock.monotonic_ms()
        while deadlines:
            expire, deadline_ms = next(iter(deadlines.items()))
            if deadline_ms > now_ms:
                self._set_timer(wait_ms, deadline_ms - now_ms)
                return
            del deadlines[expire]
            expire()
        del self._deadlines[wait_ms], self._timers[wait_ms]
