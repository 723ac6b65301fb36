"""The leader's end of a follower's stream: served until either side ends."""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from typing import Any

import pytest

from logd.model.ids import LeaderEpoch, NodeId
from logd.runtime.replica_frames import ReplicaChunk, ReplicaPosition
from logd.runtime.replication.replica_server import ReplicaService
from tests.support.loops import settle
from tests.support.replica_sessions import KEY, Rig, offsets


@pytest.fixture
def service(rig: Rig) -> ReplicaService:
    disk: Any = rig.disk
    return ReplicaService(rig.found.get, disk, rig.clock, rig.limit)


class Source:
    """A stream of positions; an exception in it is raised to who reads."""

    def __init__(self, *reads: Sequence[ReplicaPosition] | Exception | None) -> None:
        self.reads = list(reads)
        self.written: list[ReplicaChunk] = []
        self.fail: Exception | None = None
        self.more = asyncio.Event()

    async def read(self, _sift: object = None) -> Sequence[ReplicaPosition] | None:
        while not self.reads:
            self.more.clear()
            await self.more.wait()
        found = self.reads.pop(0)
        if isinstance(found, Exception):
            raise found
        return found

    async def write(self, chunks: Sequence[ReplicaChunk], _encoded: object = ()) -> None:
        if self.fail is not None:
            raise self.fail
        self.written += chunks


async def test_a_stream_is_served_to_its_end(rig: Rig, service: ReplicaService) -> None:
    await rig.wrote(1)
    source = Source([ReplicaPosition(KEY, LeaderEpoch(4), 12, 0, -1)])
    serving = asyncio.ensure_future(service.serve(NodeId(2), source))
    await settle()
    assert [offsets(chunk) for chunk in source.written] == [[0]]
    source.reads.append(None)
    source.more.set()
    await serving
    assert rig.partition._listeners == {}


async def test_what_cannot_be_written_ends_the_stream_at_once(
    rig: Rig, service: ReplicaService
) -> None:
    await rig.wrote(1)
    source = Source([ReplicaPosition(KEY, LeaderEpoch(4), 12, 0, -1)])
    source.fail = ValueError("no such frame")
    async with asyncio.timeout(5):
        with pytest.raises(ValueError, match="no such frame"):
            await service.serve(NodeId(2), source)


async def test_a_stream_that_breaks_leaves_nothing_behind(
    rig: Rig, service: ReplicaService
) -> None:
    first = [ReplicaPosition(KEY, LeaderEpoch(4), 12, 0, -1)]
    with pytest.raises(ConnectionError):
        await service.serve(NodeId(2), Source(first, ConnectionError("reset")))
    assert rig.partition._listeners == {}
