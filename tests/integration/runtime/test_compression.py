"""Topics that enforce a codec, on nodes in memory."""

import asyncio
import math

import pytest
from logd_wire import (
    Compression,
    WireRecord,
    decode_records,
    encode_batch,
    iter_headers,
    read_header,
    verify_batch,
)
from logd_wire.batch import TRANSACTIONAL_BIT, with_header
from logd_wire.compression import compress
from logd_wire.errors import (
    CorruptBatchError,
    InvalidRecordError,
    LogdError,
    NotLeaderError,
    RecordTooLargeError,
)
from logd_wire.limits import MIB

from logd.model.transactions import Marker
from logd.runtime.replicas.compressor import GROWTH_BYTES_MAX
from logd.testing import run
from tests.sim.sick.faults import stall
from tests.sim.watch import read_segments
from tests.support.replicated_topic import all_alike, copy_on, created, until

NONE, GZIP, SNAPPY, LZ4, ZSTD = Compression


def batch(value=b"v" * 100, codec=NONE, **producer):
    records = [WireRecord(0, 5, b"k", value, (("h", b"1"),)), WireRecord(1, 9, b"l", None, ())]
    return encode_batch(records, compression=codec, **producer)


async def topic(cluster, codec, name="t", **config):
    await cluster.create_topic(name, config={"compression.type": codec, **config})
    return next(it for it in cluster.process.node.broker.local_partitions() if it.topic == name)


def append(partition, records):
    return partition.append(records, leader_epoch=-1, acks=-1)


def headers(cluster, partition):
    data = b"".join(read_segments(cluster.files, partition.id.topic_id, 0))
    return [verify_batch(data, at) for at, _ in iter_headers(data)]


def hang_codecs(cluster, node=1):
    stall(cluster, node, math.inf, ("compress",))


