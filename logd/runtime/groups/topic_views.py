"""The cluster's topics as the groups' machines see them, kept up with the metadata."""

from __future__ import annotations

from collections.abc import Iterable, Mapping

from logd.groups import TopicView
from logd.metadata import ClusterImage, TopicImage, topic_changes
from logd.model.ids import NodeId


class TopicViews:
    """One view of each topic, which all machines of the node share."""

    def __init__(self) -> None:
        #: Replaced and never changed, because machines and requests keep it.
        self.by_name: dict[str, TopicView] = {}
        self._racks: dict[NodeId, str] = {}

    def follow(self, before: ClusterImage, after: ClusterImage) -> set[str]:
        """Return the names of the topics whose views came, went or changed."""
        changes = topic_changes(before, after)
        racks = {node.node_id: node.rack for node in after.nodes.values() if node.rack}
        topics: Iterable[TopicImage]
        if racks != self._racks:
            self._racks, topics = racks, after.topics.values()
        else:
            topics = changes.changed if changes.is_placed_anew else changes.configured
        views = ((topic.name, _view_of(topic, racks)) for topic in topics)
        new = {name: view for name, view in views if view != self.by_name.get(name)}
        gone = {topic.name for topic in changes.deleted} - new.keys()
        if new or gone:
            self.by_name = self.by_name | new
            for name in sorted(gone):
                del self.by_name[name]
        return gone | new.keys()


def _view_of(topic: TopicImage, racks: Mapping[NodeId, str]) -> TopicView:
    """A topic that is being restored keeps its offsets, and has no partitions to assign."""
    if topic.restore_source:
        return TopicView(topic.topic_id, 0)
    placed = [state.replicas for state in topic.partitions] if racks else []
    racks_of = {
        replicas: frozenset(racks[node] for node in replicas if node in racks)
        for replicas in dict.fromkeys(placed)
    }
    in_racks = tuple(racks_of[at] for at in placed)
    epoch = min((state.leader_epoch for state in topic.partitions), default=0)
    is_mirrored = bool(topic.mirror_source)
    return TopicView(topic.topic_id, len(topic.partitions), in_racks, is_mirrored, epoch)
