"""Whatever happens between two records of one span counts from the next record on."""

from __future__ import annotations

import asyncio
import math
import threading
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from logd_client import TopicPartition
from logd_client._core.consumer.partition_reader import Hold
from logd_client.read_errors import ReadSerializationError
from logd_wire import WireRecord, encode_batch

from tests.unit.client.facades import DEFAULTS, Facades, comes_true
from tests.unit.client.memory_group import MemoryGroup

TP = TopicPartition("small", 0)
COUNT = 600


@pytest.fixture(autouse=True)
def _small_batches(logd: Facades, group: MemoryGroup) -> None:
    (log,) = logd.cluster.create(TP.topic)
    for base in range(0, COUNT, 3):
        log.append(encode_batch([WireRecord(n, 0, None, b"%d" % (base + n)) for n in range(3)]))


@pytest.fixture(params=[None, int], ids=["bytes", "deserialized"])
def consumer(logd: Facades, request: pytest.FixtureRequest) -> Iterator[Any]:
    with logd.Consumer(TP.topic, **DEFAULTS, value_deserializer=request.param) as made:
        yield made


def _expire(consumer: Any) -> None:
    consumer._read_state.fetcher.state.lease.now_ms = lambda: math.inf


STOPS: dict[str, Callable[[Any], object]] = {
    "pause": lambda consumer: consumer.pause(TP),
    "wakeup": lambda consumer: consumer.wakeup(),
    "revoke": lambda consumer: consumer._life.engine.reading.hold([TP], Hold.REVOKING),
    "lose": lambda consumer: consumer._life.engine.reading.lose([TP], "a test"),
    "expire": _expire,
    "seek": lambda consumer: consumer.seek(TP, COUNT),
    "close": lambda consumer: consumer.close(),
}


def test_position_and_finished_offset_are_exact_at_each_record(consumer: Any) -> None:
    for offset, record in zip(range(COUNT), consumer, strict=False):
        assert (record.offset, int(record.value)) == (offset, offset)
        assert consumer.position(TP) == offset + 1
        assert consumer._read_state.fetcher.reader(TP).finished == offset


@pytest.mark.parametrize("stop", STOPS)
@pytest.mark.parametrize("way", ["iterate", "run"])
@pytest.mark.slow
def test_another_thread_stops_the_next_record(consumer: Any, way: str, stop: str) -> None:
    seen = []

    def handle(record: Any) -> None:
        seen.append(record.offset)
        if record.offset == 4:
            other = threading.Thread(target=STOPS[stop], args=(consumer,))
            other.start()
            other.join()

    handle(consumer.getone(timeout=30))
    consumer._read_state.iteration_seconds = 0
    if way == "run":
        consumer.run(handle)
    else:
        for record in consumer:
            handle(record)
    assert seen == [0, 1, 2, 3, 4]


def test_close_ends_an_iteration_without_a_group(logd: Facades) -> None:
    with logd.Consumer(TP.topic, **{**DEFAULTS, "group_id": None}) as consumer:
        records = iter(consumer)
        assert [next(records).offset for _ in range(2)] == [0, 1]
    assert list(records) == []


def test_one_read_gets_to_every_ready_partition(logd: Facades) -> None:
    for log in logd.cluster.create("wide", 40):
        log.append(encode_batch([WireRecord(0, 0, None, b"v")]))
    with logd.Consumer("wide", **DEFAULTS) as consumer:
        assert comes_true(lambda: len(consumer._reader().state.ready) == 40)
        assert len(consumer.getmany()) == 40


def test_a_new_subscription_takes_effect_with_the_next_record(
    consumer: Any, group: MemoryGroup
) -> None:
    records = iter(consumer)
    assert [next(records).offset for _ in range(2)] == [0, 1]
    consumer.subscribe([TP.topic, "t"])
    next(records)
    assert comes_true(lambda: any("t" in each.topics for each in group.members.values()))


def test_ways_of_reading_can_be_mixed(consumer: Any) -> None:
    records = iter(consumer)
    seen = []
    for _ in range(COUNT // 5):
        seen += [next(records), next(records), consumer.getone(), consumer.getone(TP)]
        seen += consumer.getmany(max_records=1, timeout=30)[TP]
    assert [record.offset for record in seen] == list(range(COUNT))


def test_a_deserializer_sees_a_record_once_when_it_is_asked_for(logd: Facades) -> None:
    seen = []

    def deserialize(data: bytes) -> float:
        seen.append(int(data))
        return 1 / (4 - int(data))

    with logd.Consumer(TP.topic, **DEFAULTS, value_deserializer=deserialize) as consumer:
        records = iter(consumer)
        assert [next(records).offset for _ in range(4)] == seen
        with pytest.raises(ReadSerializationError, match="offset 4"):
            next(records)
        assert (seen, consumer.position(TP)) == ([0, 1, 2, 3, 4], 4)


def test_a_seek_during_deserialization_discards_its_records(logd: Facades) -> None:
    def deserialize(data: bytes) -> int:
        if data == b"1":
            reader.seek(TP, 100)
        return int(data)

    with logd.Consumer(TP.topic, **DEFAULTS, value_deserializer=deserialize) as reader:
        records = reader.getmany(timeout=30, max_records=2)[TP]
        assert [record.value for record in records] == [100, 101]


async def test_async_iteration_gives_way_within_a_span(logd: Facades, group: MemoryGroup) -> None:
    async with logd.AsyncConsumer(TP.topic, **DEFAULTS) as consumer:
        records = aiter(consumer)
        assert [(await anext(records)).offset for _ in range(2)] == [0, 1]
        for read in (lambda: anext(records), consumer.getone):
            ran = asyncio.Event()
            asyncio.get_running_loop().call_soon(ran.set)
            consumer._slice.until_ms = 0.0
            await read()
            assert ran.is_set()
    assert group.committed == {TP: 3}
