"""The progress of replicas that are not in sync, as the leader of the partition knows it."""

from __future__ import annotations

from collections.abc import Container, Iterator
from dataclasses import dataclass

from logd.model.ids import NodeId
from logd.runtime.replicas.partition import Partition


@dataclass(frozen=True, slots=True)
class ReplicaProgress:
    """The progress of one replica that is not in sync; `end_offset` -1: unknown."""

    node_id: NodeId
    end_offset: int
    records_left: int
    #: About.
    bytes_left: int


def replica_progress(partition: Partition, nodes: Container[NodeId]) -> Iterator[ReplicaProgress]:
    """Nothing where another node leads. `nodes`: the registered ones, in service or not."""
    view = partition.view
    for node_id, said_offset in partition.followers_behind():
        # What a replaced node has said was on the disk that is lost.
        end_offset = said_offset if node_id in nodes else -1
        begin = max(end_offset, view.start_offset)
        left = max(view.written_end_offset - begin, 0)
        yield ReplicaProgress(node_id, end_offset, left, view.size_from(begin))
