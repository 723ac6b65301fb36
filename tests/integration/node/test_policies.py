"""Policies across failovers and idle periods, in virtual time."""

import asyncio

import pytest

from logd.testing import run
from tests.support.message_client import Client

DECLARED = {"keep_failed": 0}


def test_a_policy_outlasts_the_queues_leader_and_a_restart():
    async def scenario(cluster):
        queue = await Client(cluster).declare("q", DECLARED)
        leader = Client(cluster).leader(queue)
        changed = [
            await cluster.admin(node=node).set_policy("p", "q", {"max-length": 1})
            for node in (1, 2, 3)
        ]
        assert changed == [True, False, False]
        await cluster.crash(leader)
        client = Client(cluster, leader % 3 + 1)
        await client.send(queue, b"a", b"b")
        assert await client.drain(queue) == [b"b"]
        await cluster.restart(leader)
        [policy] = await cluster.admin(node=leader).list_policies()
        assert policy.queue_count == 1

    run(scenario, nodes=3)


@pytest.mark.parametrize("in_memory", [False, True])
def test_a_new_expiry_counts_from_the_change(in_memory):
    async def scenario(cluster):
        client = Client(cluster)
        await client.send(await client.declare("q", DECLARED, in_memory=in_memory), b"a")
        await asyncio.sleep(30)
        await cluster.admin().set_policy("p", "q", {"expires": 10_000})
        await asyncio.sleep(8)
        assert "q" in client.broker.image.topology.queues
        await asyncio.sleep(4)
        assert "q" not in client.broker.image.topology.queues

    run(scenario)
