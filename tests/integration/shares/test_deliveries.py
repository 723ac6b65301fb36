"""What members of a share group get, and what their acknowledgements do."""

from __future__ import annotations

import asyncio

import pytest

from logd.kafka.errors import Code
from logd.runtime.readers.shared_reads import SharedReads
from logd.runtime.shares.driver import WindowDriver
from logd.storage import ReadResult
from logd.testing import run
from tests.integration.backup.rig import partition_of
from tests.integration.backup.test_transactions import abort, commit
from tests.integration.shares.rig import EARLIEST, begin, gauges, position, write
from tests.support.shares import (
    ACCEPT,
    GROUP,
    REJECT,
    RELEASE,
    RENEW,
    Held,
    Member,
    answers_in,
    configure,
    records_in,
)


def test_each_verdict_has_its_effect():
    async def scenario(cluster):
        a = await begin(cluster, 6, share_record_lock_duration_ms=10_000)
        b = await Member(cluster, "b").join()
        first, second, third, fourth = await a.fetch(4)
        assert (first, await b.offsets()) == (Held(0, 0, 1, b"0"), [4, 5])
        assert await b.say(ACCEPT, first) is Code.INVALID_RECORD_STATE
        assert not await a.say(ACCEPT, second)
        assert await a.say(ACCEPT, first, second) is Code.INVALID_RECORD_STATE
        assert not await a.say(REJECT, third)
        assert await position(cluster) == (0, 4)
        assert not await a.say(RELEASE, first)
        assert await b.fetch() == [first._replace(deliveries=2)]
        await asyncio.sleep(8)
        assert not await a.say(RENEW, fourth)
        await asyncio.sleep(3)
        again = await a.fetch()
        assert [(it.offset, it.deliveries) for it in again] == [(0, 3), (4, 2), (5, 2)]
        assert await a.fetch(verdicts=[(it, ACCEPT) for it in (*again, fourth)]) == []
        assert await position(cluster) == (6, 0)
        assert gauges(cluster).archived[GROUP, "rejected"] == 1

    run(scenario)


def test_a_waiting_fetch_gets_new_and_released_records_at_once():
    async def scenario(cluster):
        a = await begin(cluster, 0)
        b = await Member(cluster, "b").join()
        for taker, cause in ((a, lambda: write(cluster, 1)), (b, a.leave)):
            waiting = asyncio.create_task(taker.offsets(max_wait_ms=60_000))
            await asyncio.sleep(2.1)
            await cause()
            assert await asyncio.wait_for(waiting, 0.1) == [0]

    run(scenario)


def test_a_fetch_that_does_not_wait_gets_records_and_min_bytes_waits_for_more():
    async def scenario(cluster):
        a = await begin(cluster)
        await a.fetch(1)
        assert await a.offsets(1, max_wait_ms=0) == [1]
        waiting = asyncio.create_task(a.offsets(1, min_bytes=100_000, max_wait_ms=5_000))
        await asyncio.sleep(4)
        assert not waiting.done()
        assert await waiting == [2]

    run(scenario)


@pytest.mark.parametrize("limit", [2, 5])
def test_a_record_that_crashes_its_member_takes_no_other_with_it(limit):
    async def scenario(cluster):
        await begin(cluster, 20, 2, share_delivery_count_limit=limit)
        await write(cluster, 20, partition=1)
        done = set()
        for life in range(20):
            member, held = Member(cluster, f"m{life}"), []
            member.assigned = [0, 1]
            # It fetches ahead, before it works on what it has.
            while held := await member.fetch() + await member.fetch():
                if (0, 7) in {it[:2] for it in held}:
                    break
                assert not await member.say(ACCEPT, *held)
                done |= {it[:2] for it in held}
            member.connection.close()
        assert done == {(number, offset) for number in (0, 1) for offset in range(20)} - {(0, 7)}
        assert gauges(cluster).archived[GROUP, "limit"] == 1

    run(scenario)


