"""ListOffsets, OffsetForLeaderEpoch and DeleteRecords, over the wire."""

from __future__ import annotations

import pytest
from logd_wire import BatchBuilder, Compression

from logd.kafka.errors import Code
from tests.support.kafka import producing


@pytest.fixture
async def client(kafka):
    client = await kafka.connect()
    for times in ((10, 90, 70), (50, 60, 60)):
        builder = BatchBuilder(Compression.NONE, 1 << 20)
        for time in times:
            builder.append(time, None, b"v", ())
        await client.call("Produce", 9, **producing("t", builder.build()))
    return client


async def ask(client, api, version, **partition):
    naming = "topic" if api == "OffsetForLeaderEpoch" else "name"
    topics = [{naming: "t", "partitions": [partition]}]
    return (await client.call(api, version, topics=topics))["topics"][0]["partitions"][0]


async def offset_at(client, timestamp, **fields):
    answer = await ask(client, "ListOffsets", 11, timestamp=timestamp, **fields)
    return answer["error_code"] or (answer["offset"], answer["timestamp"])


async def test_offsets_by_time_and_by_sentinel(client):
    none = (-1, -1)
    expected = {-1: (6, -1), -2: (0, -1), -3: (1, 90), -4: (0, -1), -5: none, -6: none}
    expected |= {0: (0, 10), 55: (1, 90), 91: none, -7: Code.UNSUPPORTED_VERSION}
    assert {time: await offset_at(client, time) for time in expected} == expected
    assert await offset_at(client, -3, partition_index=1) == none
    assert await offset_at(client, -1, partition_index=3) == Code.UNKNOWN_TOPIC_OR_PARTITION
    assert await offset_at(client, -1, current_leader_epoch=9) == Code.UNKNOWN_LEADER_EPOCH


async def test_deleted_records_are_not_found(client):
    beyond = await ask(client, "DeleteRecords", 2, offset=7)
    assert beyond["error_code"] == Code.OFFSET_OUT_OF_RANGE
    for before, start, largest in ((2, 2, (2, 70)), (3, 3, (4, 60)), (-1, 6, (-1, -1))):
        assert (await ask(client, "DeleteRecords", 2, offset=before))["low_watermark"] == start
        assert await offset_at(client, -2) == (start, -1)
        assert await offset_at(client, -3) == largest


async def test_the_end_of_an_epoch(client):
    epoch = (await ask(client, "ListOffsets", 11, timestamp=-2))["leader_epoch"]
    for asked, expected in ((epoch, (epoch, 6)), (epoch + 1, (-1, -1)), (-1, (-1, -1))):
        answer = await ask(client, "OffsetForLeaderEpoch", 4, leader_epoch=asked)
        assert (answer["leader_epoch"], answer["end_offset"]) == expected
