"""`consumer.run(producer=...)`: each record has its effect once, whatever fails."""

import asyncio
import contextlib
from collections import Counter

import pytest
from logd_client import ConfigError, FencedError, OutcomeUnknownError, on_error
from logd_client.aio._consumer.units import ProducerUnit

from tests.integration.transactions.client_scenes import (
    calls_of,
    committed,
    fill,
    in_memory,
    member,
    values,
)


class Copier:
    """Copies `in` to `out`, and awaits `after(number)` for each record that it has sent."""

    def __init__(self, cluster, after=None, name="t", reading=None, **options):
        self.producer = cluster.producer(transactional_id=name, **options)
        self.consumer = member(cluster, auto_commit_interval_ms=10, **reading or {})
        self.calls = Counter()
        self._after = after

    async def copy(self, record):
        self.calls[int(record.value)] += 1
        await self.producer.send("out", record.value)
        if self._after is not None:
            await self._after(int(record.value))

    async def copy_batch(self, batch):
        for record in batch:
            await self.copy(record)
            batch.resolve(record)
            await batch.commit()

    async def run(self, way="each_record", **options):
        handler = self.copy if way == "each_record" else self.copy_batch
        await self.consumer.run(**{way: handler}, producer=self.producer, **options)


async def fail_at_3_and_6(number):
    # Automatic commits get their chance.
    await asyncio.sleep(0.02)
    if number in (3, 6):
        raise KeyError(number)


@pytest.mark.parametrize(("max_records", "transactions"), [(None, 1), (400, 3)])
@in_memory
async def test_batches_at_hand_share_a_transaction(cluster, max_records, transactions):
    await fill(cluster, 1_200)
    calls = calls_of(cluster)
    await Copier(cluster).run(max_records=max_records)
    assert calls.count("EndTransaction") == transactions
    assert await values(cluster) == list(range(1_200))
    assert await committed(cluster) == 1_200


@pytest.mark.parametrize("way", ["each_record", "each_batch"])
@in_memory
async def test_nothing_is_committed_before_its_transaction(cluster, way):
    await fill(cluster, 4)
    seen = []

    async def look(_number):
        await asyncio.sleep(0.05)
        seen.append(await committed(cluster) or 0)

    await Copier(cluster, look).run(way)
    assert (seen, await committed(cluster)) == ([0, 0, 0, 0], 4)


@pytest.mark.parametrize("way", ["each_record", "each_batch"])
@in_memory
async def test_stop_commits_what_is_before_the_failure(cluster, way):
    await fill(cluster, 8)
    copier = Copier(cluster, fail_at_3_and_6)
    with pytest.raises(KeyError):
        await copier.run(way)
    await copier.consumer.close()
    assert (await values(cluster), await committed(cluster)) == ([0, 1, 2], 3)


@pytest.mark.parametrize(
    ("policy", "dead", "calls"),
    [
        (on_error.skip(), [], 1),
        (on_error.dead_letter("dead"), [3, 6], 1),
        (on_error.retry(2, 0.1, then=on_error.dead_letter("dead")), [3, 6], 3),
    ],
)
@in_memory
async def test_what_a_failing_handler_has_sent_does_not_count(cluster, policy, dead, calls):
    await fill(cluster, 8, partitions=2)
    copier = Copier(cluster, fail_at_3_and_6)
    await copier.run(on_error=policy)
    assert sorted(await values(cluster)) == [0, 1, 2, 4, 5, 7]
    assert sorted(await values(cluster, "dead")) == dead
    assert copier.calls[3] == copier.calls[6] == calls


@in_memory
async def test_a_dead_letter_is_part_of_the_transaction(cluster):
    await fill(cluster, 4)
    copier = Copier(cluster, fail_at_3_and_6, transaction_timeout_ms=1_000)
    loop = asyncio.get_running_loop()
    until = []

    def delay_the_commit(_connection, method, to_server, data):
        if b"logd-dlq" in data and not until:
            until.append(loop.time() + 2)
        return method.endswith("/EndTransaction") and bool(until) and loop.time() < until[0]

    cluster.network.interceptor = delay_the_commit
    await copier.run(on_error=on_error.dead_letter("dead"))
    assert await values(cluster, "dead", isolation_level="read_uncommitted") == [3, 3]
    assert (await values(cluster, "dead"), await values(cluster)) == ([3], [0, 1, 2])


@in_memory
async def test_a_record_that_the_deserializer_refuses_is_passed_over(cluster):
    await fill(cluster, 4)
    reading = {"value_deserializer": lambda value: {b"0": "0", b"1": "1", b"3": "3"}[value]}
    await Copier(cluster, reading=reading).run(on_error=on_error.dead_letter("dead"))
    assert (await values(cluster), await values(cluster, "dead")) == ([0, 1, 3], [2])


@in_memory
async def test_the_record_whose_result_a_node_refuses_is_found(cluster):
    await fill(cluster, 12)
    await cluster.create_topic("keyed", config={"cleanup.policy": "compact"})

    async def send_keyed(number):
        await copier.producer.send("keyed", "0", key=None if number == 7 else "k")
        await asyncio.sleep(0.01)

    copier = Copier(cluster, send_keyed)
    await copier.run(on_error=on_error.dead_letter("dead"))
    assert await values(cluster, "dead") == [7]
    assert await values(cluster) == [each for each in range(12) if each != 7]


@in_memory
async def test_a_transaction_past_its_timeout_is_done_again_without_on_error(cluster):
    await fill(cluster, 6)

    async def dawdle_once(number):
        if number == 2 and copier.calls[2] == 1:
            await asyncio.sleep(2)
            await copier.producer.send_and_wait("out", "99")

    copier = Copier(cluster, dawdle_once, transaction_timeout_ms=1_000)
    await copier.run(on_error=on_error.skip())
    assert await values(cluster) == list(range(6))


