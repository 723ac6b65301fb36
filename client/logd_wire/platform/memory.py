"""Measures the memory of another process: through /proc on Linux, and through psutil elsewhere."""

from __future__ import annotations

import contextlib
import mmap
import os
from collections.abc import Callable
from functools import cache
from pathlib import Path


def _from_proc(pid: int) -> int:
    with contextlib.suppress(OSError):
        return int(Path(f"/proc/{pid}/statm").read_bytes().split()[1]) * mmap.PAGESIZE
    return 0


def _from_psutil(pid: int) -> int:
    # Besides its own errors, psutil may be missing, or fail at its import on an unusual system.
    with contextlib.suppress(Exception):
        import psutil  # Linux does without it.

        return int(psutil.Process(pid).memory_info().rss)
    return 0


@cache
def _gauge() -> Callable[[int], int] | None:
    return next((each for each in (_from_proc, _from_psutil) if each(os.getpid())), None)


def is_measurable() -> bool:
    return _gauge() is not None


def resident_bytes(pid: int) -> int:
    """0 once the process has ended, and where nothing is measurable."""
    gauge = _gauge()
    return gauge(pid) if gauge and pid else 0
