"""Hooks around a fork. Windows has no forks, so a hook is never called there."""

from __future__ import annotations

import os
import sys
from collections.abc import Callable
from typing import Final

CAN_FORK: Final = hasattr(os, "register_at_fork")


def register_at_fork(**hooks: Callable[[], object]) -> None:
    """Call `os.register_at_fork` where it exists."""
    if sys.platform != "win32" and CAN_FORK:
        os.register_at_fork(**hooks)
