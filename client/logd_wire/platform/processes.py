"""Starts Pythons that do not outlive this process, however it ends.

`posix_processes` and `windows_processes` have the same classes and functions.
"""

from __future__ import annotations

import os
import signal
import sys

if sys.platform == "win32":
    from logd_wire.platform import windows_processes as _system
else:
    from logd_wire.platform import posix_processes as _system

TiedProcess = _system.TiedProcess
ProcessTree = _system.ProcessTree
parent_link = _system.parent_link
lifeline_watch = _system.lifeline_watch
TERMINATED = _system.TERMINATED

#: Windows ends a process that has crashed with a status from here on.
_FIRST_STATUS = 0x80000000


def usable_cores() -> int:
    if sys.platform == "linux" and hasattr(os, "sched_getaffinity"):
        return len(os.sched_getaffinity(0))
    return os.cpu_count() or 1


def described(code: int) -> str:
    """How a process has ended."""
    if code >= _FIRST_STATUS:
        return f"has crashed with status 0x{code:08X}"
    if code >= 0:
        return f"has exited with code {code}"
    try:
        return f"was killed by {signal.Signals(-code).name}"
    except ValueError:
        return f"was killed by signal {-code}"
