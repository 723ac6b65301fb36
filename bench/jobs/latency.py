"""From `send` to the handler, at a fixed rate."""

from __future__ import annotations

import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from itertools import count

from logd_client import App

from bench.histogram import Histogram
from bench.jobs.rig import Rig
from bench.runner import Figures
from bench.steal import Steal
from tools.processes import ServerError

RATE = 1_000
#: They share the load, each in a blocking `send`, as those of a web server do.
_THREADS = 100
_WARM_UP_S = 0.5


def probes(rig: Rig, rate: int, meanwhile: Callable[[], None]) -> list[tuple[int, int]]:
    """Send until `meanwhile` returns. For each job: when it was due to be sent, and started."""
    path, over = rig.folder / "probes", threading.Event()
    with App(rig.server.address) as app, ThreadPoolExecutor(_THREADS) as pool:
        queue = app.queue(rig.queue)
        queue.add("probe", {"due_ns": 0}).result(timeout=60)
        path.write_bytes(b"")
        begin_ns, step_ns = time.monotonic_ns(), 10**9 // rate

        def send(thread: int) -> list[int]:
            sent = []
            for due_ns in count(begin_ns + thread * step_ns, _THREADS * step_ns):
                wait_ns = due_ns - time.monotonic_ns()
                # A thread that is behind goes on: leaving its jobs out would hide a stall.
                if over.wait(max(wait_ns, 0) / 1e9) and due_ns > end_ns:
                    break
                queue.add("probe", {"due_ns": due_ns})
                sent.append(due_ns)
            return sent

        try:
            threads = pool.map(send, range(_THREADS))
            time.sleep(_WARM_UP_S)
            meanwhile()
        finally:
            end_ns = time.monotonic_ns()
            over.set()
        sent = sorted(due_ns for thread in threads for due_ns in thread)
    rig.wait("all jobs are handled", lambda: path.read_bytes().count(b"\n") >= len(sent))
    numbers = list(map(int, path.read_bytes().split()))
    if sorted(numbers[::2]) != sent:
        raise ServerError("the handled jobs are not the sent ones")
    pairs = zip(numbers[::2], numbers[1::2], strict=True)
    return [pair for pair in pairs if pair[0] >= begin_ns + _WARM_UP_S * 1e9]


def latency(rig: Rig, phase: str, seconds: float) -> Figures:
    """Milliseconds, as `PHASE.p50` and so on, and `PHASE.steal`. The workers are started."""
    histogram, steal = Histogram(), Steal()
    for due_ns, started_ns in probes(rig, RATE, lambda: time.sleep(seconds)):
        histogram.record(started_ns - due_ns)
    figures = histogram.summary_ms() | {"steal": steal.percent()}
    return {f"{phase}.{name}": figure for name, figure in figures.items()}
