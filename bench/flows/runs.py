"""One round of flows, and one of idle schedules."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Mapping
from datetime import UTC, datetime

from logd_client import App, aio

from bench.flows.tables import CHILDREN, SCHEDULES
from bench.jobs.lanes import Lane
from bench.jobs.rig import Rig
from bench.runner import Figures
from bench.runs import RunError

LANE = Lane("flows", "logd", "logd", "", "logd worker run bench.flows.app:app -c 32")
_AT_ONCE = 500


def flows(app: App, rig: Rig, count: int) -> Figures:
    """Milliseconds from making the jobs until they are stored, and until all results are back."""
    totals, parts = app.queue(rig.queue), app.queue(f"{rig.queue}-parts")
    before, begin = rig.server.processes.cpu_seconds(), time.monotonic()
    added = totals.add_many(
        totals.job("total").after(*(parts.job("part", {"number": n}) for n in range(CHILDREN)))
        for _ in range(count)
    )
    stored = time.monotonic()
    if {root.result(timeout=60) for root in added} != {sum(range(CHILDREN))}:
        raise RunError("a parent lacks results of its children")
    return {
        "stored": (stored - begin) * 1e3,
        "done": (time.monotonic() - begin) * 1e3,
        "server": (rig.server.processes.cpu_seconds() - before) * 1e3,
    }


async def declare(rig: Rig) -> None:
    """Daily schedules, none of which ticks in the next hours."""
    hour = (datetime.now(UTC).hour + 12) % 24
    async with aio.App(rig.server.address) as app:
        queue = app.queue(rig.queue)

        async def one(n: int) -> None:
            cron = f"{n % 60} {hour} * * *"
            await queue.schedule(f"tenant-{n}", "total", cron=cron, tz="Europe/Berlin")

        for first in range(0, SCHEDULES, _AT_ONCE):
            await asyncio.gather(*map(one, range(first, first + _AT_ONCE)))
        if (stored := (await queue.counts()).schedules) != SCHEDULES:
            raise RunError(f"the queue has {stored} of {SCHEDULES} schedules")


def idle(rigs: Mapping[str, Rig], seconds: float) -> Figures:
    """The cores that each node uses in the same period, and as `NAME.mb` its resident memory."""
    nodes = {name: rig.server.processes for name, rig in rigs.items()}
    before, begin = {name: node.cpu_seconds() for name, node in nodes.items()}, time.monotonic()
    time.sleep(seconds)
    figures = {}
    for name, node in nodes.items():
        node.check()
        figures[name] = (node.cpu_seconds() - before[name]) / (time.monotonic() - begin)
        figures[f"{name}.mb"] = node.resident_bytes() / 1e6
    return figures
