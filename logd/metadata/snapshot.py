"""An image as records: replayed from nothing they give an equal image.

That is what a snapshot of the metadata holds. No record is larger than an entry may be, however
many partitions a topic has.
"""

from __future__ import annotations

from collections.abc import Iterator
from typing import Final

from logd.metadata.image import AccessImage, ClusterImage, TopicImage
from logd.metadata.records import (
    AccessModeSet,
    AclsChanged,
    BindingAdded,
    ClusterFormed,
    DeclarationKept,
    DefaultsChosen,
    ExchangeDeclared,
    LevelRaised,
    MemoryQueueDeclared,
    MetadataRecord,
    NodeRegistered,
    OriginalSet,
    PartitionsAdded,
    PolicySet,
    ProducerIdsAllocated,
    QuotaSet,
    TopicCreated,
    UserSet,
    VhostSet,
    VotersChanged,
)
from logd.metadata.schema_replay import schema_records
from logd.model.access import RULES_PER_CHANGE_MAX, Mode
from logd.model.ids import NO_NODE
from logd.model.levels import BASE_LEVEL
from logd.model.topology import BUILT_IN, Topology

#: A partition takes about 40 bytes and, at worst, 10 for each replica: 1 MiB is far away.
PARTITIONS_PER_RECORD: Final = 1_000


def image_records(image: ClusterImage) -> tuple[MetadataRecord, ...]:
    """Return records that rebuild `image`; none for the image before the first record."""
    return tuple(_records(image))


def _removed_records(image: ClusterImage) -> Iterator[MetadataRecord]:
    for key, removed in image.removed.items():
        if rack := image.removed_racks.get(key):
            # Only a registration names a rack, and every release replays this pair.
            yield NodeRegistered(removed.node_id, key, key, "", rack, "", removed.node_epoch, True)
        yield removed


def _records(image: ClusterImage) -> Iterator[MetadataRecord]:
    if image.cluster_id is None:
        return
    yield ClusterFormed(image.cluster_id)
    if image.level > BASE_LEVEL:
        yield LevelRaised(image.level, image.early_jobs)
    if image.defaults_level:
        yield DefaultsChosen(image.defaults_level)
    # Before the nodes: the id of a removed node may be in use again.
    yield from _removed_records(image)
    yield from image.nodes.values()
    if image.voters:
        yield VotersChanged(image.voters)
    if image.next_producer_id:
        # Only the end of what was handed out counts, not to whom.
        yield ProducerIdsAllocated(NO_NODE, image.next_producer_id - 1, 1)
    yield from image.deleted.values()
    yield from image.requests.values()
    yield from _of_access(image.access)
    yield from image.group_configs.values()
    yield from image.throttle_rates.values()
    yield from map(QuotaSet, image.quotas.entries.values())
    yield from schema_records(image.schemas)
    # Before the queues, so that no policy has to go through them all.
    for policies in image.topology.policies.values():
        yield from map(PolicySet, policies.values())
    for topic in image.topics.values():
        yield from _of_topic(topic)
    yield from _of_topology(image.topology)
    yield from image.tier.records()
    yield from image.erasures.records()


def _of_topology(topology: Topology) -> Iterator[MetadataRecord]:
    for exchange in topology.exchanges.values():
        if exchange.name not in BUILT_IN:
            yield ExchangeDeclared(exchange)
    for queue in topology.queues.values():
        if not queue.durable:
            yield MemoryQueueDeclared(
                queue.queue_id, queue.name, queue.node_id, queue.overrides, queue.owner
            )
        if queue.declaration:
            yield DeclarationKept(queue.queue_id, queue.declaration)
    for source in topology.outgoing:
        yield from map(BindingAdded, topology.bindings_from(source))
    yield from map(OriginalSet, topology.originals.values())


def _of_access(access: AccessImage) -> Iterator[MetadataRecord]:
    if access.secret or access.mode is not Mode.OPEN:
        yield AccessModeSet(access.mode, access.secret)
    yield from map(UserSet, access.users.values())
    yield from map(VhostSet, access.vhosts.values())
    rules = tuple(access.rules)
    for start in range(0, len(rules), RULES_PER_CHANGE_MAX):
        yield AclsChanged(rules[start : start + RULES_PER_CHANGE_MAX])


def _of_topic(topic: TopicImage) -> Iterator[MetadataRecord]:
    first, *others = (
        topic.partitions[start : start + PARTITIONS_PER_RECORD]
        for start in range(0, max(1, len(topic.partitions)), PARTITIONS_PER_RECORD)
    )
    yield TopicCreated(topic.topic_id, topic.name, first, topic.overrides)
    for partitions in others:
        yield PartitionsAdded(topic.topic_id, partitions)
