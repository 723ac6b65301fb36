"""An operator's calls about tiered storage, and the check that all nodes have the same tier."""

from __future__ import annotations

import asyncio
from collections.abc import Mapping
from typing import Final

from logd_wire.errors import InvalidConfigError, LogdError

from logd.model.access import Operation
from logd.model.ids import NodeId, TopicPartitionId
from logd.model.tier_settings import REMOTE_STORAGE, is_tiered
from logd.model.topic_config import canonical_topic_config
from logd.node.access import Access
from logd.node.audit import Audit
from logd.node.broker import Broker
from logd.node.caller import Caller
from logd.node.checks import INT64_MAX, check_partition, check_range
from logd.runtime.peers import AskStatus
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

    async def claim(self, caller: Caller) -> str:
        """Make this cluster the owner of its tier, and return the tier's location."""
        self._access.check_cluster(caller, Operation.ALTER)
        self._broker.check_running()
        tier, location = self._broker.image.tier, self._broker.config.tier.location
        if tier.is_used and tier.is_empty and tier.claim.location != location:
            await _check_one_location(self._broker, "a claim")
        with self._audit.changing(caller, "claimed the tier"):
            return await self._broker.tier.claim()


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
