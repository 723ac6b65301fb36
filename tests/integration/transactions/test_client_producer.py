"""`producer.transaction()` against real nodes, on the virtual clock."""

import asyncio

import pytest
from logd_client import (
    ClosedError,
    ConfigError,
    FencedError,
    InvalidRecordError,
    InvalidRequestError,
    OutcomeUnknownError,
    Producer,
    RebalanceError,
    TopicPartition,
    TransactionAbortedError,
    TransactionStateError,
)

from tests.integration.transactions.client_scenes import (
    IN,
    calls_of,
    committed,
    fill,
    in_memory,
    member,
    values,
)


async def writer(cluster, **options):
    await fill(cluster, 0)
    return cluster.producer(transactional_id="t", **options)


async def write(producer, *numbers, then=None):
    """One transaction, whose records are acknowledged before `then` is awaited."""
    async with producer.transaction() as transaction:
        for number in numbers:
            await producer.send_and_wait("out", str(number))
        if then is not None:
            await then()
    return transaction.id


async def fail():
    raise KeyError("the application's")


def lose_ends(cluster, *, requests):
    cluster.network.interceptor = lambda _connection, method, to_server, _data: (
        method.endswith("/EndTransaction") and to_server == requests
    )


@pytest.mark.parametrize("compression", ["none", "gzip"])
@in_memory
async def test_a_block_commits_and_an_exception_aborts_and_passes(cluster, compression):
    producer = await writer(cluster, compression_type=compression)
    assert await producer.last_transaction() is None
    first = await write(producer, 1, 2, 3, 4, 5)
    assert await producer.last_transaction() == (first, True)
    with pytest.raises(KeyError):
        await write(producer, 6, then=fail)
    assert not (await producer.last_transaction()).committed
    async with producer.transaction():
        await producer.send_many("out", ["7"] * 200)
    assert await values(cluster) == [1, 2, 3, 4, 5] + [7] * 200
    assert 6 in await values(cluster, isolation_level="read_uncommitted")


@pytest.mark.parametrize("size", [5_000, 9 * 2**20])
@in_memory
async def test_batches_that_are_joined_or_sent_in_parts_name_their_transaction(cluster, size):
    await cluster.create_topic("out", config={"max.message.bytes": "16MiB"})
    producer = cluster.producer(transactional_id="t")
    async with producer.transaction():
        await producer.send("out", "1".ljust(size))
    assert await values(cluster) == [1]


@in_memory
async def test_records_outside_of_a_transaction_and_nested_ones_are_refused(cluster):
    producer = await writer(cluster)
    for number in (1, 2):
        with pytest.raises(TransactionStateError, match="no open transaction"):
            await producer.send("out", "0")
        async with producer.transaction():
            await producer.send("out", str(number))
            with pytest.raises(TransactionStateError, match="do not nest"):
                await write(producer, 0)
    assert await values(cluster, isolation_level="read_uncommitted") == [1, 2]


@in_memory
async def test_a_record_cannot_join_a_commit_that_is_under_way(cluster):
    producer = await writer(cluster, linger_ms=1_000)
    taken = []

    async def keep_sending():
        with pytest.raises(TransactionStateError):
            while True:
                await producer.send("out", str(len(taken)))
                taken.append(len(taken))
                await asyncio.sleep(0.0002)

    async with producer.transaction():
        other = asyncio.create_task(keep_sending())
        await asyncio.sleep(0.02)
    await other
    assert taken and await values(cluster) == taken


@in_memory
async def test_an_empty_transaction_has_an_identity_of_its_own(cluster):
    producer = await writer(cluster)
    ids = [await write(producer), await write(producer), await write(producer, 1)]
    assert len(set(ids)) == 3
    assert await values(cluster) == [1]


@in_memory
async def test_a_transaction_of_one_record_takes_two_calls(cluster):
    producer = await writer(cluster)
    await write(producer, 1)
    calls = calls_of(cluster)
    for number in (2, 3):
        await write(producer, number)
    assert calls == ["Produce", "EndTransaction"] * 2


@in_memory
async def test_no_batch_waits_for_an_answer_where_the_leader_knows_the_producer(cluster):
    producer, consumer = await writer(cluster, batch_size=1_024), member(cluster)
    await consumer.getmany(timeout=1)
    await write(producer, 0)
    are_requests = []

    def note(_connection, method, to_server, _data):
        if method.endswith("/Produce"):
            are_requests.append(to_server)
        return False

    cluster.network.interceptor = note
    async with producer.transaction():
        await producer.send_many("out", ["1".ljust(400)] * 9)
        await producer.send_offsets(consumer, {IN: 0})
    assert not any(are_requests[are_requests.index(False) :])
    assert await values(cluster) == [0] + [1] * 9


@in_memory
async def test_a_refused_record_aborts_the_transaction(cluster):
    producer = await writer(cluster)
    await cluster.create_topic("keyed", config={"cleanup.policy": "compact"})
    with pytest.raises(TransactionAbortedError) as aborted:
        await write(producer, 1, then=lambda: producer.send("keyed", "no key"))
    assert isinstance(aborted.value.__cause__, InvalidRecordError)
    await write(producer, 2)
    assert await values(cluster) == [2]


@pytest.mark.parametrize("limit", ["delivery_timeout_ms", "transaction_timeout_ms"])
@in_memory
async def test_a_record_without_an_answer_aborts_the_transaction(cluster, limit):
    producer = await writer(cluster, **{limit: 2_000})

    async def send_into_silence():
        cluster.network.partition(lambda client, _: client.startswith("producer"))
        await producer.send("out", "2")

    with pytest.raises(TransactionAbortedError, match="within 2 s"):
        await write(producer, 1, then=send_into_silence)
    cluster.heal()
    await write(producer, 3)
    assert await values(cluster) == [3]


