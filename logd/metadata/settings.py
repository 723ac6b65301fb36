"""What the metadata machine takes from the node's configuration."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import lru_cache

from logd.metadata.image import TopicImage
from logd.metadata.records import Overrides
from logd.model.ids import NodeId
from logd.model.levels import FLOOR_LEVEL
from logd.model.topic_config import AGREED, MIN_ISR, canonical_topic_config, parse_topic_config


@dataclass(frozen=True, slots=True)
class MetadataSettings:
    """What new topics get where a command does not say, and how far they may go."""

    partitions: int = 1
    #: -1: one for each voter, at most 3 and at most `replication_factor_max`.
    replication_factor: int = -1
    #: Nodes with which this process began the cluster: they vote as soon as they have joined.
    founders: frozenset[NodeId] = frozenset()
    #: The nodes of `cluster.peers`.
    peers: frozenset[NodeId] = frozenset()
    #: A cluster that this process founds starts at this level.
    founding_level: int = FLOOR_LEVEL
    topic_defaults: Mapping[str, str] = field(default_factory=dict)
    #: Empty: this node has no tier.
    tier_location: str = ""
    #: So many replicas of a partition are possible.
    replication_factor_max: int = 32_767
    #: So many partitions change in one entry at most; the rest waits for `ElectLeaders`.
    changes_per_entry_max: int = 2_000
    #: Leaderships that one `BalanceLeaders` returns to preferred leaders. Each leader change syncs
    #: an epoch file, so many at once would stall writes.
    balanced_at_once: int = 10

    def min_insync_replicas(self, topic: TopicImage) -> int:
        """The value in force for a topic, whatever else its configuration holds."""
        return min_isr_of(topic.overrides, topic.replication_factor)

    def agreed_defaults(self, replication_factor: int) -> dict[str, str]:
        """Defaults that a topic gets as its own, for all nodes to go by whatever they have."""
        named = {name: text for name, text in self.topic_defaults.items() if name in AGREED}
        agreed = dict(canonical_topic_config(named))
        if MIN_ISR in agreed:
            # A default for all topics is not meant to forbid topics with fewer replicas.
            agreed[MIN_ISR] = str(min(int(agreed[MIN_ISR]), replication_factor))
            if replication_factor == 1:
                del agreed[MIN_ISR]
        return agreed


def min_isr_of(overrides: Overrides, replication_factor: int) -> int:
    """The `min.insync.replicas` of a topic with these settings of its own."""
    own = next((text for name, text in overrides if name == MIN_ISR), None)
    return _min_isr(own, replication_factor)


@lru_cache(maxsize=1_024)
def _min_isr(own: str | None, replication_factor: int) -> int:
    # Every topic is asked whenever a node comes or goes.
    overrides = {} if own is None else {MIN_ISR: own}
    return parse_topic_config(overrides, replication_factor=replication_factor).min_insync_replicas
