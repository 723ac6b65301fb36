"""A monotonic clock that counts while the machine is suspended."""

from __future__ import annotations

import sys
import time
from typing import Final

if sys.platform == "win32":

    def uptime_ms() -> float:
        """Both counters that Python uses on Windows include a suspend."""
        return time.monotonic() * 1000

else:
    #: Linux leaves a suspend out of CLOCK_MONOTONIC. macOS counts it there, and has no BOOTTIME.
    _CLOCK: Final[int] = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)

    def uptime_ms() -> float:
        """`time.monotonic` would leave a suspend out, on Linux and on macOS."""
        return time.clock_gettime(_CLOCK) * 1000


def wall_ms() -> int:
    """Milliseconds since the Unix epoch; they may jump."""
    return time.time_ns() // 1_000_000
