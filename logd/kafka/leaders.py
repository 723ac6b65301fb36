"""Names the new leader in a refusal of Produce or Fetch, which saves a Metadata call (KIP-951)."""

from __future__ import annotations

from logd_wire.errors import LogdError, NotLeaderError

from logd.kafka.codec import Fields
from logd.kafka.edge import KafkaEdge


def name_leader(edge: KafkaEdge, error: LogdError, partition: Fields, response: Fields) -> None:
    """Add the leader that `error` knows to the answer for a partition, and to its response."""
    if not isinstance(error, NotLeaderError):
        return
    node = edge.services.records.leader_in(error)
    if node and (endpoint := edge.endpoint_of(node)):
        partition["current_leader"] = {
            "leader_id": node.node_id,
            "leader_epoch": error.leader_epoch,
        }
        if endpoint not in response.setdefault("node_endpoints", []):
            response["node_endpoints"].append(endpoint)
