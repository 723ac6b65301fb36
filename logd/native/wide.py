"""`pure_wide.remove_wide`, or its compiled twin where that is in use."""

from __future__ import annotations

from typing import TYPE_CHECKING

from logd.native import IS_COMPILED

__all__ = ["remove_wide"]

if TYPE_CHECKING or not IS_COMPILED:
    from logd.native.pure_wide import remove_wide
else:
    from logd.native._compiled import remove_wide
