"""`flush`, `close` and the end of a block raise for failed records that nobody has seen."""

import asyncio
import contextlib
import sys
from concurrent.futures import ThreadPoolExecutor

import pytest
from logd_client import (
    Admin,
    ConfigError,
    Consumer,
    InvalidRecordError,
    LogdError,
    Producer,
    ProducerRecord,
    on_error,
)

from tests.integration.transactions.client_scenes import in_memory
from tests.integration.transactions.test_handler_sends import Forwarder, every_way
from tests.support.nodes import RealNode

#: A compacted topic refuses the records without a key.
ROWS = [ProducerRecord(str(n), str(n) if n % 5 else None) for n in range(20)]
COMPACT = {"cleanup.policy": "compact"}


async def producer_of(cluster, **options):
    await cluster.create_topic("out", config=COMPACT)
    return cluster.producer(**options)


@pytest.mark.parametrize("end", ["flush", "close"])
@in_memory
async def test_they_are_counted_and_raised_once(cluster, end):
    producer = await producer_of(cluster)
    handles = [await producer.send("out", each.value, key=each.key) for each in ROWS]
    await producer.send("out", "seen", on_delivery=lambda *_: None)
    await producer.send_many("out", ROWS)
    with pytest.raises(InvalidRecordError):
        await handles[5]
    with pytest.raises(InvalidRecordError, match="delivery of 7 records to out failed"):
        await getattr(producer, end)()
    await producer.close()


@pytest.mark.parametrize("how", ["await", "outcomes", "send_and_wait"])
@in_memory
async def test_what_a_caller_has_got_is_not_raised_again(cluster, how):
    async with await producer_of(cluster) as producer:
        if how == "outcomes":
            outcomes = await (await producer.send_many("out", ROWS)).outcomes()
            assert sum(isinstance(each, InvalidRecordError) for each in outcomes) == 4
            return
        with pytest.raises(InvalidRecordError):
            await (
                await producer.send_many("out", ROWS)
                if how == "await"
                else producer.send_and_wait("out", "no key")
            )


@pytest.mark.parametrize("rows", [ROWS, ROWS[::5]])
@in_memory
async def test_a_callback_that_raises_has_seen_nothing(cluster, rows):
    producer = await producer_of(cluster)
    for each in rows:
        await producer.send("out", each.value, key=each.key, on_delivery=lambda *_: 1 / 0)
    await producer.send("out", "seen", on_delivery=lambda *_: None)
    with pytest.raises(InvalidRecordError, match="delivery of 4 records"):
        await producer.flush()
    await producer.close()


@in_memory
async def test_a_callback_needs_two_parameters(cluster):
    async with await producer_of(cluster) as producer:
        for callback in (lambda _: None, lambda _a, _b, _c: None):
            with pytest.raises(ConfigError, match="two arguments"):
                await producer.send("out", "v", key="k", on_delivery=callback)
        await producer.send("out", "v", key="k", on_delivery=lambda _a, _b, _c=0: None)


@in_memory
async def test_a_wait_that_was_cancelled_has_seen_nothing(cluster):
    service = await Forwarder(cluster, "records").prepare(sending={"delivery_timeout_ms": 2_000})
    service.cut_output()
    with contextlib.suppress(asyncio.TimeoutError):
        await asyncio.wait_for(service.producer.send_and_wait("out", "1", key="1"), 1)
    with pytest.raises(LogdError, match="delivery of 1 record to out failed"):
        await service.producer.close()


@in_memory
async def test_an_exception_under_way_stays_and_gets_a_note(cluster):
    with pytest.raises(LookupError) as raised:
        async with await producer_of(cluster) as producer:
            await producer.send_many("out", ROWS)
            raise LookupError
    assert "delivery of 4 records" in raised.value.__notes__[0]


@every_way
@in_memory
async def test_what_on_error_has_got_is_not_raised_again(cluster, way):
    service = await Forwarder(cluster, way).prepare()
    service.refusals.update({2: 2, 3: 1, 7: 9})
    async with service.producer:
        await service.run(on_error=on_error.retry(2, then=on_error.skip()), until_end=True)
    assert set(await service.stored()) == set(range(10)) - {7}


@in_memory
async def test_a_handlers_flush_raises_only_for_its_own_sends(cluster):
    async def handle(record):
        await service.send(record)
        try:
            await service.producer.flush()
        except InvalidRecordError:
            blamed.append(record.offset)
            raise

    service, blamed = await Forwarder(cluster, "records").prepare(), []
    service.refusals[4] = 1
    await service.producer.send("out", "no key")
    await service.consumer.run(handle, on_error=on_error.skip(), until_end=True)
    assert blamed == [4]
    with pytest.raises(InvalidRecordError, match="delivery of 1 record"):
        await service.producer.close()


# ---- the synchronous client --------------------------------------------------------------------


@pytest.fixture(scope="module")
def address(tmp_path_factory):
    with RealNode(tmp_path_factory.mktemp("unseen") / "data") as node, Admin(node.address) as admin:
        admin.create_topic("out", config=COMPACT)
        admin.create_topic("in")
        with Producer(node.address) as producer:
            producer.send_many("in", ROWS[1:])
        yield node.address


def member_of(address, group):
    return Consumer("in", bootstrap_servers=address, group_id=group, auto_offset_reset="earliest")


def offset_of(address, group):
    with Admin(address) as admin:
        return sum(admin.group_offsets(group).values())


def test_a_script_does_not_end_with_0(address):
    with pytest.raises(InvalidRecordError, match="delivery of 4"), Producer(address) as producer:
        producer.send_many("out", ROWS)
        sys.exit(0)


def test_a_result_is_not_raised_again(address):
    with Producer(address) as producer:
        # Later ones go by a lent stream.
        for _ in range(20):
            producer.send_and_wait("out", "fine", key="k")
        for send in (producer.send_and_wait, lambda *given: producer.send(*given).result()):
            with pytest.raises(InvalidRecordError):
                send("out", "no key")


def test_a_loop_commits_up_to_its_failed_send(address):
    producer = Producer(address)
    with pytest.raises(InvalidRecordError), producer, member_of(address, "loop") as consumer:
        for record in consumer.read_to_end():
            producer.send("out", record.value, key=record.key)
    assert offset_of(address, "loop") == 4


def test_a_loop_does_not_commit_the_failed_send_of_its_pool(address):
    producer, consumer = Producer(address), member_of(address, "pool")
    with pytest.raises(InvalidRecordError), producer, consumer, ThreadPoolExecutor(2) as pool:
        for record in consumer.read_to_end():
            pool.submit(producer.send, "out", record.value, key=record.key).result()
    assert offset_of(address, "pool") <= 4


@pytest.mark.parametrize("way", ["getone", "getmany", "iteration", "shared iterator"])
def test_a_second_thread_cannot_finish_the_record_of_the_first(address, way):
    with member_of(address, way) as consumer, ThreadPoolExecutor(1) as second:
        shared = iter(consumer)
        read = {"iteration": lambda: next(iter(consumer)), "shared iterator": lambda: list(shared)}
        assert next(shared).offset == 0
        with pytest.raises(ConfigError, match="another thread or task"):
            second.submit(read.get(way) or getattr(consumer, way)).result()
    assert offset_of(address, way) == 0
