"""Times the calls of handlers by sampling, which costs a call nothing. No clock and no I/O."""

from __future__ import annotations

from collections.abc import Hashable, Mapping
from typing import Final

#: A call that is cancelled at its limit has so long to end.
GRACE_SECONDS: Final = 5.0


class CallAges:
    """The ages of the calls that successive samples have in common."""

    def __init__(self) -> None:
        self._ages_s: dict[Hashable, float] = {}
        #: The age of the oldest call that is past its limit and the grace; None: there is none.
        self.stuck_s: float | None = None

    @property
    def oldest_s(self) -> float:
        return max(self._ages_s.values(), default=0.0)

    def sample(self, limits_s: Mapping[Hashable, float], elapsed_s: float) -> None:
        """Note the calls under way, each with its limit."""
        before = self._ages_s
        self._ages_s = {it: before[it] + elapsed_s if it in before else 0.0 for it in limits_s}
        late = (age for it, age in self._ages_s.items() if age >= limits_s[it] + GRACE_SECONDS)
        self.stuck_s = max(late, default=None)
