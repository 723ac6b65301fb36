"""Clients that are closed, or left, in the middle of something: by a signal handler, by whoever
gives up waiting, while another thread is busy with a record."""

from __future__ import annotations

import asyncio
import subprocess
import sys
import threading
from collections.abc import Awaitable, Callable
from functools import partial

import pytest
from logd_client._core.consumer.partition_reader import Reset
from logd_client._runtime import Environment
from logd_client.values import TopicPartition
from logd_proto.v1 import group_pb2
from logd_wire.errors import ClosedError, ConfigError, ErrorCode, LogdError, error_for

from tests.support.loops import until
from tests.unit.client.facades import DEFAULTS, SERVERS, Facades, comes_true, member
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.harness import World, read, run
from tests.unit.client.memory_group import MemoryGroup

#: Closes a producer and a member after the functions of `atexit` that the client has registered.
LATE = """
import atexit, sys

def close():
    producer.close()
    consumer.close()
    print([record.value for record in log.records()], group.members, group.committed.values())

def closing():
    try:
        yield
    finally:
        close()

if sys.argv[1] == "atexit":
    atexit.register(close)

from tests.unit.client.facades import DEFAULTS, SERVERS, Facades
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.memory_group import MemoryGroup

logd = Facades(FakeCluster())
(log,), group = logd.cluster.create("t"), MemoryGroup(logd.cluster)
producer, consumer = logd.Producer(SERVERS, linger_ms=10_000), logd.Consumer("t", **DEFAULTS)
producer.send_and_wait("t", b"1")
consumer.getone(timeout=5)
consumer.commit()
for value in (b"2", b"3"):
    producer.send("t", value)
if sys.argv[1] == "generator":
    left = closing()
    next(left)
"""
#: `logging` flushes its handlers after the client's functions of `atexit`, the newest first.
LOGS = """
import logging, logging.handlers, sys
from tests.unit.client.facades import SERVERS, Facades
from tests.unit.client.fake_cluster import FakeCluster

logd = Facades(FakeCluster())
logd.cluster.create("t")
producer = logd.Producer(SERVERS)

class ToTopic(logging.Handler):
    def emit(self, record):
        producer.send("t", self.format(record))

    def flush(self):
        producer.flush()

logger = logging.getLogger("shop")
logger.addHandler(logging.handlers.MemoryHandler(10, target=logging.StreamHandler(sys.stdout)))
logger.addHandler(ToTopic())
logger.warning("buffered")
"""


async def cancel_when(condition: Callable[[], object], call: Awaitable[object]) -> None:
    task = asyncio.ensure_future(call)
    await until(condition)
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task


async def cancel_while_it_commits(group: MemoryGroup, call: Awaitable[object]) -> None:
    """Commits are refused from here on."""
    refused = threading.Event()

    def refuse(request: object) -> LogdError | None:
        if not isinstance(request, group_pb2.CommitOffsetsRequest):
            return None
        refused.set()
        return error_for(ErrorCode.COORDINATOR_LOADING, "not yet")

    group.refuse = refuse
    await cancel_when(refused.is_set, call)


async def test_a_member_leaves_though_nobody_waits_for_its_close(
    logd: Facades, group: MemoryGroup
) -> None:
    consumer = logd.AsyncConsumer("t", **DEFAULTS)
    for _ in range(4):
        await consumer.getone(timeout=5)
    await cancel_while_it_commits(group, consumer.close())
    group.refuse = lambda _: None
    await consumer.close()
    assert group.members == {}
    assert sum(group.committed.values()) == 3


async def test_who_gave_up_leaving_may_join_again(logd: Facades, group: MemoryGroup) -> None:
    async with logd.AsyncConsumer(**DEFAULTS) as consumer:
        consumer.subscribe(["t"])
        for _ in range(4):
            await consumer.getone(timeout=5)
        await cancel_while_it_commits(group, consumer.unsubscribe())
        assert consumer.subscription() == set()
        group.refuse = lambda _: None
        consumer.subscribe(["t"])
        assert await consumer.getone(timeout=10) is not None
        assert [each.name for each in group.members.values()] == ["m2"]