def test_one_unfinished_record_holds_the_window_at_its_limit():
    async def scenario(cluster):
        a = await begin(cluster, 300, share_partition_max_record_locks=100)
        first, *others = await a.fetch(500)
        assert len(others) == 99
        assert await a.fetch(500, [(it, ACCEPT) for it in others]) == []
        assert await position(cluster) == (0, 201)
        assert await a.offsets(500, verdicts=[(first, ACCEPT)]) == list(range(100, 200))

    run(scenario)


def test_a_member_whose_records_fill_the_window_is_answered_soon_and_not_too_often():
    async def scenario(cluster):
        a = await begin(cluster, 300, share_partition_max_record_locks=100)
        await a.fetch()
        assert await asyncio.wait_for(a.fetch(max_wait_ms=20_000), 0.01) == []
        now, count = asyncio.get_running_loop().time, 0
        end_s = now() + 5
        while now() < end_s:
            count += 1 + len(await a.fetch(max_wait_ms=20_000))
        assert count < 15

    run(scenario)


def test_without_an_exact_limit_a_fetch_ends_with_a_batch():
    async def scenario(cluster):
        a = await begin(cluster, 10)
        await write(cluster, 10)
        assert await a.offsets(3, share_acquire_mode=0) == list(range(10))

    run(scenario)


@pytest.mark.parametrize(
    ("reset", "expected"),
    [("latest", [4]), ("earliest", [0, 1, 2, 3, 4]), ("by_duration:PT1M30S", [2, 3, 4])],
)
def test_a_group_begins_where_its_setting_says_and_a_restart_keeps_that(reset, expected):
    async def scenario(cluster):
        await cluster.create_topic("t")
        await configure(cluster, share_auto_offset_reset=reset)
        for _ in range(2):
            await write(cluster, 2)
            await asyncio.sleep(60)
        await (await Member(cluster).join()).fetch()
        await cluster.crash()
        await cluster.restart()
        await write(cluster, 1)
        assert await (await Member(cluster).join()).offsets() == expected

    run(scenario)


def test_new_partitions_and_topics_that_are_created_again_are_read_from_their_start():
    async def scenario(cluster):
        a = await begin(cluster, share_auto_offset_reset="latest")
        assert await a.fetch() == []
        await cluster.admin().add_partitions("t", 2)
        await write(cluster, 2, partition=1)
        await a.heartbeat()
        assert [it[:2] for it in await a.fetch()] == [(1, 0), (1, 1)]
        old_id = a.topic_id
        await cluster.admin().delete_topic("t")
        await cluster.create_topic("t")
        await write(cluster, 3)
        await a.heartbeat()
        codes = {it["error_code"] for it in answers_in(await a.fetch_response(partitions=[]))}
        assert codes == {Code.UNKNOWN_TOPIC_ID}
        forgotten = [{"topic_id": old_id, "partitions": [0, 1]}]
        assert await a.offsets(forgotten_topics_data=forgotten) == [0, 1, 2]
        [machine] = (it for it in cluster.process.node.broker.groups.machines if it.shares.groups)
        assert list(machine.shares.groups[GROUP].windows) == [(a.topic_id, 0)]

    run(scenario)


@pytest.mark.parametrize(
    ("level", "expected"),
    [("read_committed", [b"1", b"3"]), ("read_uncommitted", [b"1", b"2", b"3", b"open"])],
)
def test_markers_are_never_delivered_and_aborted_records_as_the_group_chooses(level, expected):
    async def scenario(cluster):
        a = await begin(cluster, 0, share_isolation_level=level)
        producer = cluster.producer(transactional_id="writer")
        await commit(producer, b"1")
        await abort(producer, b"2")
        await commit(producer, b"3")
        async with producer.transaction():
            await producer.send_and_wait("t", b"open")
            held = []
            while more := await a.fetch():
                held += more
            assert [it.value for it in held] == expected
        held += await a.fetch()
        assert await a.fetch(verdicts=[(it, ACCEPT) for it in held]) == []
        assert await position(cluster) == (8, 0)

    run(scenario)


