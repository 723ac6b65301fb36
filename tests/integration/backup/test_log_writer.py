"""The writer of logs works without a backup."""

from functools import partial

from logd_client._transport import methods
from logd_proto.v1 import backup_pb2 as pb
from logd_wire import stamp

from logd.backups.log_writer import LogWriter, empty_batches
from logd.model.restore_source import RESTORE_SOURCE, RestoreSource
from logd.testing import run
from tests.integration.backup.rig import ROOT, Watched, partition_of, stored, write


def copies_at(batch, offsets, end):
    for offset in offsets:
        if offset >= end:
            yield from empty_batches(end, offset)
            end = offset + 1
            yield stamp(batch, offset, 0), end


async def marked_topic(calls, name, backup_id):
    topic_id = calls.new_id()
    request = pb.RestoreTopicRequest(
        backup_id=backup_id,
        topic_id=topic_id,
        name=name,
        partitions=1,
        replication_factor=1,
        config={RESTORE_SOURCE.name: str(RestoreSource(1, backup_id, topic_id))},
    )
    await calls.anywhere(methods.RESTORE_TOPIC, request)
    await calls.read_image()
    return topic_id


def test_batches_keep_their_offsets_and_another_writer_continues():
    async def scenario(cluster):
        await cluster.create_topic("source")
        await write(cluster, "source", [b"value"])
        batch, _ = partition_of(cluster, "source").view.read(0, bytes_max=1_000, limit_offset=1)
        calls, backup_id = Watched(cluster, None, ROOT), b"b" * 16
        topic_id = await marked_topic(calls, "copy", backup_id)

        for offsets in ([3, 7], [3, 7, 8, 250_000]):
            writer = LogWriter(calls, backup_id)
            await writer.append(topic_id, 0, partial(copies_at, batch, offsets))
        await writer.trim(topic_id, 0, 7)

        start, end, records = stored(cluster, "copy")
        assert (start, end) == (7, 250_001)
        assert [each.offset for each in records] == [7, 8, 250_000]
        assert {each.value for each in records} == {b"value"}

    run(scenario)
