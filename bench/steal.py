"""Steal time: what the host of a virtual machine withholds from its cores. Latencies follow it."""

from __future__ import annotations

import os
from pathlib import Path


class Steal:
    """Counts from its creation."""

    def __init__(self) -> None:
        self._before = _ticks()

    def percent(self) -> float:
        """Of the time of all cores."""
        ticks = self._since()
        return 100 * ticks[-1] / max(sum(ticks), 1)

    def busy_seconds(self) -> float:
        """The CPU time of all processes of the machine, without that of interrupts."""
        return sum(self._since()[:3]) / os.sysconf("SC_CLK_TCK")

    def _since(self) -> list[int]:
        return [now - before for now, before in zip(_ticks(), self._before, strict=True)]


def _ticks() -> list[int]:
    # Steal is the eighth number. Those behind it repeat parts of the first two.
    return list(map(int, Path("/proc/stat").read_bytes().split()[1:9]))
