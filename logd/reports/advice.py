"""What an operator should do soon in a cluster that is healthy all the same."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import TYPE_CHECKING

from logd.model.restore_source import RESTORE_HINT, RESTORE_SOURCE

if TYPE_CHECKING:
    from logd_client import ClusterInfo, TopicInfo


def advice(cluster: ClusterInfo, topics: Sequence[TopicInfo]) -> Iterator[tuple[str, str]]:
    """Each piece as a stable name and its words."""
    reads = min((member.metadata_version or 0 for member in cluster.members), default=0)
    if cluster.level is not None and cluster.level < reads:
        words = (
            f"the cluster is at level {cluster.level}, and every node reads {reads}. Newer features"
            " are off, or fail at their first use while a node is down. Once you will not go back"
            f" to an older release, run `logd cluster level --raise-to {reads}`"
        )
        yield "level_behind", words
    for topic in topics:
        if RESTORE_SOURCE.name in topic.config:
            yield "topic_restoring", f"{topic.shown_name} is half restored: {RESTORE_HINT}"
    weak = [
        topic.name
        for topic in topics
        if topic.internal and any(len(each.replicas) < 3 for each in topic.partitions)
    ]
    if weak and sum(member.voter for member in cluster.members) >= 3:
        words = f"fewer than 3 replicas keep {', '.join(weak)}"
        yield "few_replicas", f"{words}; run `logd cluster balance --replicas 3`"
