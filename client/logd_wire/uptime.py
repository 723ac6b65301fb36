"""The clock that a consumer reads for each record. Apart from the codec, which has no clock."""

from __future__ import annotations

from typing import TYPE_CHECKING

from logd_wire._codec import CODEC
from logd_wire.platform.clock import uptime_ms as pure_uptime_ms

if TYPE_CHECKING or CODEC == "pure":
    uptime_ms = pure_uptime_ms
else:
    from logd_wire._speed import uptime_ms

__all__ = ["pure_uptime_ms", "uptime_ms"]
