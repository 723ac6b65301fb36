"""Upper bounds on real time, which hold only on a quiet machine."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass


@dataclass
class Stopwatch:
    """A timer for blocks of a test. Its fixture enforces their bounds only in `make test-long`."""

    is_enforced: bool
    #: How long the latest block took.
    took_s: float = 0.0

    @contextmanager
    def under(self, bound_s: float) -> Iterator[None]:
        """Time a block, without interrupting it."""
        began = time.monotonic()
        yield
        self.took_s = time.monotonic() - began
        if self.is_enforced:
            assert self.took_s < bound_s, f"took {self.took_s:.3f} s; the bound is {bound_s:g} s"
