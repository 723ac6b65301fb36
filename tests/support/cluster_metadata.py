"""Reads, changes and waits for the metadata of a `MemoryCluster`."""

from __future__ import annotations

from collections.abc import Callable

from logd_client.values import TopicInfo

from logd.node.broker import Broker
from logd.testing import MemoryCluster
from tests.support.loops import until


def broker(cluster: MemoryCluster, node: int) -> Broker:
    return cluster.processes[node].node.broker


def voters(cluster: MemoryCluster, node: int) -> list[int]:
    return [voter.node_id for voter in broker(cluster, node).quorum.voters]


async def formed(cluster: MemoryCluster, *nodes: int) -> int:
    """Wait until all of `nodes` vote; returns the leader."""
    await until(lambda: all(voters(cluster, node) == list(nodes) for node in nodes))
    await until(lambda: cluster.leader() is not None)
    leader = cluster.leader()
    assert leader is not None
    return leader


async def create(cluster: MemoryCluster, name: str, node: int, partitions: int = 1) -> TopicInfo:
    return await cluster.create_topic(name, node=node, partitions=partitions, replication_factor=1)


def same_image(cluster: MemoryCluster, *nodes: int) -> Callable[[], bool]:
    def check() -> bool:
        first, *others = (broker(cluster, node).image for node in nodes)
        return all(other == first for other in others)

    return check