def test_only_the_codec_changes_and_all_replicas_agree():
    async def scenario(cluster):
        leader, sent = copy_on(cluster, await created(cluster)), []
        for name in ("uncompressed", "gzip", "snappy", "lz4", "zstd"):
            await cluster.admin().alter_topic("t", set_config={"compression.type": name})
            await until(lambda name=name: leader.config.compression_type == name)
            for codec in Compression:
                plain = batch(producer_id=7, producer_epoch=1, base_sequence=2 * len(sent))
                sent.append(packed(plain, codec))
            results = await asyncio.gather(*(append(leader, each) for each in sent[-5:] * 2))
            assert [each.duplicate for each in results] == [False] * 5 + [True] * 5
        data = await all_alike(cluster)
        for number, ((at, header), each) in enumerate(zip(iter_headers(data), sent, strict=True)):
            assert (header.base_offset, header.attributes) == (2 * number, number // 5)
            assert verify_batch(data, at)[6:] == read_header(each)[6:]
            stored, given = (
                decode_records(data, at, WireRecord),
                decode_records(each, 0, WireRecord),
            )
            assert [record[1:] for record in stored] == [record[1:] for record in given]

    run(scenario, nodes=3)


def packed(plain, codec, area=None):
    area = area or compress(plain[61:], codec)
    header = read_header(plain)._replace(attributes=codec, batch_length=49 + len(area))
    return with_header(plain[:61] + area, header)[0]


def test_nothing_passes_a_held_batch_even_after_the_setting_is_gone():
    async def scenario(cluster):
        partition = await topic(cluster, "lz4")
        hang_codecs(cluster)
        first = batch(producer_id=7, producer_epoch=0, base_sequence=0)
        first, header = with_header(
            first, read_header(first)._replace(attributes=TRANSACTIONAL_BIT)
        )
        partition.submit(first, -1, -1, lambda _: None, header)
        later = [append(partition, batch(codec=LZ4))]
        await cluster.admin().alter_topic("t", delete_config=["compression.type"])
        later.append(append(partition, batch()))
        later.append(partition.append_marker(Marker(partition.id, 7, 0, 0, commit=False), 0))
        stall(cluster, 1, 0)
        assert [(await each).base_offset for each in later] == [2, 4, 6]
        assert [each.compression for each in headers(cluster, partition)] == [LZ4, LZ4, NONE, NONE]
        assert partition.readable_end(committed=True) == 7

    run(scenario)


def test_transactions_append_times_and_compaction():
    async def scenario(cluster):
        config = {"cleanup.policy": "compact", "message.timestamp.type": "LogAppendTime"}
        partition = await topic(cluster, "snappy", **config)
        producer = cluster.producer(transactional_id="one")
        with pytest.raises(KeyError):
            async with producer.transaction():
                await producer.send_and_wait("t", b"aborted", key=b"a")
                raise KeyError
        async with producer.transaction():
            sent = [await producer.send("t", value * 99, key=b"k") for value in (b"old", b"new")]
        await until(lambda: partition.readable_end(committed=True) == 5)
        await cluster.admin().compact_topic("t", now=True, wait=True)
        options = {"auto_offset_reset": "earliest", "isolation_level": "read_committed"}
        record, told = await cluster.consumer("t", **options).getone(), await sent[1]
        assert record.value == b"new" * 99
        assert (record.offset, record.timestamp_ms) == (3, told.timestamp_ms)
        kept = [it for it in headers(cluster, partition) if it.records_count and not it.is_control]
        assert {each.compression for each in kept} == {SNAPPY}

    run(scenario)


@pytest.mark.parametrize(
    ("size", "error", "words"),
    [
        (2 * MIB, RecordTooLargeError, "with compression.type=uncompressed.*max.message.bytes"),
        (65 * MIB, RecordTooLargeError, "after decompression"),
        (0, CorruptBatchError, "not valid zstd"),
    ],
)
def test_a_batch_that_inflates_or_is_invalid_fails_alone(size, error, words):
    async def scenario(cluster):
        partition = await topic(cluster, "uncompressed")
        bad = packed(batch(), ZSTD, compress(bytes(size), ZSTD) if size else b"something else")
        _, refused, last = (append(partition, it) for it in (batch(codec=GZIP), bad, batch()))
        with pytest.raises(error, match=f"batch for t-0: .*{words}"):
            await refused
        assert (await last).base_offset == 2

    run(scenario)


def test_inflated_batches_do_not_pile_up_before_a_slow_disk():
    async def scenario(cluster):
        partition, small = await topic(cluster, "uncompressed"), batch(bytes(10**6), ZSTD)
        stall(cluster, 1, 100, ("write",))
        results = [append(partition, small) for _ in range(12)]
        await until(lambda: partition.appended_bytes > GROWTH_BYTES_MAX + MIB)
        assert partition.log.written_end >= 8
        assert (await results[-1]).base_offset == 22

    run(scenario)


def test_topics_take_turns():
    async def scenario(cluster):
        *busy, quiet = [await topic(cluster, "lz4", name) for name in "abcd"]
        stall(cluster, 1, 50, ("compress",))
        large = batch(bytes(MIB), ZSTD)
        results = [append(each, large) for each in busy for _ in range(8)]
        await append(quiet, batch())
        assert sum(each.done() for each in results) <= 4
        await asyncio.gather(*results)

    run(scenario)


def without_max_timestamp(records):
    return with_header(records, read_header(records)._replace(max_timestamp=-1))[0]


@pytest.mark.parametrize(
    ("config", "sent"),
    [
        ({"cleanup.policy": "compact"}, batch(codec=ZSTD)),
        ({"validate": "records"}, batch(codec=GZIP)),
        ({}, without_max_timestamp(batch(codec=ZSTD))),
    ],
    ids=["compacted", "validated", "without a largest timestamp"],
)
def test_a_batch_is_inflated_for_its_checks_away_from_the_writer(config, sent):
    async def scenario(cluster):
        partition = await topic(cluster, "producer", **config)
        other = await topic(cluster, "producer", "other", **config)
        hang_codecs(cluster)
        results = [append(partition, each) for each in (sent, batch())]
        await append(other, batch())
        assert not any(each.done() for each in results)
        stall(cluster, 1, 0)
        assert [(await each).base_offset for each in results] == [0, 2]
        assert [each.max_timestamp for each in headers(cluster, partition)] == [9, 9]

    run(scenario)


@pytest.mark.parametrize("codec", ["producer", "zstd", "uncompressed"])
@pytest.mark.parametrize(("sent", "size"), [(NONE, 9), (GZIP, 9), (GZIP, MIB)])
def test_a_record_without_a_key_is_refused_whoever_inflates_it(codec, sent, size):
    async def scenario(cluster):
        config = {"cleanup.policy": "compact", "max.message.bytes": "2MiB"}
        partition = await topic(cluster, codec, **config)
        keyless = encode_batch([WireRecord(0, 5, None, bytes(size), ())], compression=sent)
        with pytest.raises(InvalidRecordError, match="has no key"):
            await append(partition, keyless)
        assert (await append(partition, batch(codec=sent))).base_offset == 0

    run(scenario)


def test_a_turn_of_checks_ends_by_the_inflated_size():
    async def scenario(cluster):
        config = {"cleanup.policy": "compact"}
        busy, quiet = [await topic(cluster, "producer", name, **config) for name in "ab"]
        stall(cluster, 1, 50, ("compress",))
        results = [append(busy, batch(bytes(MIB), ZSTD)) for _ in range(8)]
        await append(quiet, batch(codec=ZSTD))
        assert sum(each.done() for each in results) == 1, "a small node inflates one at a time"
        await asyncio.gather(*results)

    run(scenario, config={"limits.produce_bytes": "16MiB"})


@pytest.mark.parametrize("end", ["delete", "stop"])
def test_a_held_batch_is_refused_once_its_log_closes(end):
    async def scenario(cluster):
        partition, node = await topic(cluster, "lz4"), cluster.process.node
        hang_codecs(cluster)
        result = append(partition, batch())
        await cluster.admin().describe_topic("t")
        if end == "delete":
            await cluster.admin().delete_topic("t")
        else:
            node.broker.begin_stop()
        stall(cluster, 1, 0)
        with pytest.raises(LogdError):
            await result
        await cluster.stop()
        assert (node.failure, partition.appended_bytes) == (None, 0)

    run(scenario)


def test_a_held_batch_does_not_outlive_its_leadership():
    async def scenario(cluster):
        old = await created(cluster, compression_type="lz4")
        hang_codecs(cluster, old)
        result = append(copy_on(cluster, old), batch())
        for node in (old % 3 + 1, old):
            await all_alike(cluster)
            await cluster.admin().transfer_leader("t", 0, node)
            await until(lambda node=node: copy_on(cluster, node).led_epoch is not None)
        stall(cluster, old, 0)
        with pytest.raises(NotLeaderError):
            await result
        assert await all_alike(cluster) == b""

    run(scenario, nodes=3)


def test_a_backlog_leaves_the_budget_to_other_topics():
    async def scenario(cluster):
        partition = await topic(cluster, "gzip")
        await cluster.create_topic("plain")
        hang_codecs(cluster)
        results = [await cluster.producer().send("t", bytes(10**6)) for _ in range(20)]
        await until(lambda: cluster.process.node.broker.compressor.is_full)
        async with asyncio.timeout(1), cluster.producer() as producer:
            for _ in range(3):
                await producer.send_and_wait("plain", bytes(10**6))
        stall(cluster, 1, 0)
        assert sorted([(await each).offset for each in results]) == list(range(20))
        assert {each.compression for each in headers(cluster, partition)} == {GZIP}

    run(scenario, config={"limits.produce_bytes": "16MiB"})
