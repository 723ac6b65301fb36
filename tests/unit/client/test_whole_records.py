"""Records with keys, headers and callbacks, while the batches of their topic are open."""

from __future__ import annotations

import copy
import dataclasses
import pickle
import random
import sys
from concurrent.futures import ThreadPoolExecutor
from datetime import UTC, datetime
from functools import partial
from types import MappingProxyType
from typing import Any

import pytest
from logd_client import ProducerRecord
from logd_client._compressing import compress_ahead
from logd_client._core.ports import FreeLock
from logd_client._core.producer.accumulator import Accumulator, BatchingConfig
from logd_client._core.producer.batch import ProducerBatch
from logd_wire import Compression, errors, partition_for_key

from tests.unit.client.facades import Facades, look_up

N1 = "n1:7171"


def test_threads_get_one_callback_for_each_record_with_its_place(logd: Facades) -> None:
    logs = logd.cluster.create("t", 3)
    told: list[Any] = []

    def send(thread: int) -> None:
        for number in range(900):
            value = b"%d of %d" % (number, thread)
            # The intake declines a mapping that is no dict, so both ways meet in one batch.
            headers = {"h": value} if number % 5 else MappingProxyType({"h": value})
            callback = partial(lambda *all_: told.append(all_), value) if number % 3 else None
            producer.send("t", value, key=value.decode(), headers=headers, on_delivery=callback)

    interval = sys.getswitchinterval()
    sys.setswitchinterval(1e-6)
    try:
        with logd.Producer(N1, batch_size=600) as producer, ThreadPoolExecutor(4) as threads:
            list(threads.map(send, range(4)))
            producer.flush(30)
            assert producer._appender.use().accumulator.used_bytes == 0
    finally:
        sys.setswitchinterval(interval)
    stored = [log.records() for log in logs]
    assert sum(map(len, stored)) == 3_600
    assert len(told) == len({value for value, _, _ in told}) == 2_400
    for value, error, where in told:
        assert (error, where.partition) == (None, partition_for_key(value, 3))
        record = stored[where.partition][where.offset]
        assert record[1:] == (where.timestamp_ms, value, value, (("h", value),))


@pytest.mark.parametrize(
    ("fields", "error", "said"),
    [
        ({"key": 5}, errors.SerializationError, "a key of type int"),
        ({"key": "\ud800"}, UnicodeEncodeError, "surrogates"),
        ({"key": bytes(70_000)}, errors.RecordTooLargeError, "the key has 70000 bytes"),
        ({"headers": {"h": 5}}, errors.InvalidRecordError, "value of header 'h' is int"),
        ({"headers": [(b"h", b"")]}, errors.InvalidRecordError, "name is bytes"),
        ({"headers": [("h", b"")] * 101}, errors.RecordTooLargeError, "101 headers"),
        ({"partition": 1}, errors.UnknownTopicError, "no partition 1"),
        ({"partition": -1}, errors.UnknownTopicError, "no partition -1"),
        ({"partition": "0"}, errors.ConfigError, "not a whole number"),
        ({"timestamp": 1.5}, errors.ConfigError, "not a time"),
        ({"timestamp": -2}, errors.InvalidRecordError, "not ms since 1970"),
    ],
)
def test_a_bad_record_raises_and_takes_no_other_along(
    logd: Facades, fields: dict[str, Any], error: type[Exception], said: str
) -> None:
    (log,) = logd.cluster.create("t")
    told: list[object] = []
    with logd.Producer(N1) as producer:
        producer.send("t", b"1")
        with pytest.raises(error, match=said):
            producer.send("t", b"bad", on_delivery=lambda *all_: told.append(all_), **fields)
        with pytest.raises(error, match=said):
            producer.send_many("t", [b"2", ProducerRecord(b"bad", **fields), b"not sent"])
        producer.send("t", b"3")
    assert (log.values(), told) == ([b"1", b"2", b"3"], [])


