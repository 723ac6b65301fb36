"""How much a queue with a maximum length still takes."""

from __future__ import annotations

from bisect import bisect_right
from collections.abc import Sequence
from itertools import accumulate
from typing import Final, NamedTuple

UNLIMITED: Final = 2**62


class Room(NamedTuple):
    """What a queue takes before it refuses a job."""

    #: So many jobs go to consumers at once, and never count as waiting.
    wanted: int = 0
    jobs: int = UNLIMITED
    size_bytes: int = UNLIMITED

    def less(self, count: int, sizes: Sequence[int]) -> Room:
        """What these jobs leave, which may be negative. Without a limit, `sizes` may be empty."""
        passed = min(count, self.wanted)
        size_bytes = self.size_bytes - sum(sizes[passed:])
        return Room(self.wanted - passed, self.jobs - count + passed, size_bytes)

    def takes(self, count: int, sizes: Sequence[int]) -> int:
        """How many of these jobs fit."""
        count = min(count, self.wanted + max(self.jobs, 0))
        if not sizes:
            return count
        totals = list(accumulate(sizes[self.wanted :]))
        return min(count, self.wanted + bisect_right(totals, self.size_bytes))

    def after(self, size: int) -> Room | None:
        """What one job leaves; None if it does not fit."""
        return self.less(1, (size,)) if self.takes(1, (size,)) else None
