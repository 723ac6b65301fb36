"""Decides when a round waits for the rest of its producers' requests in flight.

Kafka's idempotent producers have five requests in flight. The first begins a round and the others
take the next, again and again, so five requests cost two syncs. One round for all is faster if the
producer sends its next requests promptly. That is tried, and kept while it proves true.
"""

from __future__ import annotations

from itertools import pairwise
from typing import Final

#: The longest wait of a round for its window to fill.
WINDOW_WAIT_MS: Final = 2
#: Rates are compared over so many rounds.
SPAN_ROUNDS: Final = 32
_WINDOWS: Final = range(3, 17)
_PAUSE_SPANS_MAX: Final = 32


class RoundWindow:
    """The number of batches that producers have in flight, as far as the rounds show one."""

    def __init__(self) -> None:
        #: The batches that a round waits for; 0: it does not wait.
        self.size = 0
        #: The last round took the whole window, so no batch should have arrived during it.
        self.is_full = False
        self._counts: list[int] = []
        self._since_ms = 0
        #: Batches a millisecond before the rounds began to wait.
        self._split_rate = 0.0
        #: Spans until the next trial, and after the next one that ends.
        self._pause = self._next_pause = 0

    def count(self, batches: int, now_ms: int) -> None:
        """A round begins with so many batches, and with nothing else."""
        counts = self._counts
        if len(counts) == SPAN_ROUNDS:
            self._judge(sum(counts) / max(now_ms - self._since_ms, 1))
            counts.clear()
        if not counts:
            self._since_ms = now_ms
        counts.append(batches)

    def give_up(self) -> None:
        """Wait no more: there is other work, or more than the window, or it has not filled."""
        self._counts.clear()
        if self.size:
            self.size, self._pause = 0, self._next_pause
            self._next_pause = min(2 * self._next_pause + 1, _PAUSE_SPANS_MAX)

    def _judge(self, rate: float) -> None:
        counts = self._counts
        if self.size and rate > self._split_rate:
            self._next_pause = 0
        elif self.size:
            self.give_up()
        elif self._pause:
            self._pause -= 1
        else:
            pairs = list(map(sum, pairwise(counts)))
            size = max(pairs)
            if size in _WINDOWS and 2 * pairs.count(size) > len(pairs):
                self.size, self._split_rate = size, rate
