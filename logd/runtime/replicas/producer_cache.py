"""Keeps the producers that a node has in memory within `producer.ids.cached`.

Every log moves the idler half of its producers to the disk. A log that nobody writes to thus gives
up all its memory in a few passes, and a busy one takes back what it needs.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Sequence
from functools import partial
from typing import Final

from logd.runtime.records.disk_driver import DiskDriver
from logd.runtime.records.disk_operations import WrittenLog

#: The appends of so many logs wait at a time.
_STEP_LOGS: Final = 16


async def bound_cached_producers(
    logs: Callable[[], Sequence[WrittenLog]], driver: DiskDriver, cached_max: int
) -> None:
    """Runs until it is cancelled."""
    while True:
        await driver.has_many_producers.wait()
        while (cached := _count(logs())) > cached_max * 7 // 8:
            if not await _halve(logs(), driver):
                # The disk is full, or they all have open transactions.
                break
        driver.producers.room = max(cached_max - cached, cached_max // 8)
        driver.has_many_producers.clear()


def _count(logs: Sequence[WrittenLog]) -> int:
    return sum(each.log.producer_state.cached for each in logs)


async def _halve(logs: Sequence[WrittenLog], driver: DiskDriver) -> bool:
    """Return whether any producer has left the memory."""
    holding, has_moved = [each for each in logs if each.log.producer_state.cached], False
    for first in range(0, len(holding), _STEP_LOGS):
        step = [each for each in holding[first : first + _STEP_LOGS] if not each.log.closed]
        calls = [driver.call_long(partial(_spill, each), each) for each in step]
        # The writer reports its own failure.
        has_moved |= True in await asyncio.gather(*calls, return_exceptions=True)
    return has_moved


def _spill(target: WrittenLog) -> bool:
    state = target.log.producer_state
    return not target.log.failed and state.spill((state.cached + 1) // 2)
