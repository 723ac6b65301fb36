"""A neighbour's waits while another process fills a queue."""

from __future__ import annotations

import subprocess
import time
from collections.abc import Callable

from bench.runner import Figures
from bench.runs import RunError

_PAUSE_S = 0.01
#: The last checkpoint may follow the last job.
_AFTERWARDS_S = 1.0


def watch_filling(sender: subprocess.Popen[bytes], small_write: Callable[[], object]) -> Figures:
    """Repeat the write until the sender has ended. Raises RunError if that fails."""
    begin = end = time.monotonic()
    longest_s = 0.0
    with sender:
        try:
            while sender.returncode is None or time.monotonic() < end + _AFTERWARDS_S:
                before = time.monotonic()
                small_write()
                longest_s = max(longest_s, time.monotonic() - before)
                time.sleep(_PAUSE_S)
                if sender.poll() is None:
                    end = time.monotonic()
        finally:
            sender.kill()
    if sender.returncode:
        raise RunError(f"the sender has ended with {sender.returncode}")
    return {"fill_s": end - begin, "wait_ms": longest_s * 1000}
