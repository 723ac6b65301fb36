"""What differs between two images, for those who follow them."""

from __future__ import annotations

from dataclasses import dataclass

from logd.metadata.image import ClusterImage, TopicImage


@dataclass(frozen=True, slots=True)
class TopicChanges:
    """From one image to a later one."""

    #: Topics of which anything is new, by name.
    changed: tuple[TopicImage, ...]
    #: Those that are configured otherwise, or new.
    configured: tuple[TopicImage, ...]
    #: As they were before.
    deleted: tuple[TopicImage, ...]
    #: Whether any partition came, went, or has other replicas.
    is_placed_anew: bool


def topic_changes(before: ClusterImage, after: ClusterImage) -> TopicChanges:
    """Return what became of the topics; says too much of images that do not come of each other."""
    changed: list[TopicImage] = []
    configured: list[TopicImage] = []
    deleted: list[TopicImage] = []
    is_placed_anew = before.topic_ids is not after.topic_ids
    for topic_id in after.topics_touched_since(before):
        old, topic = before.topics.get(topic_id), after.topics.get(topic_id)
        # Topics that did not change are the same objects in both images.
        if old is topic:
            continue
        if topic is None:
            deleted.append(before.topics[topic_id])
            continue
        changed.append(topic)
        if old is None or not topic.has_same_config(old):
            configured.append(topic)
        is_placed_anew = is_placed_anew or old is None or _is_placed_anew(topic, old)
    changed.sort(key=lambda each: each.name)
    return TopicChanges(tuple(changed), tuple(configured), tuple(deleted), is_placed_anew)


def _is_placed_anew(topic: TopicImage, before: TopicImage) -> bool:
    known = before.partitions
    return any(
        state.partition >= len(known) or state.replicas != known[state.partition].replicas
        for state in topic.changed_since(before)
    )
