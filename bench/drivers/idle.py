"""Idle members of groups. Each line of input is a number of groups to add, and all of them stay."""

from __future__ import annotations

import asyncio
import sys
import time
from collections.abc import Awaitable, Callable, Sized
from contextlib import AsyncExitStack
from itertools import count, islice
from typing import Final

from logd_client import aio

from bench.drivers.worker import task_of_arguments

TOPIC: Final = "idle"
GROUP_SIZE, _PARTITIONS_EACH = 5, 2
_PATIENCE_S: Final = 120
#: One heartbeat interval. Members that start together would also call together, which is cheaper.
_JOINING_S: Final = 5

#: Polls once, and returns the member's partitions.
Poll = Callable[[], Awaitable[Sized]]


async def create_topic(address: str) -> None:
    async with aio.Admin(address) as admin:
        await admin.create_topic(TOPIC, partitions=GROUP_SIZE * _PARTITIONS_EACH)


async def join(address: str, group: str, held: AsyncExitStack) -> Poll:
    consumer = aio.Consumer(
        TOPIC, bootstrap_servers=address, group_id=group, auto_offset_reset="latest"
    )
    await held.enter_async_context(consumer)

    async def poll() -> Sized:
        await consumer.getmany(timeout=0)
        return await consumer.assignment()

    return poll


async def settle(polls: list[Poll]) -> None:
    deadline = time.monotonic() + _PATIENCE_S
    while {len(await poll()) for poll in polls} != {_PARTITIONS_EACH}:
        if time.monotonic() > deadline:
            raise TimeoutError(f"the members have not settled after {_PATIENCE_S} s")
        await asyncio.sleep(0.2)


async def _serve(address: str) -> None:
    await create_topic(address)
    numbers = count()
    async with AsyncExitStack() as held:
        while line := await asyncio.to_thread(sys.stdin.readline):
            polls: list[Poll] = []
            for number in islice(numbers, groups := int(line)):
                await asyncio.sleep(_JOINING_S / groups if polls else 0)
                polls += [await join(address, f"g{number}", held) for _ in range(GROUP_SIZE)]
            await settle(polls)
            print("done", flush=True)


if __name__ == "__main__":
    asyncio.run(_serve(task_of_arguments().address))
