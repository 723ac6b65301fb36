"""How a leader fills the frames for a follower of many partitions."""

from __future__ import annotations

from logd.model.ids import TopicPartitionId
from logd.runtime.records.fetch_session import RECENT_MS
from logd.runtime.replicas.replica_server import CHUNK_BYTES, FRAME_BYTES, FRAME_READS_MAX
from tests.support.replica_sessions import KEY, Rig, offsets


def ask(rig: Rig, *numbers: int) -> None:
    """The follower asks for these partitions from their start; all of them have the rig's log."""
    for number in numbers:
        key = TopicPartitionId(KEY.topic_id, number)
        rig.found[key] = rig.partition
        rig.at(0, -1, partition=key)


async def next_frame(rig: Rig) -> list[int]:
    chunks = await rig.session.next_chunks()
    assert sum(len(chunk.records) for chunk in chunks) <= FRAME_BYTES
    return [chunk.partition.partition for chunk in chunks]


async def test_small_chunks_of_many_partitions_share_a_frame(rig: Rig) -> None:
    await rig.wrote(1)
    ask(rig, *range(FRAME_READS_MAX + 1))
    assert await next_frame(rig) == list(range(FRAME_READS_MAX))
    assert await next_frame(rig) == [FRAME_READS_MAX]


async def test_partitions_left_out_of_a_full_frame_are_first_in_the_next(rig: Rig) -> None:
    rig.bench.free_bytes = 1 << 30
    await rig.wrote(*[1] * 20, size=CHUNK_BYTES // 20)
    ask(rig, *range(FRAME_READS_MAX + 2))
    assert await next_frame(rig) == [0, 1]
    ask(rig, 0, 1)
    assert await next_frame(rig) == [2, 3]


async def test_only_what_was_just_written_is_read_on_the_event_loop(rig: Rig) -> None:
    rig.at(0, -1)
    await rig.wrote(1, 1, size=100_000)
    assert offsets(await rig.chunk()) == [0, 1]
    assert rig.disk.recent == [True]

    rig.at(1)
    await rig.chunk()
    assert rig.disk.recent[1:] == [False], "a follower that is behind"

    rig.at(2)
    await rig.wrote(1)
    rig.bench.now_ms += RECENT_MS + 1
    await rig.chunk()
    assert rig.disk.recent[2:] == [False], "a stream that stood still"
