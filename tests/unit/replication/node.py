"""A node of the model, and what is on its way between nodes."""

from __future__ import annotations

from dataclasses import dataclass, field

from logd.model.ids import NodeId
from logd.replication import Chunk, FollowerEvent, ProposeIsr
from tests.unit.replication.keys import Record
from tests.unit.replication.resting import RestingFollower, RestingLeader
from tests.unit.replication.rig import epochs


@dataclass(frozen=True)
class Position:
    sender: NodeId
    stream: int
    leader_epoch: int
    node_epoch: int
    start_offset: int
    end_offset: int
    last_epoch: int
    again: bool


@dataclass(frozen=True)
class Answer:
    chunk: Chunk
    records: tuple[Record, ...]
    told_end: int


@dataclass(frozen=True)
class Copy:
    """A proposal on its way to the controller."""

    leader: NodeId
    node_epoch: int
    leader_epoch: int
    effect: ProposeIsr


@dataclass
class Node:
    node_id: NodeId
    log: list[Record] = field(default_factory=list)
    start: int = 0
    durable: int = 0
    high_watermark: int = 0
    #: What was stored of the high watermark last.
    stored: int = 0
    node_epoch: int = 0
    is_up: bool = True
    #: How much of the controller's history it knows.
    known: int = 0
    leader: RestingLeader | None = None
    follower: RestingFollower | None = None
    leader_epoch: int = -1
    stream: int = 0
    answers: list[Answer] = field(default_factory=list)
    #: Deletes below it may be missing.
    forgotten_end: int = 0
    told_end: int = 0
    #: Of the chunk that is being appended.
    appending: tuple[Record, ...] = ()
    pending: FollowerEvent | None = None

    def end_offset_for(self, epoch: int) -> tuple[int, int]:
        starts: dict[int, int] = {}
        for offset, record in enumerate(self.log):
            if record is not None and offset >= self.start:
                starts.setdefault(record[0], offset)
        return epochs(starts, len(self.log))(epoch)

    @property
    def last_epoch(self) -> int:
        last = self.log[-1] if len(self.log) > self.start else None
        return -1 if last is None else last[0]