def test_the_holes_of_a_compacted_topic_are_not_delivered_and_fill_no_window():
    async def scenario(cluster):
        await cluster.create_topic("t", config={"cleanup.policy": "compact"})
        await configure(cluster, **EARLIEST, share_partition_max_record_locks=100)
        async with cluster.producer(linger_ms=50) as producer:
            for number in range(1_000):
                await producer.send("t", b"v", key=b"%d" % (0 if number % 300 else number + 1))
        await cluster.admin().compact_topic("t", now=True)
        a, held = await Member(cluster).join(), []
        while more := await a.fetch():
            held += more
        assert [it.offset for it in held] == [0, 300, 600, 900, 999]
        assert not await a.say(ACCEPT, *held)
        assert await position(cluster) == (1_000, 0)

    run(scenario)


def test_what_a_trim_removes_is_counted_and_held_records_stay_held():
    async def scenario(cluster):
        a = await begin(cluster, 5)
        await write(cluster, 5)
        held = await a.fetch(2)
        await cluster.admin().delete_records("t", {0: 5})
        rest = await a.fetch()
        assert [it.offset for it in rest] == [5, 6, 7, 8, 9]
        assert not await a.say(ACCEPT, *held, *rest)
        assert gauges(cluster).archived[GROUP, "removed"] == 3
        [lag] = await cluster.admin().group_lag(GROUP)
        assert (lag.committed, lag.lost > 0) == (10, True)

    run(scenario)


def test_a_read_that_has_nothing_yet_skips_nothing_and_waits_for_news(monkeypatch):
    reads = []

    def nothing_yet(_self, _partition, _view, offset, _bytes_max, _end):
        reads.append(offset)
        return ReadResult(b"", offset)

    async def scenario(cluster):
        a = await begin(cluster, 3)
        with monkeypatch.context() as patch:
            patch.setattr(SharedReads, "read", nothing_yet)
            waiting = asyncio.create_task(a.offsets(max_wait_ms=60_000))
            await asyncio.sleep(3.2)
        assert 1 <= len(reads) <= 6
        partition_of(cluster, "t")._notify()
        assert await asyncio.wait_for(waiting, 0.1) == [0, 1, 2]

    run(scenario)


def test_a_batch_beyond_the_reserve_takes_the_fetch_budget_until_it_is_sent():
    async def scenario(cluster):
        a = await begin(cluster, 0)
        async with cluster.producer() as producer:
            await producer.send_and_wait("t", bytes(500_000))
        budget = cluster.process.node.broker.budgets["fetch"]
        budget.overdraw(budget.bytes_max)
        waiting = asyncio.create_task(a.offsets())
        await asyncio.sleep(2)
        assert not waiting.done() and not gauges(cluster).locked
        budget.release(budget.bytes_max)
        assert await waiting + await a.offsets() == [0]
        assert budget.held == 0

    run(scenario)


def test_a_consume_quota_slows_a_member():
    async def scenario(cluster):
        a = await begin(cluster, 0)
        async with cluster.producer() as producer:
            for _ in range(10):
                await producer.send_and_wait("t", bytes(10_000))
        entity = [{"entity_type": "user", "entity_name": None}]
        limit = [{"key": "consumer_byte_rate", "value": 10_000.0}]
        await a.connection.call("AlterClientQuotas", 1, entries=[{"entity": entity, "ops": limit}])
        begun_s, count = asyncio.get_running_loop().time(), 0
        while count < 10:
            count += len(await a.fetch())
        assert 7 < asyncio.get_running_loop().time() - begun_s < 12

    run(scenario)


