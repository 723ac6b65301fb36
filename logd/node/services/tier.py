"""An operator's calls about tiered storage, and the check that all nodes have the same tier."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping, Sequence
from typing import Final

from logd_wire.errors import InvalidConfigError, LogdError

from logd.model.access import Operation, Resource
from logd.model.ids import ID_BYTES, NodeId, TopicId, TopicPartitionId
from logd.model.tier_settings import REMOTE_STORAGE, is_tiered
from logd.model.topic_config import canonical_topic_config
from logd.node import limits
from logd.node.access import Access
from logd.node.audit import Audit, listed
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import INT64_MAX, check_count, check_drawn_id, check_partition, check_range
from logd.node.services.new_names import authorized_name
from logd.node.services.new_partitions import wait_for_other_nodes
from logd.node.services.protection import check_may_destroy
from logd.node.services.topic_checks import check_config
from logd.runtime.peers import AskStatus
from logd.runtime.tier.attaching import Attachment, BucketTopic
from logd.runtime.tier.tiered_log import Verified

_ASK_MS: Final = 2_000


class TierService:
    """Operations on the cluster's tier."""

    def __init__(self, broker: Broker, access: Access, audit: Audit) -> None:
        self._broker = broker
        self._access = access
        self._audit = audit

    async def verify(self, caller: Caller, name: str, partition: int, offset: int) -> Verified:
        """Download and check the object that has `offset`, of a partition that is led here."""
        topic = self._access.topic(caller, Operation.ALTER, name)
        check_partition(partition)
        check_range("offset", offset, 0, INT64_MAX)
        self._broker.check_running()
        led = self._broker.find_stored(TopicPartitionId(topic.topic_id, partition), -1)
        return await self._broker.tier.verify(led, offset)

    async def claim(self, caller: Caller, discard: Sequence[str]) -> str:
        """Make this cluster the owner of its tier, and return the tier's location.

        Records that only the bucket has refuse that, unless their topic is in `discard`.
        """
        self._access.check_cluster(caller, Operation.ALTER)
        check_count("topics", len(discard), limits.TOPICS_MAX)
        for name in discard:
            topic = self._access.topic(caller, Operation.DELETE, name)
            await check_may_destroy(self._broker, topic.topic_id, "trimmed")
        self._broker.check_running()
        tier, location = self._broker.image.tier, self._broker.config.tier.location
        if tier.is_empty and tier.claim.location != location:
            await _check_one_location(self._broker, "a claim")
        what = f", and discarded later records of {listed(discard)}" if discard else ""
        with self._audit.changing(caller, f"claimed the tier{what}"):
            return await self._broker.tier.claim(discard)

    async def topics(self, caller: Caller, name: str) -> list[BucketTopic]:
        """The topics in the bucket that the caller may see; with a `name`, only those."""
        self._access.check_cluster(caller, Operation.DESCRIBE)
        self._broker.check_running()
        found = await self._broker.tier.attacher.topics(
            lambda each: name in ("", each) and (not each or self._access.may_see(caller, each))
        )
        return [self._shown(caller, each) for each in found]

    async def attach(self, caller: Caller, asked: Attachment) -> BucketTopic:
        """Make a topic of one in the bucket. An empty name or id is filled in."""
        # It reads what the rules of another cluster protect.
        self._access.check_cluster(caller, Operation.ALTER)
        check_config(asked.config)
        check_drawn_id("topic_id", asked.topic_id)
        broker, attacher = self._broker, self._broker.tier.attacher
        broker.check_running()
        name = asked.name or (await attacher.described(asked.folder)).name
        name = authorized_name(broker, self._access, caller, name, asked.config)
        await _check_one_location(broker, "attaching a topic")
        topic_id = TopicId(asked.topic_id or broker.random_bytes(ID_BYTES))
        with self._audit.changing(caller, f"attached topic {name} from {asked.folder[:100]!a}"):
            attached = await attacher.attach(asked._replace(name=name, topic_id=topic_id))
        await wait_for_other_nodes(broker)
        return self._shown(caller, attached)

    def _shown(self, caller: Caller, topic: BucketTopic) -> BucketTopic:
        may = self._access.may(caller, Operation.DESCRIBE_CONFIGS, Resource.TOPIC, topic.name)
        return topic if may else topic._replace(config={})


async def check_same_tier(
    broker: Broker, given: Mapping[str, str], stored: Mapping[str, str]
) -> None:
    """Refuse to make a topic tiered while a node has another `tier.location` than this one.

    A node that does not answer passes. Health reports it if it turns out to differ.
    """
    name = REMOTE_STORAGE.name
    if name not in given or is_tiered(stored):
        return
    if not is_tiered(dict(canonical_topic_config({name: given[name]}))):
        return
    await _check_one_location(broker, f"{name}=true")


async def _check_one_location(broker: Broker, what: str) -> None:
    async def differs(node_id: NodeId) -> bool:
        try:
            told = await broker.ask(node_id, AskStatus(), timeout_ms=_ASK_MS)
        except (LogdError, TimeoutError):
            return False
        return told.status.tier_location != broker.config.tier.location

    own_id = broker.identity.node_id
    others = sorted(broker.image.nodes_in_service - {own_id})
    for node_id, is_other in zip(others, await asyncio.gather(*map(differs, others)), strict=True):
        if is_other:
            raise InvalidConfigError(
                f"{what} needs one tier.location, and nodes {own_id} and {node_id} differ",
                hint="give all nodes the same one, and restart them",
            )
