"""The positions of a client that asks for each response, and what is read at them."""

from __future__ import annotations

import math
from collections.abc import Callable, Sequence
from functools import partial
from typing import NamedTuple

from logd_wire.errors import LogdError, OffsetOutOfRangeError
from logd_wire.isolation import Aborted

from logd.runtime.readers.shared_reads import SharedReads
from logd.runtime.readers.visible_batches import SKIPPED_BYTES_MAX, read_visible
from logd.runtime.replicas.partition import Partition
from logd.runtime.replicas.tier_reads import ReadView
from logd.storage import ReadResult


class DivergedError(OffsetOutOfRangeError):
    """A position follows a record that this log never had. `next_offset` is the log's start."""


class Position:
    """Where a client reads one partition: `bytes_max` from `offset` on, or one larger batch."""

    __slots__ = (
        "aborted",
        "bytes_max",
        "high_watermark",
        "last_epoch",
        "leader_epoch",
        "listener",
        "log_start_offset",
        "number",
        "offset",
        "partition",
        "stable_end",
        "tail",
        "topic",
    )

    listener: Callable[[], None]

    def __init__(self, topic: str | bytes, number: int) -> None:
        #: A name or an id.
        self.topic = topic
        self.number = number
        self.offset = self.bytes_max = 0
        #: -1: any.
        self.leader_epoch = -1
        #: That of the record before `offset`, if the client names no `leader_epoch`; -1: unknown.
        self.last_epoch = -1
        #: What the client was told last; -1: nothing, or a refusal.
        self.high_watermark = self.stable_end = self.log_start_offset = -1
        #: For a `read_committed` reader: the aborted transactions among the records read last.
        self.aborted: Sequence[Aborted] = ()
        #: The partition that it listens to.
        self.partition: Partition | None = None
        #: What lies at and above it was committed after the last look.
        self.tail: float = math.inf


#: The positions with records, a refusal, or new offsets alone (b"").
News = dict[Position, bytes | LogdError]
#: Raises LogdError.
Find = Callable[[Position], Partition]
#: Takes the result of a fetch, or a defect.
Done = Callable[[News | Exception], None]
#: A read for any thread: the position, its partition and log, and the readable end.
Read = tuple[Position, Partition, ReadView, int]
Results = dict[Position, ReadResult | LogdError]


class FetchOptions(NamedTuple):
    """What a fetch asks of all its positions together."""

    min_bytes: int
    max_wait_ms: int
    bytes_max: int
    read_committed: bool = False


class Survey:
    """What one fetch has found at the positions that it looked at, in the order of reading."""

    __slots__ = ("available", "is_new", "is_refused", "read_committed", "sizes")

    def __init__(self, read_committed: bool) -> None:
        self.read_committed = read_committed
        #: An estimate of the committed bytes, 0 only if there are none; or a refusal.
        self.sizes: dict[Position, int | LogdError] = {}
        self.available = 0
        self.is_refused = False
        #: Whether all of it was committed after the fetch before.
        self.is_new = True


def reads_of(survey: Survey) -> list[Read]:
    """A leadership may have ended since the look. The next fetch then refuses that position."""
    committed = survey.read_committed
    return [
        (
            position,
            partition,
            *partition.view_at(position.offset, partition.readable_end(committed)),
        )
        for position, size in survey.sizes.items()
        if size and (partition := position.partition) and partition.is_readable
    ]


def read_all(shared: SharedReads, reads: list[Read], room: int, results: Results, size: int) -> int:
    """Add to `results`, which have `size` bytes, until `room` is full; returns their new size.

    Only the first batch may exceed the room.
    """
    skipped = 0
    for position, partition, view, readable_end in reads:
        bytes_max = max(min(position.bytes_max, room - size), 1)
        end = max(readable_end, view.start_offset)
        read = partial(shared.read, partition, view)
        try:
            result, left_out = read_visible(read, position.offset, bytes_max, end)
        except LogdError as error:
            results[position] = error
            continue
        count = len(result.records)
        if size and size + count > room:
            break
        results[position] = result
        size += count
        skipped += left_out
        if room - size < count or skipped >= SKIPPED_BYTES_MAX:
            break
    return size
