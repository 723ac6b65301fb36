"""The records of erasures. See docs/internals/erasure.md."""

from __future__ import annotations

from dataclasses import field
from typing import ClassVar, NamedTuple

from logd_wire.deferred import dataclass

from logd.model.erasure import Digests
from logd.model.ids import LeaderEpoch, NodeId, TopicId
from logd.model.levels import ERASURE_LEVEL


@dataclass(frozen=True, slots=True)
class ErasureBegun:
    """The records of some keys are to be erased from a topic."""

    version: ClassVar[int] = ERASURE_LEVEL

    erasure_id: bytes
    topic_id: TopicId
    begun_ms: int
    #: Of the partitions at this moment. Later epochs have only later records.
    leader_epochs: tuple[LeaderEpoch, ...]
    key_count: int
    #: Empty in the snapshot of a finished erasure.
    digests: Digests = field(repr=False)


class ErasureEnd(NamedTuple):
    """The records of a partition below this offset are committed, and subject to an erasure."""

    partition: int
    end_offset: int


@dataclass(frozen=True, slots=True)
class ErasureBounded:
    """Leaders have fixed the ends of some partitions, or lowered them after a loss of records."""

    version: ClassVar[int] = ERASURE_LEVEL

    erasure_id: bytes
    ends: tuple[ErasureEnd, ...]


@dataclass(frozen=True, slots=True)
class ErasureProgressed:
    """How far a node has come. It replaces the node's last report."""

    version: ClassVar[int] = ERASURE_LEVEL

    erasure_id: bytes
    node_id: NodeId
    #: Those whose replicas on the node have no erased record in any file, ascending.
    partitions: tuple[int, ...] = ()
    #: About how much of the others it has yet to read.
    bytes_left: int = 0
    #: Why it cannot go on with a replica; empty: nothing is in the way.
    obstacle: str = ""
    #: No file of the node has an erased record, including its journal and its quarantine.
    is_done: bool = False


@dataclass(frozen=True, slots=True)
class TierErased:
    """No object of these partitions has an erased record."""

    version: ClassVar[int] = ERASURE_LEVEL

    erasure_id: bytes
    partitions: tuple[int, ...]


@dataclass(frozen=True, slots=True)
class ErasureFinished:
    """The records are gone everywhere, and the digests are forgotten."""

    version: ClassVar[int] = ERASURE_LEVEL

    erasure_id: bytes


ErasureRecord = ErasureBegun | ErasureBounded | ErasureProgressed | TierErased | ErasureFinished
