"""The clock that a consumer reads for each record. Apart from the codec, which has no clock."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Final

from logd_wire._codec import CODEC

#: Linux leaves a suspend out of CLOCK_MONOTONIC. macOS counts it there, and has no CLOCK_BOOTTIME.
_CLOCK: Final[int | None] = getattr(time, "CLOCK_BOOTTIME", getattr(time, "CLOCK_MONOTONIC", None))


def pure_uptime_ms() -> float:
    """Milliseconds on a monotonic clock that also counts while the machine is suspended."""
    return (time.monotonic() if _CLOCK is None else time.clock_gettime(_CLOCK)) * 1000


if TYPE_CHECKING or CODEC == "pure":
    uptime_ms = pure_uptime_ms
else:
    from logd_wire._speed import uptime_ms

__all__ = ["pure_uptime_ms", "uptime_ms"]
