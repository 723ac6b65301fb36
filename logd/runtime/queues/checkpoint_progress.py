"""What a queue's driver keeps between two checkpoints, and while it writes one."""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import islice

from logd.runtime.queues.dispatcher import Dispatcher


@dataclass(slots=True)
class SinceCheckpoint:
    """What decides when the next checkpoint is due."""

    at_ms: int
    #: `State.work` at that time.
    work: int = 0
    log_bytes: int = 0
    under_way: bool = False
    follows_purge: bool = False
    #: How many jobs had left the queue by then, and whether the log waits for the next one.
    gone: int = 0
    is_wanted: bool = False
    #: The latest `State.work`, and when a tick first saw it.
    seen_work: int = 0
    changed_ms: int = 0


@dataclass(slots=True)
class CheckpointWriting:
    """A checkpoint that is being written."""

    dispatcher: Dispatcher
    #: Encodes each part when it is taken.
    parts: Iterator[bytes]
    #: How many parts are appended together.
    at_once: int
    #: Holds again if the checkpoint is given up.
    before: SinceCheckpoint
    #: Of the parts that are committed.
    offsets: list[int] = field(default_factory=list)

    def next_parts(self) -> list[bytes]:
        return list(islice(self.parts, self.at_once))