@in_memory
async def test_a_slow_handler_gets_transactions_that_end_in_time(cluster):
    await fill(cluster, 30)
    copier = Copier(cluster, lambda _: asyncio.sleep(0.2), transaction_timeout_ms=3_000)
    await copier.run()
    assert await values(cluster) == list(range(30))
    assert set(copier.calls.values()) == {1}


@in_memory
async def test_a_fenced_run_ends_whatever_on_error_says_and_commits_nothing(cluster):
    await fill(cluster, 6)

    async def take_over(number):
        await asyncio.sleep(0.05)
        if number == 4:
            await cluster.producer(transactional_id="t").last_transaction()

    copier = Copier(cluster, take_over)
    with pytest.raises(FencedError):
        await copier.run(on_error=on_error.skip())
    await copier.consumer.close()
    assert (await values(cluster), await committed(cluster) or 0) == ([], 0)


@pytest.mark.parametrize("cancels", [False, True])
@in_memory
async def test_a_commit_without_an_answer_is_not_done_twice(cluster, cancels):
    await fill(cluster, 6)
    copier = Copier(cluster, request_timeout_ms=1_000)
    cluster.network.interceptor = lambda _connection, method, to_server, _data: (
        method.endswith("/EndTransaction") and not to_server
    )
    running = asyncio.create_task(copier.run())
    await asyncio.sleep(6)
    if cancels:
        running.cancel()
        await asyncio.wait([running])
        running = asyncio.create_task(copier.run())
    cluster.network.interceptor = None
    await running
    assert await values(cluster) == list(range(6))
    assert set(copier.calls.values()) == {1}


def test_a_commit_that_is_answered_just_after_run_has_given_up_is_not_taken_back(monkeypatch):
    await_outcome = ProducerUnit._await_outcome

    @in_memory
    async def scenario(cluster):
        await fill(cluster, 6)
        copier = Copier(cluster, request_timeout_ms=1_000)

        async def answered_too_late(unit, error):
            """The I/O thread may get the answer between any two lines of a synchronous `run`."""
            copier.consumer.wakeup()
            try:
                await await_outcome(unit, error)
            finally:
                cluster.network.interceptor = None
                await asyncio.sleep(30)
                assert (await copier.producer.last_transaction()).committed

        monkeypatch.setattr(ProducerUnit, "_await_outcome", answered_too_late)
        cluster.network.interceptor = lambda _connection, method, to_server, _data: (
            method.endswith("/EndTransaction") and not to_server
        )
        with contextlib.suppress(OutcomeUnknownError):
            await copier.run()
        await copier.consumer.close()
        assert (await values(cluster), await committed(cluster)) == (list(range(6)), 6)

    scenario()


@pytest.mark.parametrize("freezes", [False, True])
@in_memory
async def test_partitions_change_hands_without_a_record_twice_or_never(cluster, freezes):
    await fill(cluster, 24, partitions=4)
    reading = {"rebalance_timeout_ms": 3_000, "consumer_timeout_ms": 5_000}

    async def work(number):
        await asyncio.sleep(5 if freezes and number == 3 else 0.3)

    first = Copier(cluster, work, "a", reading)
    second = Copier(cluster, lambda _: asyncio.sleep(0.01), "b", reading)
    running = asyncio.create_task(first.run())
    while not first.calls[3]:
        await asyncio.sleep(0.01)
    await second.run()
    await running
    assert second.calls
    assert sorted(await values(cluster)) == list(range(24))
    assert (max((first.calls + second.calls).values()) > 1) is freezes


@in_memory(nodes=3)
async def test_copying_goes_on_while_each_node_is_killed(cluster):
    await fill(cluster, 36, partitions=3)
    copier = Copier(cluster, lambda _: asyncio.sleep(0.2), reading={"consumer_timeout_ms": None})
    running = asyncio.create_task(copier.run(max_records=3))
    for node in (1, 2, 3):
        await asyncio.sleep(1)
        await cluster.crash(node)
        await asyncio.sleep(1)
        await cluster.restart(node)
    while len(set(found := await values(cluster))) < 36:
        assert not running.done(), running.result()
    copier.consumer.wakeup()
    await running
    assert sorted(found) == list(range(36))


@in_memory
async def test_what_would_commit_outside_of_the_transaction_is_refused(cluster):
    await fill(cluster, 2)
    copier = Copier(cluster, lambda _: copier.consumer.commit())
    with pytest.raises(ConfigError, match="commits the offsets with its transaction"):
        await copier.run()
    for consumer, options, text in [
        (copier.consumer, {"producer": cluster.producer()}, "no transactional id"),
        (copier.consumer, {"producer": copier.producer, "database": object()}, "or a database"),
        (member(cluster, group_id=None), {"producer": copier.producer}, "needs a group_id"),
    ]:
        with pytest.raises(ConfigError, match=text):
            await consumer.run(print, **options)
    assert await values(cluster) == []


@in_memory
async def test_a_failed_batch_makes_dead_letters_of_its_bad_records_only(cluster):
    await fill(cluster, 20)
    copier = Copier(cluster, fail_at_3_and_6)

    async def copy_without_resolving(batch):
        for record in batch:
            await copier.copy(record)

    copier.copy_batch = copy_without_resolving
    await copier.run("each_batch", on_error=on_error.dead_letter("dead"))
    assert await values(cluster) == [0, 1, 2, 4, 5, *range(7, 20)]
    assert await values(cluster, "dead") == [3, 6]
