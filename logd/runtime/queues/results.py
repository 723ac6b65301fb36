"""Tells callers how jobs have ended, as the turns that end them are committed.

A caller's question often arrives after that commit, so the latest ends stay in memory. They are
only a cache: a caller who is told None finds the job in the log, through `Inspection`.
"""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable
from typing import Final

from logd_wire.limits import MIB

from logd.queues.history import JobEnd, ends_in, has_purged
from logd.queues.queue import Queue
from logd.queues.steps import Turn

#: For the ends of all queues of a node.
MEMORY_BYTES: Final = 8 * MIB
#: What an end costs beside its texts, if it is alone in its turn.
END_BYTES: Final = 400
#: For so long after a caller has waited, more are expected.
EXPECTED_MS: Final = 1_000

#: Gets the job's offset, and its committed end. None: it may have ended, and only the log tells.
Tell = Callable[[int, JobEnd | None], None]
_Known = dict[int, JobEnd]


class ResultMemory:
    """The bound on the ends that the queues of a node keep. The oldest go first."""

    def __init__(self) -> None:
        self.used_bytes = 0
        self._turns: deque[tuple[_Known, list[int], int]] = deque()

    def charge(self, known: _Known, offsets: list[int], size: int) -> None:
        """`known` has got these jobs."""
        self._turns.append((known, offsets, size))
        self.used_bytes += size
        while self.used_bytes > MEMORY_BYTES:
            known, offsets, size = self._turns.popleft()
            self.used_bytes -= size
            for offset in offsets:
                known.pop(offset, None)
            if not known:
                # Only this shrinks a dict.
                known.clear()


class Results:
    """The latest ends of one loaded queue, and the callers who wait for others.

    `wake` asks for a turn.
    """

    def __init__(
        self,
        queue: Queue,
        memory: ResultMemory,
        now_ms: Callable[[], int],
        wake: Callable[[], None],
    ) -> None:
        self.known: _Known = {}
        self.waiters: dict[int, dict[Tell, None]] = {}
        #: Until then, ends are kept and workers hold no settlement back, even without `waiters`.
        self.expected_until_ms = 0
        #: The turns that are appended and not committed, oldest first.
        self.uncommitted: deque[Turn] = deque()
        self._queue, self._memory, self._now_ms, self._wake = queue, memory, now_ms, wake
        #: Jobs that had ended when they were asked for, each with the turn that has that end at
        #: the latest. If it passes without the job, the end is an older one.
        self._ended: OrderedDict[int, int] = OrderedDict()
        self._is_closed = False

    def has_ended(self, offset: int) -> bool:
        """Whether the queue has decided the job's end, which may not be committed."""
        state = self._queue.state
        return offset < state.seen_end and state.has_ended(offset)

    def expect(self) -> None:
        self.expected_until_ms = self._now_ms() + EXPECTED_MS

    def ask(self, offset: int, tell: Tell) -> None:
        """Call `tell` once, perhaps at once, unless it is withdrawn."""
        self.expect()
        if (end := self.known.get(offset)) or self._is_closed:
            tell(offset, end)
            return
        self.waiters.setdefault(offset, {})[tell] = None
        if self.has_ended(offset):
            self._await_commit(offset)

    def withdraw(self, offset: int, tell: Tell) -> None:
        # The caller may be about to ask again in another way.
        self.expect()
        if (tells := self.waiters.get(offset)) is not None:
            tells.pop(tell, None)
            if not tells:
                del self.waiters[offset]
                self._ended.pop(offset, None)

    def _await_commit(self, offset: int) -> None:
        queue = self._queue
        if queue.has_decided:
            self._ended.setdefault(offset, queue.decided_turn)
            self._wake()
        elif self.uncommitted:
            self._ended.setdefault(offset, self.uncommitted[-1].number)
        else:
            self._tell(offset, None)

    def committed(self) -> None:
        """The oldest turn of `uncommitted` is committed."""
        turn = self.uncommitted.popleft()
        if self.waiters:
            self.expect()
        if self._now_ms() < self.expected_until_ms:
            self._note(turn)
        elif self.known:
            # This turn may have revived one of them.
            self.known.clear()
        while self._ended and next(iter(self._ended.values())) <= turn.number:
            if self.has_ended(offset := self._ended.popitem(last=False)[0]):
                self._tell(offset, None)

    def _note(self, turn: Turn) -> None:
        known, waiters, offsets, size = self.known, self.waiters, [], 0
        for offset, end in ends_in(turn):
            if end is None:
                known.pop(offset, None)
            else:
                known[offset] = end
                offsets.append(offset)
                size += END_BYTES + end.size
            if offset in waiters:
                self._tell(offset, end)
        if offsets:
            self._memory.charge(known, offsets, size)
        if waiters and has_purged(turn):
            for offset in list(filter(self.has_ended, waiters)):
                self._await_commit(offset)

    def _tell(self, offset: int, end: JobEnd | None) -> None:
        self._ended.pop(offset, None)
        for tell in self.waiters.pop(offset, ()):
            tell(offset, end)

    def close(self) -> None:
        self._is_closed = True
        self.known.clear()
        for offset in list(self.waiters):
            self._tell(offset, None)