async def test_who_was_cancelled_while_it_was_told_is_told_again(
    logd: Facades, group: MemoryGroup
) -> None:
    """Else a partition would be read from elsewhere than `on_assign` wants."""
    told: list[str] = []

    async def tell(news: str) -> None:
        told.append(news)
        if told.count(news) == 1:
            await asyncio.Event().wait()

    async def on_assign(partitions: list[TopicPartition]) -> None:
        await tell("assign")
        for tp in partitions:
            await consumer.seek(tp, 9)

    async with logd.AsyncConsumer(**DEFAULTS) as consumer:
        consumer.subscribe(["t"], on_assign=on_assign, on_revoke=lambda _: tell("revoke"))
        await cancel_when(lambda: "assign" in told, consumer.getone())
        assert [(await consumer.getone(timeout=5)).offset for _ in range(2)] == [9, 9]
        group.want({"m1": [("t", 0)]})
        await cancel_when(lambda: "revoke" in told, consumer.getone())
        assert ("t", 1) in next(iter(group.members.values())).holds
        assert await consumer.getone(timeout=0.2) is None
        assert told == ["assign", "assign", "revoke", "revoke"]
    assert told[4:] == ["revoke"]


def test_a_partition_is_not_read_before_on_assign_has_come_to_its_end(
    logd: Facades, group: MemoryGroup
) -> None:
    """Records from where the group has committed are not what an application wants that keeps its
    offsets elsewhere, and could not reach them just now."""
    told: list[str] = []

    def on_assign(partitions: list[TopicPartition]) -> None:
        told.append("assign")
        if len(told) < 3:
            raise ConnectionError("no database")
        for tp in partitions:
            consumer.seek(tp, 9)

    def on_revoke(_: list[TopicPartition]) -> None:
        told.append("revoke")
        raise ConnectionError("no database")

    with logd.Consumer(**DEFAULTS) as consumer:
        consumer.subscribe(["t"], on_assign=on_assign, on_revoke=on_revoke)
        for _ in range(2):
            with pytest.raises(ConnectionError):
                consumer.getone(timeout=5)
        assert consumer.getone(timeout=5).offset == 9
        group.want({"m1": []})
        with pytest.raises(ConnectionError):
            while True:
                consumer.getone(timeout=0.2)
        assert comes_true(lambda: not next(iter(group.members.values())).holds)
        assert told == ["assign"] * 3 + ["revoke"]


def test_a_signal_handler_may_close_a_member_in_the_middle_of_a_read(
    logd: Facades, group: MemoryGroup
) -> None:
    consumer = logd.Consumer("t", **DEFAULTS)
    assert consumer.getone(timeout=5) is not None
    went_on = threading.Event()

    def read_and_be_interrupted() -> None:
        with consumer._life.engine.fetcher.lock:
            consumer.close()
        went_on.set()

    threading.Thread(target=read_and_be_interrupted, daemon=True).start()
    assert went_on.wait(20)
    # As at the end of its `with`: the process must not end before the group has heard.
    consumer.close()
    assert group.members == {}


def test_a_signal_handler_may_close_a_producer_in_the_middle_of_a_send(logd: Facades) -> None:
    (log,) = logd.cluster.create("t")
    producer = logd.Producer(SERVERS, linger_ms=10_000)
    producer.send_and_wait("t", b"1", timeout=5)
    log.leader = -1
    went_on = threading.Event()

    calls = [
        producer.flush,
        producer.send("t", b"2").result,
        partial(producer.partitions_for, "t"),
        partial(producer.send, "t", b"3", key=b"k"),
        partial(producer.send_many, "t", [b"3"]),
        partial(producer.send, "another", b"3"),
    ]

    def send_and_be_interrupted() -> None:
        with producer._appender.lock:
            for call in calls:
                with pytest.raises(ConfigError, match="signal handler"):
                    call()
            log.leader = 1
            producer.close()
            producer.close()
        went_on.set()

    threading.Thread(target=send_and_be_interrupted, daemon=True).start()
    assert went_on.wait(20)
    with pytest.raises(ClosedError):
        producer.send("t", b"3")
    # As at the end of its `with`.
    producer.close()
    assert log.values() == [b"1", b"2"]


@pytest.mark.parametrize("end", ["wakeup", "close"])
def test_the_first_read_may_be_ended_while_it_begins(logd: Facades, end: str) -> None:
    logd.cluster.create("t")
    begun, go_on = threading.Event(), threading.Event()

    def transport() -> FakeCluster:
        begun.set()
        assert go_on.wait(10)
        return logd.cluster

    class Consumer(logd.Consumer):  # type: ignore[misc, name-defined]
        _environment = Environment(transport=transport)

    consumer = Consumer("t", bootstrap_servers=SERVERS, auto_offset_reset="earliest")
    found: list[object] = []
    reader = threading.Thread(target=lambda: found.append(list(consumer)), daemon=True)
    reader.start()
    assert begun.wait(10)
    getattr(consumer, end)()
    go_on.set()
    reader.join(10)
    assert found == [[]]
    consumer.close()
    assert comes_true(lambda: consumer._life.engine.closed)


