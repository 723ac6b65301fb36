"""A mirrored log is read, replicated, cleaned and backed up like any other."""

import asyncio

import pytest
from logd_client import TopicPartition
from logd_proto.v1.backup_pb2 import RestoreOffsetsRequest
from logd_wire import empty_batch, filter_batch, iter_headers
from logd_wire.errors import LogdError, NotEnoughReplicasError

from logd.backups import log_writer
from logd.model.mirror_source import MIRROR_ID
from logd.testing import run
from tests.integration.backup.rig import Backups, partition_of, table, write
from tests.integration.backup.test_logs import COMPACT, forget_tombstones
from tests.integration.mirrored.rig import (
    REFUSAL,
    SOURCE,
    batch,
    marker,
    mirrored,
    offsets,
    target_of,
)


async def markers_of(target, topic_id):
    found, offset = [], 0
    while read := (await target.read(topic_id, 0, offset, 2**20)).batches:
        for _, header in iter_headers(read):
            found += [header.base_offset] if header.is_control and header.records_count else []
            offset = header.next_offset
    return found


@pytest.mark.parametrize(("nodes", "flush"), [(1, "batch"), (3, "batch"), (3, "none")])
def test_a_waiting_reader_of_committed_records_is_woken(nodes, flush):
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster, {"flush": flush})
        options = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
        async with cluster.consumer("t", **options) as consumer:
            for at in (0, 10, 20):
                waiting = asyncio.ensure_future(anext(aiter(consumer)))
                await asyncio.sleep(3)
                run_of_three = empty_batch(at, at + 8, 0) + batch(at + 8) + marker(at + 9)
                async with asyncio.timeout(0.2):
                    await target.write(topic_id, 0, run_of_three)
                    assert (await waiting).offset == at + 8
        assert partition_of(cluster, "t").readable_end(committed=True) == 30

    run(scenario, nodes=nodes)


def test_a_copy_needs_the_minimum_of_replicas():
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster, {"min.insync.replicas": "3"}, records=1)
        follower = partition_of(cluster, "t").state.replicas[-1]
        await cluster.crash(follower)
        with pytest.raises(LogdError, match="have not all stored it"):
            await target.write(topic_id, 0, batch(1))
        with pytest.raises(NotEnoughReplicasError):
            await target.write(topic_id, 0, batch(2))
        assert partition_of(cluster, "t").high_watermark == 1
        await cluster.restart(follower)
        assert await target.end(topic_id, 0) == 2
        assert offsets(cluster, node=follower) == [0, 1]

    run(scenario, nodes=3)


def test_retention_rests_until_the_finish():
    async def scenario(cluster):
        config = {"retention.ms": "1s", "retention.bytes": "1", "segment.ms": "1s"}
        target, topic_id = await mirrored(cluster, config, records=3)
        await target.trim(topic_id, 0, 1)
        await asyncio.sleep(400)
        assert offsets(cluster) == [1, 2]
        await target.finish(topic_id)
        await asyncio.sleep(400)
        assert offsets(cluster) == []

    run(scenario)


def test_the_cleaner_leaves_the_newest_values_and_the_last_marker():
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster, COMPACT)
        expired = filter_batch(batch(7, None, b"c"), 0, lambda *_: True, delete_horizon=2_000)
        log = [batch(at, b"old", key) for at, key in enumerate([b"a", b"b", b"c", None])]
        log += [marker(4), batch(5, b"new", b"a"), batch(6, None, b"b"), expired, marker(8)]
        await target.write(topic_id, 0, b"".join(log))
        await forget_tombstones(cluster)
        assert (offsets(cluster), await markers_of(target, topic_id)) == ([5], [8])
        await target.write(topic_id, 0, batch(9, b"again", b"b"))
        await forget_tombstones(cluster)
        await cluster.crash()
        await cluster.restart()
        assert await markers_of(target, topic_id) == []
        assert table(cluster, "t") == {b"a": b"new", b"b": b"again"}

    run(scenario)


def test_a_marker_is_no_lag_and_is_not_found_by_time():
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster, records=1)
        await target.write(topic_id, 0, marker(1, 5_000))
        async with cluster.consumer("t", group_id="g", enable_auto_commit=False) as member:
            while not await member.assignment():
                await asyncio.sleep(0.1)
            await member.commit({TopicPartition("t", 0): 1})
        assert [each.records for each in await cluster.admin().group_lag("g")] == [0]
        await target.write(topic_id, 0, batch(2, time_ms=4_000))
        find = cluster.process.node.broker.list_offset
        assert [(await find(topic_id, 0, at))[0] for at in (3_000, 4_500)] == [2, -1]

    run(scenario)


def test_several_mirrors_send_large_batches_at_once(monkeypatch):
    monkeypatch.setattr(log_writer, "PART_BYTES", 100)

    async def scenario(cluster):
        targets = [await target_of(cluster) for _ in range(5)]
        topic_id = (await targets[0].create("t", SOURCE, 5, {})).topic_id
        writes = (each.write(topic_id, at, batch(0, bytes(700))) for at, each in enumerate(targets))
        assert await asyncio.gather(*writes) == [1] * 5

    run(scenario)


async def takes_a_position(target, topic_id, group_id):
    request = RestoreOffsetsRequest(
        backup_id=MIRROR_ID, topic_id=topic_id, group_id=group_id, mirror_step="copy"
    )
    request.offsets.add(offset=1)
    return not (await target.calls.restore_offsets(request)).moved


def test_a_restored_topic_is_mirrored_unless_it_gets_another_name(tmp_path):
    backups = Backups(tmp_path)

    async def assert_continues(cluster):
        assert any(REFUSAL in note for note in backups.notes)
        backups.notes.clear()
        with pytest.raises(LogdError, match=REFUSAL):
            await write(cluster, "t", [b"refused"])
        target = await target_of(cluster)
        topic = (await target.mirrored())["t"]
        assert (topic.mirror_source, topic.mirror_complete_ms) == (SOURCE, 7)
        assert await target.write(topic.topic_id, 0, batch(3)) == 4
        assert (offsets(cluster), await markers_of(target, topic.topic_id)) == ([0, 1, 3], [2])
        assert await takes_a_position(target, topic.topic_id, "stayed")
        assert not await takes_a_position(target, topic.topic_id, "g")

    async def scenario(old):
        target, topic_id = await mirrored(old, records=2)
        await target.write(topic_id, 0, marker(2))
        await target.set_complete(topic_id, 7)
        assert await takes_a_position(target, topic_id, "stayed")
        async with old.consumer("t", group_id="g", enable_auto_commit=False) as member:
            while not await member.assignment():
                await asyncio.sleep(0.1)
            await member.commit({TopicPartition("t", 0): 50})
        await backups.create(old)
        async with backups.restored() as new:
            await assert_continues(new)
        await old.admin().delete_topic("t")
        await backups.restore_topic(old, "t")
        await assert_continues(old)

        await backups.restore_topic(old, "t", new_name="u")
        await write(old, "u", [b"own"])
        assert offsets(old, "u") == [0, 1, 3]
        async with old.consumer(group_id="g") as reader:
            assert [await reader.committed(TopicPartition(name, 0)) for name in "tu"] == [50, 3]

    run(scenario)
