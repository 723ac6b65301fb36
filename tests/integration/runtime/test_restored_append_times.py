"""The batches of a restore are stamped like all others."""

import asyncio

from logd.storage.clock_guard import CORRECTION_MS
from logd.testing import run
from tests.integration.backup.rig import partition_of
from tests.unit.storage.kit import make_batch

WEEK_MS = 7 * 86_400_000


def test_a_wall_clock_that_has_jumped_back_does_not_make_restored_batches_old():
    async def scenario(cluster):
        await cluster.create_topic("t")
        # Soon after a start, a jump would count as a correction.
        await asyncio.sleep(CORRECTION_MS / 1000 + 60)
        partition, before_ms = partition_of(cluster, "t", 0, 1), cluster.clock.wall_ms()
        cluster.clock.jump_wall(-WEEK_MS)
        await asyncio.sleep(30)
        await cluster.process.node._partitions.copies.write(partition, make_batch())
        assert partition.view.append_time_at(0) >= before_ms

    run(scenario)
