"""`Admin.list_clients` on three nodes, whose connections are made up."""

from __future__ import annotations

from functools import partial

import pytest
from logd_wire.errors import ConfigError, InvalidRequestError, NetworkError

from logd.node.network.metered_scheduler import Usage
from logd.testing import run

SHARES = {1: (0.1, 0.0, 0.5), 2: (0.2, 0.6), 3: (0.3,)}


def usage(shares):
    yield
    return [Usage("ipv4:h:1", "grpc", "User:ann", "c", 1, 2, 3, 4, each, True) for each in shares]


def admin_of(cluster):
    for node, shares in SHARES.items():
        cluster.processes[node].node.scheduler.usage = partial(usage, shares)
    return cluster.admin()


def ranking(found):
    return [(each.node_id, each.loop_share) for each in found.connections]


def test_the_loudest_of_all_nodes_come_first():
    async def scenario(cluster):
        admin = admin_of(cluster)
        found = await admin.list_clients(limit=2)
        assert ranking(found) == [(2, 0.6), (1, 0.5)]
        assert [each.connections for each in found.nodes] == [3, 2, 1]
        first = found.connections[0]
        rates = first.requests_per_second, first.bytes_in_per_second, first.bytes_out_per_second
        assert (first.address, first.age_ms, rates, first.slowed) == ("h:1", 1, (2, 3, 4), True)
        assert ranking(await admin.list_clients(1, limit=0)) == [(1, 0.5), (1, 0.1), (1, 0)]
        with pytest.raises(InvalidRequestError, match="has no node 9"):
            await admin.list_clients(9)
        with pytest.raises(ConfigError, match="limit"):
            await admin.list_clients(limit=-1)

    run(scenario, nodes=3)


def test_a_node_that_is_down_is_left_out_with_its_reason():
    async def scenario(cluster):
        admin = admin_of(cluster)
        await cluster.crash(3)
        well, _, down = (await admin.list_clients()).nodes
        assert (well.connections, down.connections) == (3, None)
        assert "does not answer" in down.problem
        with pytest.raises(NetworkError, match="node 3 does not answer"):
            await admin.list_clients(3)

    run(scenario, nodes=3)
