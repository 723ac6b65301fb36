"""What became of the requests or deliveries of one offer. No I/O."""

from __future__ import annotations

import math
from array import array
from collections import Counter


class Tally:
    """Waits in seconds, each from the time at which its request was due.

    What has failed or was never answered counts as a wait until `deadline`, the longest of all.
    """

    def __init__(self, begin: float = 0, deadline: float = 0, expected: int = 0) -> None:
        self.begin, self.deadline, self.expected = begin, deadline, expected
        self.waits = array("f")
        #: The server's refusals and lost connections, by their text.
        self.errors: Counter[str] = Counter()
        self._last = begin

    def note(self, due: float, now: float) -> None:
        """An answer to an earlier offer's request does not count."""
        if due >= self.begin:
            self.waits.append(now - due)
            self._last = now

    def refuse(self, due: float, reason: str) -> None:
        if due >= self.begin:
            self.errors[reason] += 1

    @property
    def is_complete(self) -> bool:
        return len(self.waits) + self.errors.total() >= self.expected

    @property
    def failed(self) -> int:
        """Refused, unanswered, or answered twice."""
        return max(abs(self.expected - len(self.waits)), self.errors.total())

    def per_second(self, seconds: float) -> float:
        """Answers a second of an offer that lasted so long. A backlog at its end lengthens it."""
        return len(self.waits) / max(seconds, self._last - self.begin)

    def quantiles_ms(self, *percents: int) -> dict[str, float]:
        """By names such as `p99`."""
        waits, found = sorted(self.waits), {}
        for percent in percents:
            rank = max(math.ceil(max(self.expected, len(waits)) * percent / 100), 1)
            wait = waits[rank - 1] if rank <= len(waits) else self.deadline - self.begin
            found[f"p{percent}"] = 1e3 * wait
        return found
