"""The jobs that a worker returns without starting them use no rate."""

import asyncio

import pytest

from tests.integration.jobs.scenes import in_memory, results


@pytest.mark.parametrize("limit", [{"rate": "8/h"}, {"rate_per_key": "1/h"}])
@in_memory()
async def test_a_worker_of_several_queues_starts_all_that_the_rate_allows(cluster, limit):
    async def sync(customer: int):
        await asyncio.sleep(0.6)

    app, added = cluster.app(), []
    queues = [app.queue(name, **limit) for name in "abc"]
    for queue in queues:
        task = queue.task(key_from="customer")(sync)
        added += await task.send_many({"customer": n} for n in range(8))
        await task.send(0)
    async with cluster.worker(app, concurrency=4):
        await results(added)
        await asyncio.sleep(5)
    counts = [await queue.counts() for queue in queues]
    assert [each.waiting for each in counts] == [1, 1, 1]
    assert sum(each.totals.leased for each in counts) > len(added)