def test_sessions_have_epochs_and_a_limit():
    async def scenario(cluster):
        a = await begin(cluster)
        held = await a.fetch(2)

        async def code(member, **fields):
            return (await member.fetch_response(**fields))["error_code"]

        b = Member(cluster, "b")
        assert await code(b, share_session_epoch=3) == Code.SHARE_SESSION_NOT_FOUND
        assert await code(b, share_session_epoch=0) == Code.SHARE_SESSION_LIMIT_REACHED
        assert await code(a, share_session_epoch=7) == Code.INVALID_SHARE_SESSION_EPOCH
        assert await a.say(ACCEPT, *held, share_session_epoch=0) is Code.INVALID_SHARE_SESSION_EPOCH
        a.epoch = 0
        assert await code(a, verdicts=[(held[0], ACCEPT)]) == Code.INVALID_REQUEST
        a.epoch = 0
        assert await a.offsets(1) == [2]
        assert not await a.say(ACCEPT, held[0], share_session_epoch=-1)
        b.epoch, b.assigned = 0, [0]
        assert [it[1:3] for it in await b.fetch(3)] == [(1, 2), (2, 2), (3, 1)]

    run(scenario, config={"shares.sessions_max": "1"})


@pytest.mark.parametrize(
    "batches",
    [[(1, 0, [1])], [(0, 1, [1]), (1, 1, [1])], [(0, 2, [1, 1])], [(0, 0, [])], [(0, 0, [4])]],
)
def test_malformed_acknowledgements_change_nothing(batches):
    async def scenario(cluster):
        a = await begin(cluster)
        await a.fetch()
        names = "first_offset", "last_offset", "acknowledge_types"
        said = [dict(zip(names, each, strict=True)) for each in batches]
        topics = [{"topic_id": a.topic_id, "partitions": [{"acknowledgement_batches": said}]}]
        assert await a.say(ACCEPT, topics=topics) is Code.INVALID_REQUEST
        assert gauges(cluster).locked == 10

    run(scenario)


def test_a_queue_is_refused_with_a_word_about_its_workers():
    async def scenario(cluster):
        early = await Member(cluster, "early").join()
        await cluster.create_topic("t", config={"queue": "true"})
        late = Member(cluster)
        [fetched] = answers_in(await late.fetch_response(partitions=[0]))
        for answer in (await early.heartbeat(), await late.heartbeat(), fetched):
            assert answer["error_code"] == Code.INVALID_REQUEST
            assert "t is a queue" in answer["error_message"]
            assert "workers" in answer["error_message"]

    run(scenario)


def test_an_idle_group_writes_nothing_and_an_empty_one_keeps_only_its_offsets():
    async def scenario(cluster):
        a = await begin(cluster, 1)
        await a.fetch(verdicts=[(it, ACCEPT) for it in await a.fetch()])
        broker = cluster.process.node.broker
        log = partition_of(
            cluster, "__consumer_offsets", (await broker.groups.find(GROUP)).partition
        )
        end = log.high_watermark
        assert await a.fetch(max_wait_ms=30_000) == []
        assert log.high_watermark == end
        await a.leave()
        await asyncio.sleep(900)
        assert not broker.shares._groups
        assert await position(cluster) == (1, 0)

    run(scenario, config={"groups.offsets_retention_ms": "1m"})


def test_a_partition_that_is_refused_in_every_fetch_does_not_starve_the_others():
    async def scenario(cluster):
        a = await begin(cluster)
        assert await a.offsets(1) == [0]
        for offset in (1, 2):
            answers = answers_in(await a.fetch_response(1, partitions=(0, 7)))
            assert [it["partition_index"] for it in answers if it["error_code"]] == [7]
            assert [record.offset for it in answers for record in records_in(it)] == [offset]

    run(scenario)


def test_a_backlog_in_many_partitions_costs_a_few_looks_at_each(monkeypatch):
    count, looks, check = 400, [], WindowDriver.check
    monkeypatch.setattr(WindowDriver, "check", lambda *given: looks.append(check(*given)))

    async def scenario(cluster):
        member = await begin(cluster, records=0, partitions=count)
        async with cluster.producer(principal="Node:1") as producer:
            for number in range(count):
                await producer.send("t", b"", partition=number)
        held = []
        while len(held) < count:
            held += await member.fetch(count)
        assert sorted(each.partition for each in held) == list(range(count))

    run(scenario)
    assert len(looks) < 6 * count
