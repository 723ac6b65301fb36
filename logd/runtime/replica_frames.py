"""What a follower and a leader say to each other about partitions, and the ports for it.

    follower --position--> leader --chunk--> follower --position--> ...

A position is what the follower has made durable: an acknowledgement and a request in one. For each
position a leader sends records once, as soon as there are some; then it waits for the next one.
Chunks without records bring news meanwhile, and are not answered, unless the follower's log starts
later because of them: then it says so. A partition in which nothing happens costs nothing.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple, Protocol

from logd_wire.errors import LogdError

from logd.model.ids import LeaderEpoch, NodeId, TopicPartitionId

#: Positions or chunks that one step of the event loop takes: about two milliseconds of work.
STEP_PARTITIONS: Final = 512


@dataclass(frozen=True, slots=True)
class EpochEnd:
    """Where a leader epoch ends in a log; `epoch` -1: the log has none so old."""

    epoch: int
    end_offset: int


class ReplicaPosition(NamedTuple):
    """How far a replica is. `stop`: it is not followed any more, and the rest means nothing."""

    partition: TopicPartitionId
    leader_epoch: LeaderEpoch
    #: Of the registration of the follower's process.
    node_epoch: int
    #: End of what is durable there.
    end_offset: int
    #: Of the batch before `end_offset`; -1: there is none.
    last_epoch: int
    #: Where the log starts there; -1: it does not say.
    start_offset: int = -1
    #: Only `start_offset` is another one: nothing is asked for, and what was asked for stands.
    again: bool = False
    stop: bool = False


class Hole(NamedTuple):
    """Offsets of one leader epoch that the leader has lost. The end is exclusive."""

    start_offset: int
    end_offset: int
    epoch: int


class ReplicaChunk(NamedTuple):
    """What comes next in a partition: `records`, or why there are none."""

    partition: TopicPartitionId
    leader_epoch: LeaderEpoch
    #: Whole batches as the leader stores them.
    records: bytes = b""
    #: When the leader appended the last of them; -1: unknown.
    append_time_ms: int = -1
    high_watermark: int = 0
    log_start_offset: int = 0
    #: Every replica has what lies below, as far as the leader knows.
    replicated_end: int = 0
    #: Deletes below it may be missing from the leader's log.
    forgotten_end: int = 0
    #: The logs differ below the position.
    diverging: EpochEnd | None = None
    #: The position lies below the start of the leader's log.
    too_low: bool = False
    #: The leader cannot serve the partition now.
    error: LogdError | None = None
    #: (offset, ms), ascending: batches that begin below the offset were appended by then.
    earlier_times: tuple[tuple[int, int], ...] = ()
    #: Comes with `error`, which a follower that knows no holes takes for a refusal.
    hole: Hole | None = None


#: Lets tails take what they can of an encoded frame, and returns a frame of the rest.
Sift = Callable[[bytes], bytes]


class ReplicaStream(Protocol):
    """The follower's end. Methods raise LogdError once the stream is broken."""

    async def write(
        self, positions: Sequence[ReplicaPosition], encoded: Sequence[bytes] = ()
    ) -> None:
        """Say positions, and then the frames of tails; waits while the leader does not read."""
        ...

    async def read(self, sift: Sift | None = None) -> Sequence[ReplicaChunk] | None:
        """The next chunks; None: the leader ended the stream."""
        ...

    async def close(self) -> None:
        """Give the stream and its connection up."""
        ...


class ReplicaSource(Protocol):
    """The leader's end: where positions come from. Its methods end with the stream."""

    async def read(self, sift: Sift | None = None) -> Sequence[ReplicaPosition] | None:
        """The next positions; None: the follower ended the stream."""
        ...

    async def write(self, chunks: Sequence[ReplicaChunk], encoded: Sequence[bytes] = ()) -> None:
        """Send the frames of tails, and then chunks; waits while the follower does not read."""
        ...


class ReplicaServer(Protocol):
    """Answers the followers of the partitions that this node leads."""

    async def serve(self, follower: NodeId, source: ReplicaSource) -> None:
        """Serve one stream to its end."""
        ...
