"""Jobs a second: sending alone, working off alone, and both at once."""

from __future__ import annotations

import math
import time
from collections.abc import Callable

from bench.jobs.rig import Rig
from bench.runner import Figures

_WARM_UP_S = 0.3
#: The sender stays at most this much sending ahead, so that it leaves the workers their CPU time.
_BACKLOG_S = 0.4


def _timed(rig: Rig, phase: str, counter: str, action: Callable[[], None]) -> Figures:
    """The rate, and as `PHASE.PROCESS` the microseconds of CPU time per job."""
    cpu, first, begin = rig.cpu_seconds(), rig.count(counter), time.monotonic()
    action()
    jobs, seconds = rig.count(counter) - first, time.monotonic() - begin
    return {phase: jobs / seconds} | {
        f"{phase}.{name}": (used - cpu[name]) / max(jobs, 1) * 1e6
        for name, used in rig.cpu_seconds().items()
    }


def through(rig: Rig, phase: str, seconds: float, backlog: float) -> Figures:
    """Sender and workers are started."""
    rig.wait_handled()
    rig.send(_WARM_UP_S, backlog)
    figures = _timed(rig, phase, "handled", lambda: rig.send(seconds, backlog))
    rig.wait_handled()
    return figures


def rates(rig: Rig, seconds: float) -> Figures:
    rig.start_sender()
    figures = _timed(rig, "send", "sent", lambda: rig.send(seconds, math.inf))
    rig.start_workers()
    if rig.lane.has_backlog:
        rig.wait_handled(0.1)
        figures |= _timed(rig, "work", "handled", lambda: rig.wait_handled(0.9))
    return figures | through(rig, "both", seconds, figures["send"] * _BACKLOG_S)
