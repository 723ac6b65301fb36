"""The processor, the memory and the load of this machine. A figure that it does not tell is 0."""

from __future__ import annotations

import os
import platform
import sys
from contextlib import suppress


def processor() -> str:
    with suppress(OSError), open("/proc/cpuinfo", encoding="utf-8") as lines:
        for line in lines:
            if line.startswith("model name"):
                return line.partition(":")[2].strip()
    return platform.processor() or "unknown"


def memory_bytes() -> int:
    if sys.platform != "win32" and hasattr(os, "sysconf"):
        return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    return 0


def load_1m() -> float:
    if sys.platform != "win32" and hasattr(os, "getloadavg"):
        return os.getloadavg()[0]
    return 0
