"""A node that starts from an older copy of its data directory is named, and loses no record."""

from __future__ import annotations

import asyncio

import pytest

from logd.testing import run
from tests.integration.runtime.test_recovery import crash, filled, image, is_durable, read, write
from tests.support.replicated_topic import NODES, until


@pytest.mark.parametrize("taken", ["stopped", "running"])
def test_it_catches_up_under_the_same_controller(taken, caplog):
    async def scenario(cluster):
        await filled(cluster)
        if taken == "stopped":
            await cluster.stop(3)
        copy = cluster.processes[3].files.synced()
        await cluster.restart(3)
        await cluster.create_topic("later")
        await write(cluster, range(10, 20))
        await cluster.stop(3)
        assert "went back in time" not in caplog.text
        await cluster.add(3, peers=NODES, files=copy)
        await until(lambda: is_durable(cluster))
        assert "later" in image(cluster, 3).topic_ids
        await cluster.restart(3)
        await cluster.crash(1)
        assert await read(cluster, 3) == list(range(20))

    run(scenario, nodes=3, limit_s=120)
    assert caplog.text.count("node 3 went back in time") == 1


@pytest.mark.parametrize("node", NODES)
@pytest.mark.parametrize("has_restarted", [True, False])
@pytest.mark.each_value
def test_it_leads_nothing_with_its_old_logs_after_all_nodes_were_down(node, has_restarted, caplog):
    async def scenario(cluster):
        await filled(cluster)
        await until(lambda: is_durable(cluster))
        copy = cluster.processes[node].files.synced()
        if has_restarted:
            await cluster.restart(node)
        await until(lambda: is_durable(cluster))
        await write(cluster, range(10, 40))
        await asyncio.sleep(10)
        await crash(cluster, *NODES)
        others = [cluster.restart(each) for each in NODES if each != node]
        await asyncio.gather(cluster.add(node, peers=NODES, files=copy), *others)
        await until(lambda: is_durable(cluster))
        assert await read(cluster) == list(range(40))
        assert ("it copies what it lacks before it leads" in caplog.text) == has_restarted

    run(scenario, nodes=3, limit_s=120)