def test_a_record_that_comes_too_late_is_refused(logd: Facades) -> None:
    logd.cluster.create("t")

    def serialize(value: str) -> bytes:
        if value == "late":
            producer.close()
        return value.encode()

    producer = logd.Producer(SERVERS, value_serializer=serialize)
    producer.send_and_wait("t", "first", timeout=5)
    with pytest.raises(ClosedError):
        producer.send("t", "late")


def test_one_for_a_batch_that_was_given_up_is_refused_too(logd: Facades) -> None:
    logd.cluster.create("t")
    logd.cluster.swallow = lambda _: True

    def serialize(value: str) -> bytes:
        if value == "late":
            with pytest.raises(TimeoutError):
                producer.close(0.05)
        return value.encode()

    producer = logd.Producer(SERVERS, value_serializer=serialize, linger_ms=10_000)
    early = [producer.send("t", "early") for _ in range(3)]
    with pytest.raises(ClosedError):
        producer.send("t", "late")
    for delivery in early:
        with pytest.raises(ClosedError):
            delivery.result(5)


def test_a_callback_does_not_end_the_thread_of_all_clients(
    logd: Facades, group: MemoryGroup
) -> None:
    called: list[object] = []

    def leave(error: object, _: object) -> None:
        called.append(error)
        sys.exit(1)

    with logd.Producer(SERVERS) as producer:
        producer.send("t", b"1", on_delivery=leave).result(5)
        producer.send_and_wait("t", b"2", timeout=5)
    with member(logd, enable_auto_commit=False) as consumer:
        consumer.subscribe(["t"])
        consumer.getone(timeout=5)
        consumer.commit_async(callback=leave)
        assert comes_true(lambda: len(called) == 2)
        consumer.commit()
    assert called == [None, None]


def test_a_callback_that_waits_is_refused(logd: Facades) -> None:
    (log,) = logd.cluster.create("called")
    refused: list[str] = []

    def wait(_: object, __: object) -> None:
        later = producer.send("called", b"2")
        for call in (later.result, producer.flush, producer.close):
            with pytest.raises(ConfigError, match="may not wait"):
                call()
            refused.append(call.__name__)

    with logd.Producer(SERVERS) as producer:
        producer.send("called", b"1", on_delivery=wait)
        assert comes_true(lambda: len(refused) == 3)
    assert log.values() == [b"1", b"2"]


def test_on_delivery_is_never_called_by_whoever_sends(logd: Facades) -> None:
    """Who may hold a lock that it wants."""
    logd.cluster.create("t")
    callers: list[int] = []
    with logd.Producer(SERVERS, linger_ms=0, batch_size=100) as producer:
        for _ in range(300):
            producer.send("t", b"v", on_delivery=lambda *_: callers.append(threading.get_ident()))
    assert len(callers) == 300
    assert threading.get_ident() not in callers


def test_after_the_end_nothing_is_sent_to_dead_letters() -> None:
    async def main() -> None:
        world = World()
        world.cluster.create("dead")
        world.cluster.create("t")
        producer, reader = world.producer(), world.consumer("t", reset=Reset.EARLIEST)
        batch, _ = await producer.send("t", b"v")
        await producer.wait(batch)
        await producer.close()
        await reader.start()
        (record,) = await read(reader, 1)
        await reader.close()
        with pytest.raises(ClosedError):
            await reader.dead_letters.send("dead", record, ValueError("x"), 1)

    run(main)


@pytest.mark.parametrize("when", ["atexit", "generator"])
def test_clients_may_be_closed_when_the_process_is_all_but_over(when: str) -> None:
    command = [sys.executable, "-c", LATE, when]
    done = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60)
    assert done.stdout == "[b'1', b'2', b'3'] {} dict_values([1])\n", done.stderr


def test_a_logging_handler_may_flush_its_producer_at_the_exit() -> None:
    command = [sys.executable, "-c", LOGS]
    done = subprocess.run(command, check=True, capture_output=True, text=True, timeout=60)
    assert (done.stdout, "ClosedError" in done.stderr) == ("buffered\n", False), done.stderr
