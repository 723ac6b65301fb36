"""The compiled check of a producer's batch.

It returns None for whatever is wrong or unusual, and always without the extension. The caller then
runs the Python code that defines the check.
"""

from __future__ import annotations

from typing import TYPE_CHECKING

from logd_wire.batch import BatchHeader
from logd_wire.records import Buffer

from logd.native import IS_COMPILED

__all__ = ["produced_header"]

if TYPE_CHECKING or not IS_COMPILED:

    def produced_header(_batch: Buffer, /) -> BatchHeader | None:
        """Return what `verify_produced_batch` does."""
        return None

else:
    from logd.native._compiled import produced_header
