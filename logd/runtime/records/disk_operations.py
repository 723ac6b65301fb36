"""What waits for the writer of a data directory, and in which order it may be done."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from typing import Any, ClassVar, Protocol

from logd_wire import BatchHeader
from logd_wire.records import Buffer
from logd_wire.timestamps import with_max_timestamp

from logd.storage import Appended, LogKey, PartitionLog

#: Takes a batch as it was queued, without its offset stamped in, and where it lies.
WriteListener = Callable[[Buffer, Appended], None]


class WrittenLog(Protocol):
    """A log under this driver, as its owner presents it."""

    key: LogKey
    log: PartitionLog
    #: Whether a batch is answered only after its sync.
    sync_before_ack: bool
    #: Whether it is written below `disk.free_bytes_min` too.
    uses_reserve: bool
    #: Told of each appended batch in offset order, before its sync; not of copies or duplicates.
    write_listeners: list[WriteListener]
    #: Whether a listener will append a decision on the producers' batches that are queued, in the
    #: turn of the loop after it is told of them.
    decides_at_once: Callable[[], bool] | None

    @property
    def has_followers(self) -> bool:
        """Whether other nodes copy what is written here."""
        ...

    def check_records(self, batch: Buffer) -> None:
        """Refuse a batch for what its records are; on the writer. Raises LogdError."""
        ...

    def check_timestamps(self, header: BatchHeader) -> None:
        """Refuse a batch for its corrected header; on the writer. Raises LogdError."""
        ...

    def settle(self, queued: QueuedAppend, appended: Appended) -> None:
        """Answer the caller of `append`, now or later; called on the loop once the batch is as
        durable here as the topic promises."""
        ...

    def written(self) -> None:
        """The log may have grown; what is new is not durable yet."""
        ...

    def published(self) -> None:
        """The log's view has moved."""
        ...


@dataclass(slots=True, eq=False)
class QueuedAppend:
    """A batch on its way to the disk. `future` is answered by `target.settle`."""

    target: WrittenLog
    batch: Buffer
    header: BatchHeader
    leader_epoch: int
    acks: int
    future: asyncio.Future[Any]
    size: int
    result: Appended | None = None
    is_append: ClassVar[bool] = True

    @property
    def waits_for_sync(self) -> bool:
        return self.target.sync_before_ack

    def prepare(self) -> None:
        """Do what needs the batch decoded; on the writer. Raises LogdError."""
        if self.header.is_control:
            return
        self.target.check_records(self.batch)
        if self.header.max_timestamp < self.header.base_timestamp:
            self.batch, self.header = with_max_timestamp(self.batch, self.header)
            self.target.check_timestamps(self.header)


@dataclass(slots=True, eq=False)
class QueuedCall:
    """Work on the writer's thread; `target`: the log that it touches, None: any."""

    work: Callable[[], Any]
    target: WrittenLog | None
    waits_for_sync: bool
    future: asyncio.Future[Any]
    #: Bytes of records that `work` appends.
    size: int = 0
    #: It touches the log of `target` alone, and mostly waits for the disk.
    apart: bool = False
    #: It appends copies. Such calls are answered together at the end of their round, so that
    #: whoever asked passes all answers on at once.
    is_append: bool = False
    #: What `work` appends, if it copies batches of a queue.
    queue_batches: bytes = b""
    result: Any = None


Operation = QueuedAppend | QueuedCall


def needs_no_pause(operations: Sequence[Operation], *, with_journal: bool) -> bool:
    """Whether all are appends that one sync may cover, and nobody has a use for them before it."""
    first = operations[0].target if operations else None
    for each in operations:
        target = each.target
        if target is None or target.has_followers or not (each.is_append and each.waits_for_sync):
            return False
        if target is not first and not with_journal:
            return False
    return first is not None


def deciding_logs(operations: Iterable[Operation]) -> Collection[int]:
    """By `id`: the logs whose sync is to wait for a decision on these operations."""
    produced = {
        id(each.target): each.target.decides_at_once
        for each in operations
        if isinstance(each, QueuedAppend)
        and each.target.decides_at_once is not None
        and each.target.sync_before_ack
        and not each.header.is_control
    }
    return {key for key, decides in produced.items() if decides()}


def take_decisions(queue: deque[Operation], logs: Collection[int]) -> list[Operation]:
    """Take the decisions for these logs that no other work on their log is queued before.

    They pass the batches of producers, which they cannot know of.
    """
    taken: list[Operation] = []
    for each in queue:
        if isinstance(each, QueuedCall):
            if each.target is None or id(each.target) in logs:
                break
        elif each.header.is_control and id(each.target) in logs:
            taken.append(each)
    for each in taken:
        queue.remove(each)
    return taken


def announce_appends(operations: Iterable[Operation]) -> None:
    """Tell write listeners where a round's batches lie, then publish logs that need no sync."""
    unsynced: dict[int, WrittenLog] = {}
    for each in operations:
        if isinstance(each, QueuedAppend):
            target = each.target
            if target.write_listeners and each.result is not None and not each.result.duplicate:
                for listener in tuple(target.write_listeners):
                    listener(each.batch, each.result)
            if not target.sync_before_ack:
                unsynced[id(target)] = target
    for target in unsynced.values():
        target.published()
