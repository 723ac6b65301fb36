"""A fetch session that is behind in many partitions."""

from __future__ import annotations

from logd_wire.errors import UnknownTopicError

from logd.runtime.readers.fetch_session import CheckPartition, FetchSession
from logd.runtime.replicas.partition import Partition
from tests.unit.runtime.test_fetch_session import TOPIC, Node, offsets, put, read

COUNT = 40


async def behind(check: CheckPartition) -> tuple[FetchSession, list[Partition]]:
    """A session after its first push, which has served partitions 0 to 3."""
    node = Node()
    session = node.session(check=check)
    session.grant(100_000_000)
    partitions = [node.partition(number) for number in range(COUNT)]
    for number, partition in enumerate(partitions):
        for _ in range(16):
            put(partition, size=4_000)
        session.add(number, TOPIC, number, 0, -1)
    await read(session)
    return session, partitions


async def test_a_push_has_few_large_frames_and_looks_at_few_partitions() -> None:
    looked_at: list[Partition] = []
    session, _ = await behind(looked_at.append)
    for first in range(4, 2 * COUNT, 4):
        looked_at.clear()
        frames = await read(session)
        assert [each.subscription_id for each in frames] == [first % COUNT + n for n in range(4)]
        assert len(offsets(frames)) == 4 * 8
        assert len(looked_at) <= 8


async def test_no_partition_is_read_without_a_check() -> None:
    """A node that loses contact stops serving without a word from its partitions."""
    serving = True

    def check(_: Partition) -> None:
        if not serving:
            raise UnknownTopicError("not here")

    session, _ = await behind(check)
    serving = False
    ended = 0
    while ended < COUNT:
        frames = await read(session)
        assert all(frame.error is not None for frame in frames)
        ended += len(frames)


async def test_an_error_does_not_wait_for_the_turn_of_its_partition() -> None:
    gone: list[Partition] = []

    def check(partition: Partition) -> None:
        if partition in gone:
            raise UnknownTopicError("not here")

    session, partitions = await behind(check)
    gone.append(partitions[30])
    put(partitions[30])
    assert [each.subscription_id for each in await read(session) if each.error] == [30]
