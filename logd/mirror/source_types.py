"""What the source says about its topics, logs and groups."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import NamedTuple

from logd.mirror.source_errors import SourceError

#: A topic's name and a partition's index.
Partition = tuple[str, int]


@dataclass(frozen=True, slots=True)
class SourceTopic:
    """A topic of the source."""

    name: str
    #: 16 bytes. Empty if the source has no topic ids, as Kafka before 2.8.
    topic_id: bytes
    partitions: int
    replication_factor: int = 1
    internal: bool = False
    #: Why it cannot be read. The other fields may then be empty.
    error: SourceError | None = None


class SourceSetting(NamedTuple):
    """The value of a setting that is in force for a topic."""

    value: str
    #: Whether it is set on the topic, and not inherited from the broker.
    own: bool


class Offsets(NamedTuple):
    """The bounds of a log. `stable` is below `high` while a transaction is open."""

    start: int
    stable: int
    high: int


class Aborted(NamedTuple):
    """An aborted transaction."""

    first_offset: int
    producer_id: int


@dataclass(frozen=True, slots=True)
class Fetched:
    """One partition's part of a fetch."""

    #: As the broker sent them: the first may begin before the offset, and the last may be cut off.
    batches: bytes
    #: In the order of their first offsets.
    aborted: tuple[Aborted, ...]
    offsets: Offsets


@dataclass(frozen=True, slots=True)
class GroupListing:
    """The consumer groups that the brokers have listed."""

    names: tuple[str, ...]
    #: Why groups may be missing, such as a broker that did not answer.
    problems: tuple[SourceError, ...] = ()
    #: Without Describe on the cluster, a user sees only the groups that it may describe.
    maybe_hidden: bool = False
    #: Not among `names`: they have no committed offsets, so their progress cannot be copied.
    share_groups: tuple[str, ...] = ()


@dataclass(frozen=True, slots=True)
class SourceGroup:
    """The members of a group."""

    members: int
    #: What they subscribe to or are assigned. None if that is unknown, as during a rebalance.
    topics: frozenset[str] | None

    def may_read(self, topic: str) -> bool:
        return self.members > 0 and (self.topics is None or topic in self.topics)


class Position(NamedTuple):
    """A committed offset."""

    offset: int
    metadata: str


@dataclass(frozen=True, slots=True)
class GroupPositions:
    """What a group has committed."""

    committed: Mapping[Partition, Position]
    #: Left out of `committed`, because an open transaction is about to change them.
    pending: frozenset[Partition] = frozenset()
