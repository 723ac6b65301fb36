"""Mirrored topics without a source: the tests write to them as a mirror would."""

import asyncio

from logd_wire import WireRecord, encode_batch
from logd_wire.batch import as_control

from logd.mirror.target import Target
from logd.model.mirror_source import MirrorSource
from tests.integration.backup.rig import ROOT, Watched, stored

SOURCE = MirrorSource("east", "0a1b")
REFUSAL = "logd mirror finish"


def batch(offset, value=b"v", key=None, time_ms=1_000):
    return encode_batch([WireRecord(offset, time_ms, key, value, ())], base_offset=offset)


def batches(count):
    return b"".join(map(batch, range(count)))


def marker(offset, time_ms=1_000):
    """Kafka's commit marker without its transaction."""
    return as_control(batch(offset, bytes(6), b"\0\0\0\1", time_ms))


async def target_of(cluster, before=None):
    # The level can rise once every node is in service.
    await asyncio.sleep(2)
    target = Target(Watched(cluster, before, ROOT))
    await target.connect()
    return target


async def mirrored(cluster, config=None, records=0):
    """A target, and the id of its topic `t`."""
    target = await target_of(cluster)
    topic_id = (await target.create("t", SOURCE, 1, config or {})).topic_id
    assert await target.write(topic_id, 0, batches(records)) == records
    return target, topic_id


def offsets(cluster, name="t", node=None):
    return [each.offset for each in stored(cluster, name, 0, node)[2]]
