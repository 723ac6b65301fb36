"""`pure_wide.remove_wide`, or its compiled twin where that is in use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from logd_wire._codec import CODEC

__all__ = ["remove_wide"]

if TYPE_CHECKING or CODEC == "pure":
    from logd_wire.pure_wide import remove_wide
else:
    from logd_wire._speed import remove_wide
