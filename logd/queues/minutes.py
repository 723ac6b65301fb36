"""How many jobs have ended in each minute, for a queue whose workers ask for that."""

from __future__ import annotations

from array import array
from dataclasses import dataclass, field
from typing import Final

MINUTES_MAX: Final = 100_000
_MINUTE_MS: Final = 60_000


@dataclass(slots=True)
class Minutes:
    """The count of one kind of end, by minute. The first end in a later minute closes a minute."""

    total: int = 0
    #: When the open minute had its first end, and the total before that; 0: nothing has ended.
    opened_ms: int = 0
    total_before: int = 0
    #: The counts of the closed minutes, oldest first.
    counts: array[int] = field(default_factory=lambda: array("q"))

    def add(self, ends: int, at_ms: int, minutes_kept: int) -> None:
        passed = at_ms // _MINUTE_MS - self.opened_ms // _MINUTE_MS
        if passed > 0:
            if self.opened_ms:
                self.counts.append(self.total - self.total_before)
                self.counts.extend([0] * min(passed - 1, minutes_kept))
                del self.counts[:-minutes_kept]
            self.opened_ms, self.total_before = at_ms, self.total
        self.total += ends