@pytest.mark.parametrize("sends_on", [False, True])
@in_memory
async def test_the_producer_goes_on_after_a_transaction_past_its_timeout(cluster, sends_on):
    producer = await writer(cluster, transaction_timeout_ms=1_000)

    async def dawdle():
        await asyncio.sleep(2)
        if sends_on:
            await producer.send_and_wait("out", "2")

    with pytest.raises(TransactionAbortedError, match="transaction_timeout_ms"):
        await write(producer, 1, then=dawdle)
    await write(producer, 3)
    assert await values(cluster) == [3]


@pytest.mark.parametrize("sends_on", [False, True])
@in_memory
async def test_a_new_instance_fences_the_one_before_and_learns_its_last_outcome(cluster, sends_on):
    old, new = await writer(cluster), cluster.producer(transactional_id="t")

    async def take_over():
        assert not (await new.last_transaction()).committed
        if sends_on:
            await old.send_and_wait("out", "2")

    with pytest.raises(FencedError):
        await write(old, 1, then=take_over)
    with pytest.raises(FencedError):
        await write(old)
    last = await write(new, 3)
    assert await cluster.producer(transactional_id="t").last_transaction() == (last, True)
    assert await values(cluster) == [3]


@pytest.mark.parametrize(
    ("requests", "timeout_ms", "outcome"),
    [(False, 60_000, True), (True, 60_000, True), (True, 1_000, False)],
)
@in_memory
async def test_last_transaction_tells_an_unknown_outcome(cluster, requests, timeout_ms, outcome):
    producer = await writer(cluster, request_timeout_ms=2_000, transaction_timeout_ms=timeout_ms)
    lose_ends(cluster, requests=requests)
    with pytest.raises(OutcomeUnknownError, match="last_transaction"):
        await write(producer, 1)
    with pytest.raises(OutcomeUnknownError):
        await producer.last_transaction()
    cluster.network.interceptor = None
    assert (await producer.last_transaction()).committed is outcome
    await write(producer, 2)
    assert await values(cluster) == ([1, 2] if outcome else [2])


@pytest.mark.parametrize("in_commit", [False, True])
@in_memory
async def test_cancelling_aborts_unless_the_commit_was_asked_for(cluster, in_commit):
    producer = await writer(cluster)
    if in_commit:
        lose_ends(cluster, requests=False)
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(write(producer, 1, then=None if in_commit else asyncio.Future), 2)
    cluster.network.interceptor = None
    assert (await producer.last_transaction()).committed is in_commit
    await write(producer, 2)
    assert await values(cluster) == ([1, 2] if in_commit else [2])


@in_memory
async def test_close_aborts_and_lets_readers_go_on(cluster):
    producer = await writer(cluster)
    with pytest.raises(ClosedError):
        await write(producer, 1, then=producer.close)
    await cluster.producer().send_and_wait("out", "2")
    assert await values(cluster) == [2]


@in_memory
async def test_a_timeout_above_the_nodes_limit_is_refused_at_once(cluster):
    producer = await writer(cluster, transaction_timeout_ms=10**9)
    with pytest.raises(InvalidRequestError):
        await asyncio.wait_for(write(producer, 1), 5)


@pytest.mark.parametrize(
    "options",
    [
        {"transactional_id": ""},
        {"transactional_id": 7},
        {"transactional_id": "t", "acks": 1},
        {"transactional_id": "t", "enable_idempotence": False},
        {"transactional_id": "t", "transaction_timeout_ms": 0},
        {},
    ],
)
def test_options_that_allow_no_transaction_are_refused(options):
    with pytest.raises(ConfigError, match="transaction"):
        Producer("localhost:1", **options).transaction()


@in_memory
async def test_sent_offsets_count_with_their_transaction_and_not_by_themselves(cluster):
    await fill(cluster, 4)
    producer = cluster.producer(transactional_id="t")
    async with member(cluster, auto_commit_interval_ms=10) as consumer:
        await consumer.getone()
        await write(producer, 0, then=lambda: producer.send_offsets(consumer))
        await consumer.getone()

        async def send_and_fail():
            await producer.send_offsets(consumer)
            await fail()

        with pytest.raises(KeyError):
            await write(producer, 1, then=send_and_fail)
        await consumer.getone()
        assert await values(cluster) == [0]
    assert await committed(cluster) == 1


@in_memory
async def test_results_of_a_partition_that_has_gone_are_not_committed(cluster):
    await fill(cluster, 4, partitions=2)
    producer = cluster.producer(transactional_id="t")
    consumer = member(cluster, enable_auto_commit=False)
    read = [await consumer.getone() for _ in range(4)]
    other = member(cluster, enable_auto_commit=False)
    waiting = asyncio.create_task(other.getone())
    while not waiting.done():
        assert await consumer.getone(timeout=0.5) is None
    with pytest.raises(RebalanceError):
        await write(producer, *range(len(read)), then=lambda: producer.send_offsets(consumer))
    again = await consumer.getone()
    assert again.offset == 0
    await write(producer, int(again.value), then=lambda: producer.send_offsets(consumer))
    assert await values(cluster) == [int(again.value)]
    assert await committed(cluster, TopicPartition(IN.topic, again.partition)) == 1
