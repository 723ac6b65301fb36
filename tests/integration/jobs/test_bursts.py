"""An application makes more calls at once than a node takes on one connection."""

import asyncio

from logd_client import aio

from logd.testing import serve


def test_each_schedule_is_stored_and_only_stored_ones_are_removed():
    async def scenario(address):
        async with aio.App(address) as app:
            queue, names = app.queue("q"), [f"tenant-{n}" for n in range(200)]
            await asyncio.gather(*(queue.schedule(name, "task", every=3600) for name in names[::2]))
            return await asyncio.gather(*map(queue.unschedule, names))

    with serve({"limits.streams_per_connection": 4}) as node:
        assert asyncio.run(scenario(node.grpc)) == [True, False] * 100