def test_code_of_the_application_sees_each_record_once(logd: Facades) -> None:
    logs = logd.cluster.create("t", 5)
    seen: list[object] = []

    def serializer(number: int) -> str:
        seen.append(number)
        return str(number)

    def partitioner(_: str, key: bytes, partitions: int) -> int | None:
        seen.append(key)
        return partitions - 1 if int(key) % 2 else None

    hooks = {"key_serializer": serializer, "value_serializer": serializer}
    when = datetime.fromtimestamp(1, UTC)
    with logd.Producer(N1, batch_size=100, partitioner=partitioner, **hooks) as producer:
        sent = [producer.send("t", -n, key=n, timestamp=when) for n in range(20)]
        many = producer.send_many(
            "t", [ProducerRecord(-n, n, (), None, when) for n in range(20, 40)]
        )
    assert seen == [item for n in range(40) for item in (-n, n, b"%d" % n)]
    for n, where in enumerate([each.result() for each in sent] + many.result()):
        assert where.partition == (4 if n % 2 else partition_for_key(b"%d" % n, 5))
        assert logs[where.partition].records()[where.offset][1:4] == (1000, b"%d" % n, b"%d" % -n)


@pytest.mark.parametrize("bulk", [False, True])
def test_headers_count_against_the_buffer_on_many_partitions(logd: Facades, bulk: bool) -> None:
    logd.cluster.create("t", 20)
    logd.cluster.swallow = lambda _: True
    producer = logd.Producer(N1, buffer_memory=100_000, max_block_ms=50)
    look_up(producer, "t")
    records = [ProducerRecord(b"", str(n), {"h": bytes(1_000)}) for n in range(100)]
    with pytest.raises(errors.BufferFullError):
        if bulk:
            producer.send_many("t", records)
        else:
            for each in records:
                producer.send("t", each.value, key=each.key, headers=each.headers)
    assert 100_000 <= producer._appender.use().accumulator.used_bytes < 101_200
    with pytest.raises(errors.TimeoutError):
        producer.close(0)


def test_a_producer_record_is_a_frozen_dataclass() -> None:
    record = ProducerRecord(b"v", key="k", timestamp=5)
    assert dataclasses.astuple(record) == (b"v", "k", (), None, 5)
    assert dataclasses.replace(record, key="l") == ProducerRecord(b"v", "l", (), None, 5)
    copies = [pickle.loads(pickle.dumps(record, protocol)) for protocol in range(6)]
    assert {copy.deepcopy(record), *copies} == {record}
    with pytest.raises(dataclasses.FrozenInstanceError):
        record.key = "l"  # type: ignore[misc]


def closed_batches(count: int) -> list[ProducerBatch]:
    config = BatchingConfig(compression=Compression.ZSTD)
    accumulator = Accumulator(config, FreeLock(), random.Random(1), lambda: 0.0, lambda: None)
    topic = accumulator.set_partitions("t", 1, [0])
    for number in range(count):
        batch, _ = accumulator.append(topic, None, 0, None, b"%d" % number * 40_000, ())
        batch.identify(7, 0, number)
    return accumulator.shut()


def test_batches_that_are_compressed_ahead_have_their_own_bytes_and_errors() -> None:
    *batches, bad = closed_batches(5)
    bad.identify(7, 2**20, 4)
    compress_ahead([*batches, bad])
    assert [each.encoded for each in batches] == [each.encode() for each in closed_batches(4)]
    with pytest.raises(errors.InvalidRecordError, match="out of range"):
        bad.encode()


def test_compressed_batches_of_several_requests_keep_their_order(logd: Facades) -> None:
    (log,) = logd.cluster.create("t")
    values = [b"%05d" % number * 2_000 for number in range(1_200)]
    with logd.Producer(N1, compression_type="zstd", batch_size=2**18) as producer:
        producer.send_many("t", values)
    assert log.values() == values
