"""What a leader does every ten minutes also happens when none leads for that long."""

import asyncio

from logd_client import Offset

from logd.testing import run
from tests.integration.node.test_queue_load import drivers_of


async def restart_often(cluster, minutes):
    for _ in range(minutes // 3):
        await cluster.stop(1)
        await cluster.restart(1)
        await asyncio.sleep(180)


def test_a_queue_makes_its_checkpoint():
    async def scenario(cluster):
        await cluster.app().queue("q").add("task", {})
        for has_checkpoint in (False, True):
            await restart_often(cluster, 6)
            (driver,) = drivers_of(cluster.process)
            assert bool(driver.machine.queue.state.checkpoint) is has_checkpoint

    run(scenario)


def test_offsets_expire():
    async def scenario(cluster):
        admin = cluster.admin()
        await admin.create_topic("t")
        await admin.alter_group_offsets("g", Offset.END, topics=["t"], dry_run=False)
        for groups in (1, 0):
            await restart_often(cluster, 6)
            assert len(await admin.list_groups()) == groups

    run(scenario, config={"groups.offsets_retention_ms": "9m"})


def test_transactional_ids_expire():
    async def scenario(cluster):
        await cluster.producer(transactional_id="once").last_transaction()
        for ids in (1, 0):
            await restart_often(cluster, 6)
            assert len(await cluster.admin().list_transactions()) == ids

    run(scenario, config={"transactions.id_retention_ms": "9m"})
