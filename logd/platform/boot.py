"""The machine's boot: its id, and the clock that has run since."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Final

#: It counts a suspend. On macOS CLOCK_MONOTONIC does so, and on Linux it does not.
BOOT_CLOCK: Final[int] = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)


def read_boot_id() -> str:
    """Return the id of this boot. It is empty where unknown: each start then counts as a boot."""
    try:
        return Path("/proc/sys/kernel/random/boot_id").read_text(encoding="ascii").strip()
    except OSError:
        return ""
