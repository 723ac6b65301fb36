"""This process's open files and memory."""

from __future__ import annotations

import fcntl
import os
import resource
import socket
from contextlib import suppress
from typing import Final

from logd_wire.platform import memory

#: OPEN_MAX of macOS. Its hard limit reads "unlimited", but the kernel grants far fewer.
_OPEN_FILES_GRANTED: Final = 10_240
#: A table for so many descriptors takes 128 KiB of the kernel's memory.
_DESCRIPTORS_AHEAD: Final = 16_384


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


def grow_descriptor_table() -> None:
    """Have the kernel make room for many descriptors; before the process starts a thread.

    Linux doubles the table on demand. With threads, the call that needs the room then sleeps for
    10 ms or more, and an `accept` would stop the event loop for that long.
    """
    count = min(open_files_max() or _OPEN_FILES_GRANTED, _DESCRIPTORS_AHEAD)
    with suppress(OSError), socket.socket(socket.AF_UNIX) as spare:
        os.close(fcntl.fcntl(spare, fcntl.F_DUPFD, count - 1))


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
