"""The explanation of a cluster in which too few voters are left to decide anything."""

from __future__ import annotations

from collections.abc import Collection, Iterable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from logd_client import ClusterInfo


def no_quorum(cluster: ClusterInfo, answering: Collection[int]) -> str:
    """Say that too few voters answer to decide anything, what goes on, and what to do; empty:
    enough answer, a controller leads, or nobody is known to vote."""
    voters = sorted(member.id for member in cluster.members if member.voter)
    there = [voter for voter in voters if voter in answering or voter == cluster.node_id]
    needed = len(voters) // 2 + 1
    if not voters or cluster.controller_id is not None or len(there) >= needed:
        return ""
    addresses = {node.id: node.address for node in cluster.nodes}
    gone = [
        f"{voter} at {addresses[voter]}" if addresses.get(voter) else str(voter)
        for voter in voters
        if voter not in there
    ]
    missing = needed - len(there)
    return (
        f"no quorum: {len(there)} of {len(voters)} voters answer{'s' if len(there) == 1 else ''} "
        f"({_named(map(str, there))}), {needed} are needed; no answer from {_named(gone)}. "
        "Meanwhile nothing is written or read, and no topic, leader or member changes; topics and "
        f"nodes are shown as node {cluster.node_id} knew them last, and `logd log dump` reads the "
        f"data of a stopped node. To do: start {missing} more of the voters; the rest follows by "
        "itself. If their data is lost for good, stop a survivor and run `logd node recover "
        "--data-dir DIR --dry-run` there"
    )


def _named(nodes: Iterable[str]) -> str:
    names = list(nodes)
    return f"{'node' if len(names) == 1 else 'nodes'} {', '.join(names)}"
