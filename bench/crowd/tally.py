"""What became of the requests or deliveries of one offer. No I/O."""

from __future__ import annotations

import math
from array import array
from collections import Counter


class Tally:
    """Waits in seconds, each from the time at which its request was due.

    What has failed or was never answered counts as a wait until `deadline`, the longest of all.
    """

    def __init__(
        self, begin: float = 0, deadline: float = 0, expected: int = 0, bound: float = math.inf
    ) -> None:
        self.begin, self.deadline, self.expected, self.bound = begin, deadline, expected, bound
        self.waits = array("f")
        #: The server's refusals and lost connections, by their text.
        self.errors: Counter[str] = Counter()
        #: The waits above `bound`.
        self.late = 0
        self._last = begin

    def note(self, due: float, now: float) -> None:
        """An answer to an earlier offer's request does not count."""
        if due >= self.begin:
            self.waits.append(now - due)
            self._last = now
            if now - due > self.bound:
                self.late += 1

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

    @property
    def is_beyond_bound(self) -> bool:
        """Whether the p99 exceeds the bound, whatever is still to come."""
        return self.late > self.expected / 100 or bool(self.errors)

    @property
    def is_within_bound(self) -> bool:
        """Whether nothing was refused or repeated, and 99 of 100 came within the bound."""
        missing = self.expected - len(self.waits)
        return not self.errors and missing >= 0 and self.late + missing <= self.expected / 100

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
