"""What a million delayed jobs cost three nodes. It kills one of them."""

from __future__ import annotations

import os
import random
import signal
import time
from itertools import pairwise

from logd_client import Admin, App

from bench.jobs.latency import latency, probes
from bench.jobs.rates import through
from bench.jobs.rig import Rig
from bench.runner import Figures
from tools.processes import ServerError, memory_bytes_of

JOBS = 1_000_000
_BULK = 10_000
_DELAYS_S = (3_600, 30 * 86_400)
_BACKLOG = 40_000
_FAILOVER_RATE = 200


def _memory_mb(pid: int, field: str = "VmRSS") -> float:
    return memory_bytes_of(pid, field) / 1e6


def _growth(name: str, pid: int, before_mb: float) -> Figures:
    return {
        f"{name}.mb": _memory_mb(pid) - before_mb,
        f"{name}.peak_mb": _memory_mb(pid, "VmHWM") - before_mb,
    }


def _fill(rig: Rig) -> None:
    rng = random.Random(0)
    with App(rig.server.address) as app:
        queue = app.queue(rig.queue)
        for first in range(0, JOBS, _BULK):
            data = ({"user_id": first + n, "email": "alice@example.com"} for n in range(_BULK))
            queue.add_many(queue.job("coroutine", d, delay=rng.uniform(*_DELAYS_S)) for d in data)


def _pause_s(rig: Rig, pid: int) -> float:
    """The longest time without the start of a job, around the kill of this process."""

    def kill() -> None:
        time.sleep(0.3)
        os.kill(pid, signal.SIGKILL)
        time.sleep(1)

    starts = sorted(started_ns for _, started_ns in probes(rig, _FAILOVER_RATE, kill))
    return max(later - earlier for earlier, later in pairwise(starts)) / 1e9


def delayed(rig: Rig, seconds: float) -> Figures:
    """The nodes are fresh, so that no freed memory hides their growth."""
    pids = dict(enumerate(rig.server.processes.pids, 1))
    with Admin(rig.server.address) as admin:
        # The worst case: a controller has to be elected before the queue gets a leader.
        leader = admin.describe_cluster().controller_id
        assert leader is not None
        admin.create_topic(rig.queue, partitions=1, config={"queue": "true"})
        admin.transfer_leader(rig.queue, 0, leader)
    rig.start_workers()
    figures = latency(rig, "without", seconds)
    before = {node: _memory_mb(pid) for node, pid in pids.items()}
    _fill(rig)
    figures |= latency(rig, "with", seconds)
    figures |= _growth("leader", pids[leader], before[leader])
    with Rig(rig.lane, rig.server) as empty:
        empty.start_workers()
        for phase, each in (("without", empty), ("with", rig)):
            each.start_sender()
            figures |= through(each, phase, seconds, _BACKLOG)
    if _leader(rig) != leader:
        raise ServerError("the queue has changed its leader before the kill")
    figures["pause_s"] = _pause_s(rig, pids[leader])
    with App(rig.server.address) as app:
        if (left := app.queue(rig.queue).counts().delayed) != JOBS:
            raise ServerError(f"{left} of {JOBS} jobs are delayed after the kill")
    leader = _leader(rig)
    return figures | _growth("next", pids[leader], before[leader])


def _leader(rig: Rig) -> int:
    with Admin(rig.server.address) as admin:
        leader = admin.describe_topic(rig.queue).partitions[0].leader
    if leader is None:
        raise ServerError("the queue has no leader")
    return leader
