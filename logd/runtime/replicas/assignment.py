"""What the leader of a partition needs to know of the metadata."""

from __future__ import annotations

from collections.abc import Mapping

from logd.metadata import PartitionImage
from logd.model.ids import NodeId
from logd.replication import Assignment


def assignment_of(
    state: PartitionImage,
    node_epochs: Mapping[NodeId, int],
    min_isr: int,
    evicted: frozenset[NodeId],
) -> Assignment:
    """`node_epochs` has the nodes that are in service."""
    return Assignment(
        leader_epoch=state.leader_epoch,
        partition_epoch=state.partition_epoch,
        replicas=state.replicas,
        isr=state.isr,
        node_epochs={node: node_epochs[node] for node in state.replicas if node in node_epochs},
        min_isr=min_isr,
        evicted=evicted,
    )
