"""Lets hours pass for a simulated node, without the cost of their heartbeats."""

import asyncio
from types import SimpleNamespace

#: The settings of a node that applies retention after each skip.
PROMPT_RETENTION = {"retention.check.interval.ms": "500"}


async def skip(cluster, milliseconds):
    """Move the wall clock and the boot clock, as if the machine had been suspended."""
    clock, loop = cluster.clock, asyncio.get_running_loop()
    clock.suspended_ms += milliseconds
    clock._loop = SimpleNamespace(time=lambda: loop.time() + clock.suspended_ms / 1000)
    await asyncio.sleep(0.7)
