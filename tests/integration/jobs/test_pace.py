"""A busy queue leases jobs together, unless that makes somebody wait."""

import asyncio

import pytest

from logd.runtime.queues.pace import BUSY_MS, PROMPT_MS, TURN_GAP_MS
from logd.testing.disk import DiskLatency
from logd.testing.network import LinkProfile
from tests.integration.jobs.scenes import in_memory, now
from tests.integration.runtime.test_idle_queues import calls_in

COUNT = 40
QUICK = {"link": LinkProfile(0.05, 0.001), "latency": DiskLatency(0.01, 0.05, 0.01, 2)}


def with_task(cluster):
    """Returns the app, its task, and a queue of the ms that each job has taken to start."""
    app, waits = cluster.app(), asyncio.Queue()

    @app.queue("q").task
    async def work(sent: float) -> None:
        waits.put_nowait((now() - sent) * 1000)

    return app, work, waits


async def send_every(work, gap_ms, count):
    sending = []
    for _ in range(count):
        sending.append(asyncio.create_task(work.send(now())))
        await asyncio.sleep(gap_ms / 1000)
    return await asyncio.gather(*sending)


@pytest.mark.parametrize(("gap_ms", "is_awaited"), [(1, False), (1, True), (PROMPT_MS + 1, False)])
@in_memory(**QUICK)
async def test_only_jobs_of_a_busy_queue_that_nobody_awaits_share_leases(
    cluster, gap_ms, is_awaited
):
    app, work, waits = with_task(cluster)
    async with cluster.worker(app):
        first = await work.send(now())
        await waits.get()
        if is_awaited:
            await first.result()
        await asyncio.sleep(0.1 if is_awaited else 2)
        await send_every(work, gap_ms, BUSY_MS + 10)
        with calls_in("/logd/queues/") as calls:
            await send_every(work, gap_ms, COUNT)
        took_ms = [await waits.get() for _ in range(BUSY_MS + 10 + COUNT)]
    if gap_ms == 1 and not is_awaited:
        assert calls["State._leased"] <= 1 + COUNT // TURN_GAP_MS
    else:
        assert calls["State._leased"] == COUNT
    assert max(took_ms) <= min(took_ms) + TURN_GAP_MS + PROMPT_MS + 1


@in_memory(**QUICK)
async def test_a_sender_that_waits_for_each_start_loses_little_time(cluster):
    app, work, waits = with_task(cluster)
    async with cluster.worker(app):
        await work.send(now())
        await waits.get()
        took_ms = []
        for _ in range(3 * BUSY_MS):
            await asyncio.sleep(0.001)
            await work.send(now())
            took_ms.append(await waits.get())
    held = [each for each in took_ms if each > min(took_ms) + PROMPT_MS]
    assert 0 < len(held) <= 6
