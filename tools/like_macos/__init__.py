"""Runs a command on Linux without what macOS lacks, so that logd takes its branches for macOS.

    python -m tools.like_macos make demo

Every Python below the command loads `startup/sitecustomize.py`, which removes the names. As root,
the command also gets an empty /proc. This is not macOS: no call of its kernel is made.
"""

from __future__ import annotations

import os
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

_STARTUP: Final = str(Path(__file__).with_name("startup"))
#: The soft limit of open files in a terminal of macOS.
_OPEN_FILES: Final = 256


def environment(base: Mapping[str, str] = os.environ) -> dict[str, str]:
    """Return `base` with the path that makes each Python remove the names."""
    paths = filter(None, [_STARTUP, base.get("PYTHONPATH")])
    return {**base, "PYTHONPATH": os.pathsep.join(paths)}


def wrapped(command: Sequence[str]) -> list[str]:
    """Return a command that runs `command` with few descriptors, and as root without /proc."""
    script = f'ulimit -S -n {_OPEN_FILES} && exec "$@"'
    if os.geteuid() != 0:
        return ["sh", "-c", script, "sh", *command]
    script = f"mount -t tmpfs -o ro none /proc && {script}"
    return ["unshare", "--mount", "sh", "-c", script, "sh", *command]
