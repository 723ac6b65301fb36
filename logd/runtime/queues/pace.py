"""When a busy queue lets new jobs wait for others, so that they share a turn and a frame."""

from __future__ import annotations

from typing import Final

#: The time between two turns of a busy queue.
TURN_GAP_MS: Final = 8
#: Jobs that follow the last within this time keep a queue busy. A lone sender must reach it
#: while each of its jobs still has a turn, also on a slow disk.
PROMPT_MS: Final = 4
#: A queue gathers jobs once it has been busy for so long, and counts no further than this.
BUSY_MS: Final = 100
_BUSY_MS_MAX: Final = 1_000


class Pace:
    """A turn costs the node and a worker more than a job does, however many jobs it has.

    Senders may be waiting for the jobs that are held back. No further job then comes, and the queue
    has to be busy for `BUSY_MS` more, so such senders lose only a small part of their time.
    """

    __slots__ = ("_arrived_ms", "_busy_ms", "_turn_ms", "is_gathering")

    def __init__(self) -> None:
        self._arrived_ms = self._busy_ms = self._turn_ms = 0
        #: Whether jobs wait for the next turn although a worker has room. The caller sets it.
        self.is_gathering = False

    def arrived(self, now_ms: int) -> int:
        """Note new jobs, and return how long their turn may wait; 0: it is due."""
        gap_ms, self._arrived_ms = now_ms - self._arrived_ms, now_ms
        gain_ms = gap_ms if gap_ms <= PROMPT_MS else -gap_ms // 4
        self._busy_ms = max(min(self._busy_ms + gain_ms, _BUSY_MS_MAX), 0)
        left_ms = self._turn_ms + TURN_GAP_MS - now_ms
        # The next job usually comes before that time, and shares its sync with the turn.
        return left_ms + PROMPT_MS if left_ms > 0 and self._busy_ms >= BUSY_MS else 0

    def turned(self, now_ms: int) -> None:
        if self.is_gathering and now_ms - self._arrived_ms > PROMPT_MS:
            self._busy_ms = max(self._busy_ms - BUSY_MS, 0)
        self._turn_ms, self.is_gathering = now_ms, False
