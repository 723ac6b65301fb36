"""`read_to_end` yields everything up to the ends of its call, or raises."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from typing import Any

import logd_client
import pytest
from logd_client import TopicPartition
from logd_client._io_thread import io_thread
from logd_client.read_errors import ReadError
from logd_wire import WireRecord, encode_batch

from tests.unit.client.facades import DEFAULTS, SERVERS, Facades, comes_true, finish_io
from tests.unit.client.memory_group import MemoryGroup

T0, T1 = TopicPartition("t", 0), TopicPartition("t", 1)
ALL = [(partition, offset) for partition in (0, 1) for offset in range(10)]
#: A node sends one large batch at a time.
NARROW = {"fetch_max_bytes": 2**16, "max_partition_fetch_bytes": 2**16}
Make = Callable[..., Any]


class Blocking:
    """An asyncio consumer with the calls of a synchronous one."""

    def __init__(self, consumer: Any, runner: asyncio.Runner) -> None:
        self._consumer, self._run = consumer, runner.get_loop().run_until_complete

    def __getattr__(self, name: str) -> Any:
        def call(*arguments: Any, **options: Any) -> Any:
            result = getattr(self._consumer, name)(*arguments, **options)
            return self._run(result) if asyncio.iscoroutine(result) else result

        return call

    def __iter__(self) -> Iterator[Any]:
        return self._steps(aiter(self._consumer))

    def read_to_end(self) -> Iterator[Any]:
        records = self._consumer.read_to_end()
        finish_io()
        return self._steps(records)

    def _steps(self, records: Any) -> Iterator[Any]:
        return iter(lambda: self._run(anext(records, None)), None)


@pytest.fixture(params=["sync", "asyncio"])
def make(logd: Facades, group: MemoryGroup, request: pytest.FixtureRequest) -> Iterator[Make]:
    def made(*topics: str, **options: Any) -> Any:
        options = {**DEFAULTS, "group_id": None, **options}
        if request.param == "sync":
            consumer = logd.Consumer(*topics, **options)
        else:
            consumer = Blocking(logd.AsyncConsumer(*topics, **options), runner)
        stack.callback(consumer.close)
        return consumer

    with asyncio.Runner() as runner, ExitStack() as stack:
        yield made


def on_io(action: Callable[[], object]) -> None:
    io_thread().call_soon(action)
    finish_io()


def append(logd: Facades, tp: TopicPartition, count: int = 1, size: int = 1) -> None:
    for _ in range(count):
        batch = encode_batch([WireRecord(0, 0, None, b"1" * size)])
        logd.cluster.topics[tp.topic][tp.partition].append(batch)
    on_io(logd.cluster.push_all)


def places(records: Any) -> list[tuple[int, int]]:
    return sorted((record.partition, record.offset) for record in records)


@pytest.mark.parametrize("group_id", [None, "g"])
def test_later_records_are_left_for_the_next_read(logd: Facades, make: Make, group_id: Any) -> None:
    logd.cluster.create("empty", 2)
    consumer = make("t", "empty", group_id=group_id, consumer_timeout_ms=0, value_deserializer=int)
    records = consumer.read_to_end()
    append(logd, T0, 3)
    assert places(records) == ALL
    assert (consumer.position(T0), consumer.paused()) == (10, set())
    assert consumer.getone(timeout=30).offset == 10
    assert places(consumer.read_to_end()) == [(0, 11), (0, 12)]
    assert places(consumer.read_to_end()) == []


@pytest.mark.parametrize(("steps", "committed"), [(4, 3), (10, 9), (11, 10)])
def test_only_finished_records_are_committed(
    logd: Facades, make: Make, steps: int, committed: int
) -> None:
    consumer = make(group_id="g")
    consumer.assign([T0])
    records = consumer.read_to_end()
    append(logd, T0, 3)
    for _ in range(steps):
        next(records, None)
    consumer.close()
    assert make(group_id="g").committed(T0) == committed


def test_a_finished_partition_leaves_the_credit_to_others(logd: Facades, make: Make) -> None:
    append(logd, T1, 20, 2**16)
    consumer = make("t", **NARROW)
    records = consumer.read_to_end()
    append(logd, T0, 20, 2**16)
    assert len([next(records) for _ in range(40)]) == 40
    consumer.seek(T0, 8)
    assert places(records) == [(0, 8), (0, 9)]
    assert consumer.getone(timeout=30).offset == 10


def test_another_read_inside_the_loop_does_not_move_the_end(logd: Facades, make: Make) -> None:
    consumer = make()
    consumer.assign([T0])
    consumer.seek(T0, 9)
    records = consumer.read_to_end()
    append(logd, T0, 5)
    assert [next(records).offset, consumer.getone(timeout=30).offset] == [9, 10]
    assert places(records) == []
    assert consumer.getone(timeout=30).offset == 11


def test_a_position_out_of_range_is_not_the_end(make: Make) -> None:
    consumer = make("t")
    consumer.seek(T0, 99)
    assert places(consumer.read_to_end()) == ALL
    with pytest.raises(logd_client.NoOffsetError):
        list(make("t", auto_offset_reset="error").read_to_end())


@pytest.mark.parametrize(
    ("interrupt", "error", "words"),
    [
        (lambda consumer: consumer.wakeup(), ReadError, "wakeup"),
        (lambda consumer: consumer.close(), logd_client.ClosedError, "closed"),
        (lambda consumer: consumer.pause(T0, T1), logd_client.ConfigError, "of 10 is paused"),
        (lambda consumer: consumer.unsubscribe(), logd_client.ConfigError, "subscription"),
    ],
)
def test_an_interruption_raises(make: Make, interrupt: Any, error: Any, words: str) -> None:
    consumer = make("t", group_id="g")
    records = consumer.read_to_end()
    next(records)
    interrupt(consumer)
    with pytest.raises(error, match=words):
        next(records)


def test_members_read_their_own_partitions(make: Make) -> None:
    members = [make("t", group_id="g") for _ in range(3)]
    assert comes_true(lambda: sorted(len(each.assignment()) for each in members) == [0, 1, 1])
    assert places(record for each in members for record in each.read_to_end()) == ALL


def test_a_replaced_topic_raises(logd: Facades, make: Make) -> None:
    consumer = make("t")
    records = consumer.read_to_end()
    logd.cluster.delete("t")
    logd.cluster.create("t", 2)
    append(logd, T0, 3)
    assert consumer.getone(timeout=30).value == b"1"
    with pytest.raises(logd_client.UnknownTopicError, match="deleted"):
        next(records)


def fail_node(logd: Facades, fault: str) -> None:
    if fault == "frozen":
        logd.cluster.hung.add(SERVERS)
    elif fault == "dead":
        on_io(lambda: logd.cluster.take_down(SERVERS))


@pytest.mark.parametrize("fault", ["frozen", "dead"])
def test_an_outage_raises(logd: Facades, make: Make, fault: str) -> None:
    append(logd, T0, 20, 2**16)
    records = make("t", **NARROW, request_timeout_ms=1000, fetch_max_wait_ms=1).read_to_end()
    next(records)
    fail_node(logd, fault)
    with pytest.raises(logd_client.TimeoutError, match=r"t\[0\] at offset \d+ of 30"):
        list(records)


@pytest.mark.parametrize(
    ("fault", "way"), [("", "loop"), ("", "run"), ("frozen", "loop"), ("dead", "run")]
)
def test_the_idle_timeout_warns_only_of_an_outage(
    logd: Facades, make: Make, caplog: pytest.LogCaptureFixture, fault: str, way: str
) -> None:
    consumer = make("t", consumer_timeout_ms=10)
    assert places(consumer.read_to_end()) == ALL
    fail_node(logd, fault)
    consumer.wakeup()
    assert list(consumer) == []
    assert "outage" not in caplog.text
    assert not (list(consumer) if way == "loop" else consumer.run(print))
    assert caplog.text.count("ends the read during an outage") == bool(fault)
