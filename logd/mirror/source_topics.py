"""The source's topics and leaders, as its metadata last showed them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Mapping
from typing import Final, NamedTuple

from logd.kafka.codec import Fields
from logd.kafka.errors import Code
from logd.kafka.schema import NO_UUID
from logd.mirror.source_brokers import Brokers, address_of, metadata_request
from logd.mirror.source_connection import error_of
from logd.mirror.source_errors import SourceError, SourceUnavailable, TopicGone
from logd.mirror.source_types import Partition, SourceTopic

_READ: Final = 1 << 3


class Leader(NamedTuple):
    """Where a partition is read. A broker refuses an outdated epoch or topic id."""

    node_id: int
    address: str
    epoch: int
    topic_id: bytes


class _Known(NamedTuple):
    """A topic, the leaders that its partitions have, and the nodes with its replicas."""

    topic: SourceTopic
    leaders: dict[int, Leader]
    nodes: frozenset[int]


class SourceTopics:
    """A cache of metadata. A partition's entry is read again after a failure."""

    def __init__(self, brokers: Brokers) -> None:
        self._brokers = brokers
        self._known: dict[str, _Known] = {}
        self._doubted: set[Partition] = set()

    async def refresh(self, names: Collection[str] | None) -> dict[str, SourceTopic]:
        expected = set(self._known) if names is None else self._known.keys() & names
        found = _topics(
            await self._brokers.metadata(names, include_topic_authorized_operations=True)
        )
        if missing := expected - found.keys():
            # One broker may not have heard of a new topic yet.
            answers = await self._brokers.call_all("Metadata", metadata_request(missing))
            for answer in answers.values():
                if not isinstance(answer, SourceError):
                    found |= _topics(answer)
            for name in missing - found.keys():
                self._known.pop(name, None)
        self._known |= found
        self._doubted = {
            each for each in self._doubted if each[0] in self._known and each[0] not in found
        }
        return {name: each.topic for name, each in found.items()}

    def leader(self, partition: Partition) -> Leader | None:
        known = self._known.get(partition[0])
        return known.leaders.get(partition[1]) if known else None

    def first_led(self, name: str) -> Partition:
        """The topic's first partition that is known to have a leader, or else its first."""
        return name, min(self._known[name].leaders, default=0) if name in self._known else 0

    def doubt(self, partitions: Iterable[Partition]) -> None:
        self._doubted.update(partitions)

    def nodes_down(self) -> set[int]:
        """The brokers that hold replicas and are not in service."""
        nodes = {node for each in self._known.values() for node in each.nodes}
        return nodes - self._brokers.addresses.keys()

    async def leaders(
        self, partitions: Collection[Partition], topic_ids: Mapping[str, bytes]
    ) -> dict[Partition, Leader | SourceError]:
        found = {each: self._route(each, topic_ids) for each in partitions}
        outdated = {
            each[0]
            for each, leader in found.items()
            if isinstance(leader, SourceError) or each in self._doubted
        }
        if not outdated:
            return found
        await self.refresh(outdated)
        return {each: self._route(each, topic_ids) for each in partitions}

    def _route(self, partition: Partition, topic_ids: Mapping[str, bytes]) -> Leader | SourceError:
        name, index = partition
        if name not in self._known:
            return TopicGone(f"the source has no topic {name}")
        topic, leaders, _ = self._known[name]
        if topic.error and not topic.partitions:
            return topic.error
        if topic.topic_id and topic_ids.get(name, b"") not in (b"", NO_UUID, topic.topic_id):
            return TopicGone(f"the source's topic {name} was deleted and created again")
        return leaders.get(index) or SourceUnavailable(
            f"{name}/{index} has no leader on the source"
        )


def _topics(metadata: Fields) -> dict[str, _Known]:
    addresses = {each["node_id"]: address_of(each) for each in metadata["brokers"]}
    return {
        each["name"]: _topic(each, addresses)
        for each in metadata["topics"]
        if each["error_code"] != Code.UNKNOWN_TOPIC_OR_PARTITION
    }


def _topic(fields: Fields, addresses: Mapping[int, str]) -> _Known:
    name, partitions = fields["name"], fields["partitions"]
    topic_id = b"" if fields["topic_id"] == NO_UUID else fields["topic_id"]
    # Negative where the broker does not tell.
    rights = fields["topic_authorized_operations"]
    error = None
    if fields["error_code"]:
        error = error_of(fields["error_code"], f"topic {name}", "Read")
    elif rights > 0 and not rights & _READ:
        error = error_of(Code.TOPIC_AUTHORIZATION_FAILED, f"topic {name}", "Read")
    leaders = {
        each["partition_index"]: Leader(node, addresses[node], each["leader_epoch"], topic_id)
        for each in partitions
        if (node := each["leader_id"]) in addresses
    }
    replicas = [each["replica_nodes"] for each in partitions]
    # A partition has more replicas while it moves.
    factor = min(map(len, replicas), default=1)
    topic = SourceTopic(name, topic_id, len(partitions), factor, fields["is_internal"], error)
    return _Known(topic, leaders, frozenset().union(*replicas))
