"""A response names the bad items of a request, and has the optional fields that tools show."""

from __future__ import annotations

import shutil

import pytest
from logd_wire import BatchBuilder, Compression

from logd.kafka.errors import Code
from tests.support.kafka import batch, producing

COMPACT, RECENT = {"cleanup.policy": "compact"}, {"message.timestamp.before.max.ms": "1h"}
#: Milliseconds from now, key and headers.
GOOD, KEYLESS, OLD, EARLY = (0, b"k", ()), (0, None, ()), (-(10**9), b"k", ()), (10**9, b"k", ())


@pytest.mark.parametrize(
    ("config", "first", "second", "code"),
    [
        (COMPACT, KEYLESS, KEYLESS, Code.INVALID_RECORD),
        (RECENT, OLD, OLD, Code.INVALID_TIMESTAMP),
        ({}, EARLY, EARLY, Code.INVALID_TIMESTAMP),
        (COMPACT, KEYLESS, EARLY, Code.INVALID_TIMESTAMP),
        (
            {"queue": "true"},
            (0, None, [("logd-delay", b"x")]),
            (0, None, [("logd-id", b"")]),
            Code.INVALID_RECORD,
        ),
    ],
)
async def test_only_the_bad_records_of_a_batch_are_named(kafka, config, first, second, code):
    def built(*records):
        builder = BatchBuilder(Compression.GZIP, 1 << 20)
        for ahead_ms, key, headers in records:
            builder.append(kafka.node.ports.clock.wall_ms() + ahead_ms, key, b"v" * 99, headers)
        return builder.build()

    await kafka.node.broker.topics.create_topic("strict", partitions=2, config=config)
    client = await kafka.connect()
    request = producing("strict", built(GOOD), built(GOOD, first, GOOD, second))
    [topic] = (await client.call("Produce", 9, **request))["responses"]
    other, refused = topic["partition_responses"]
    assert not other["record_errors"]
    assert refused["error_code"] == code
    assert [each["batch_index"] for each in refused["record_errors"]] == [1, 3]


async def test_an_impossible_offset_does_not_keep_other_partitions_from_being_trimmed(kafka):
    client = await kafka.connect()
    await client.call("Produce", 9, **producing("t", batch(b"a", b"b")))
    asked = [{"partition_index": n, "offset": at} for n, at in ((0, 1), (1, -2), (-1, 0), (9, 0))]
    told = await client.call("DeleteRecords", 2, topics=[{"name": "t", "partitions": asked}])
    assert [(it["low_watermark"], it["error_code"]) for it in told["topics"][0]["partitions"]] == [
        (1, Code.NONE),
        (-1, Code.OFFSET_OUT_OF_RANGE),
        *[(-1, Code.UNKNOWN_TOPIC_OR_PARTITION)] * 2,
    ]


async def test_a_log_directory_tells_the_size_of_its_disk(kafka, tmp_path):
    client = await kafka.connect()
    [told] = (await client.call("DescribeLogDirs", 4, topics=None))["results"]
    assert 0 < told["usable_bytes"] < told["total_bytes"] == shutil.disk_usage(tmp_path).total
