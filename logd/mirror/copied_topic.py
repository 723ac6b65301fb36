"""What the copying of a topic needs to know about it."""

from __future__ import annotations

from typing import NamedTuple

from logd.metadata import TopicImage
from logd.model.ids import TopicId
from logd.model.topic_config import parse_topic_config


class CopiedTopic(NamedTuple):
    """A topic of the source and its copy."""

    name: str
    topic_id: TopicId
    #: Empty if the source has no topic ids, or the topic is not mirrored.
    source_id: bytes
    #: So many exist on both sides.
    partitions: int
    #: `delete.retention.ms` of a compacted topic.
    tombstones_ms: int | None = None
    #: The stored time up to which the copy is whole; 0: it has never caught up.
    complete_ms: int = 0

    @classmethod
    def of(cls, image: TopicImage) -> CopiedTopic:
        config = parse_topic_config(image.config, replication_factor=image.replication_factor)
        return cls(
            image.name,
            image.topic_id,
            bytes.fromhex(image.mirror_source.topic_id) if image.mirror_source else b"",
            len(image.partitions),
            config.delete_retention_ms if config.compacts else None,
            image.mirror_complete_ms,
        )

    @property
    def compacts(self) -> bool:
        return self.tombstones_ms is not None
