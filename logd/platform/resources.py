"""This process's open files and memory."""

from __future__ import annotations

import os
import resource
from contextlib import suppress
from typing import Final

from logd_wire.platform import memory

#: OPEN_MAX of macOS. Its hard limit reads "unlimited", but the kernel grants far fewer.
_OPEN_FILES_GRANTED: Final = 10_240


def allow_open_files() -> None:
    """Raise the limit of open files as far as the system lets.

    The usual limit for a start, 1,024 on Linux and 256 on macOS, is for programs that use select().
    """
    soft, hard = resource.getrlimit(resource.RLIMIT_NOFILE)
    modest = _OPEN_FILES_GRANTED
    if soft != resource.RLIM_INFINITY:
        modest = max(soft, modest)
    for wanted in (modest,) if hard == resource.RLIM_INFINITY else (hard, modest):
        with suppress(ValueError, OSError):
            resource.setrlimit(resource.RLIMIT_NOFILE, (wanted, hard))
            return


def open_files_max() -> int | None:
    soft, _ = resource.getrlimit(resource.RLIMIT_NOFILE)
    return None if soft == resource.RLIM_INFINITY else soft


def open_files() -> int | None:
    try:
        with os.scandir("/dev/fd") as entries:
            return sum(1 for _ in entries)
    except OSError:
        return None


def resident_bytes() -> int | None:
    return memory.resident_bytes(os.getpid()) or None
