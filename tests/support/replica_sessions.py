"""A leader's partition and the streams of its followers, without a network."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Sequence
from types import SimpleNamespace
from typing import Any, TypeVar

from logd_wire import iter_headers

from logd.model.ids import LeaderEpoch, NodeId, TopicId, TopicPartitionId
from logd.runtime.replica_frames import ReplicaChunk, ReplicaPosition
from logd.runtime.replicas.partition import Partition
from logd.runtime.replication.move_limit import MoveLimit
from logd.runtime.replication.replica_server import ReplicaService, ReplicaSession
from tests.support.loops import settle
from tests.support.partitions import ReplicatedBench

T = TypeVar("T")
KEY = TopicPartitionId(TopicId(b"t" * 16), 0)
MOVE_RATE = 400_000


class HeldDisk:
    """Reads run at once, or when the test lets them."""

    def __init__(self) -> None:
        self.held: list[Callable[[], None]] | None = None
        #: What each read was declared as.
        self.recent: list[bool] = []

    def read(self, work: Callable[[], T], *, recent: bool = False) -> Awaitable[T]:
        future: asyncio.Future[T] = asyncio.get_running_loop().create_future()
        self.recent.append(recent)
        if self.held is None:
            future.set_result(work())
        else:
            self.held.append(lambda: future.set_result(work()))
        return future


class Rig:
    """Node 1 leads one partition; node 2 copies it."""

    def __init__(self) -> None:
        self.bench = ReplicatedBench({"max.message.bytes": "2MiB"})
        self.partition = self.bench.partition
        self.disk = HeldDisk()
        self.found: dict[TopicPartitionId, Partition] = {KEY: self.partition}
        self.client_bytes = 0
        self.limit = MoveLimit(MOVE_RATE, lambda: self.client_bytes)
        self.service = ReplicaService(self.found.get, self.disk, self.clock, self.limit)
        self.session = self.another(2)

    def another(self, follower: int) -> ReplicaSession:
        return self.service.begin(NodeId(follower))

    @property
    def clock(self) -> Any:
        return SimpleNamespace(monotonic_ms=lambda: self.bench.now_ms, sleep_ms=asyncio.sleep)

    async def wrote(self, *batches: int, size: int = 10) -> None:
        """Batches of so many records each, durable here."""
        for records in batches:
            self.bench.produce(records, acks=1, size=size)
        await self.bench.synced()

    def at(self, end_offset: int, last_epoch: int = 4, **other: Any) -> None:
        given = {"leader_epoch": LeaderEpoch(4), "node_epoch": 12, **other}
        partition = given.pop("partition", KEY)
        self.session.take_all(
            [ReplicaPosition(partition, end_offset=end_offset, last_epoch=last_epoch, **given)]
        )

    def asking(self) -> asyncio.Future[Sequence[ReplicaChunk]]:
        return asyncio.ensure_future(next_chunks(self.session))

    async def chunk(self) -> ReplicaChunk:
        """The only chunk that is there now."""
        async with asyncio.timeout(5):
            [found] = await next_chunks(self.session)
        return found

    async def quiet(self) -> asyncio.Future[Sequence[ReplicaChunk]]:
        """There is nothing to send now; returns who waits for it."""
        waiting = self.asking()
        await settle()
        assert not waiting.done(), waiting.result()
        return waiting


async def next_chunks(session: ReplicaSession) -> Sequence[ReplicaChunk]:
    chunks, shipped = await session.next_frames()
    assert not shipped, "these partitions have no tails"
    return chunks


def offsets(chunk: ReplicaChunk) -> list[int]:
    return [header.base_offset for _, header in iter_headers(chunk.records)]
