"""A burst of jobs on a real node, worked off at a twentieth of its rate."""

from __future__ import annotations

import threading
import time

import pytest
from logd_client import App

from tests.support.nodes import RealNode

pytestmark = [pytest.mark.acceptance, pytest.mark.long]

RATE_IN, RATE_OUT, SECONDS = 10_000, 500, 10
STEPS_PER_SECOND = 10


def test_a_burst_waits_for_a_limited_worker_and_holds_up_no_sender(tmp_path, record_figure):
    ran, sends_s, size = [], [], RATE_IN // STEPS_PER_SECOND
    with RealNode(tmp_path / "data") as node, App(node.address) as app:
        queue = app.queue("q", rate=f"{RATE_OUT}/s")

        @queue.task
        async def task(n):
            ran.append(n)

        worker = threading.Thread(target=app.run, args=[RATE_OUT])
        worker.start()
        try:
            assert queue.counts().waiting == 0
            begin = time.monotonic()
            for step in range(SECONDS * STEPS_PER_SECOND):
                time.sleep(max(begin + step / STEPS_PER_SECOND - time.monotonic(), 0))
                sent = time.monotonic()
                added = task.send_many({"n": size * step + n} for n in range(size))
                sends_s.append(time.monotonic() - sent)
            backlog = queue.counts().waiting
            added[-1].result(timeout=600)
            took_s = time.monotonic() - begin
        finally:
            app.stop()
            worker.join()
        counts = queue.counts()
    assert 94_000 <= backlog <= 96_000
    assert took_s >= RATE_IN * SECONDS / RATE_OUT - 1
    assert (counts.waiting, counts.leased) == (0, 0)
    assert sorted(ran) == list(range(RATE_IN * SECONDS))
    record_figure("jobs waiting after the burst", backlog)
    record_figure("slowest send of 1 000 jobs, seconds", max(sends_s))
    record_figure("seconds until all 100 000 had run", took_s)
