"""After the wall clocks are set, clients see dates, and ages count the time that has passed."""

import asyncio

import pytest
from logd_client import TopicPartition
from logd_client._transport import methods
from logd_proto.v1 import group_pb2, log_pb2
from logd_wire import WireRecord, encode_batch
from logd_wire.errors import InvalidRecordError

from logd.http.exposition import render
from logd.http.snapshot import Snapshot
from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.node.logins.origin import Origin
from logd.reports.health import CLOCK_WAS_SET, cluster_health, node_problems
from logd.rpc.produce import METHOD as PRODUCE
from logd.runtime.pacing import unpaced
from logd.testing import run
from tests.integration.kafka.test_groups import column
from tests.support.flows import Queues
from tests.support.group_calls import GroupCaller
from tests.support.kafka import call_in
from tests.support.needs import compiled_only
from tests.support.open_transactions import left_open
from tests.support.rights import ROOT, services_of

MINUTE_MS = 60_000
HALF_HOUR_MS = 30 * MINUTE_MS
STAMPED = {"message.timestamp.type": "LogAppendTime"}
FIRST = TopicPartition("t", 0)
both_ways = pytest.mark.parametrize("set_ms", [HALF_HOUR_MS, -HALF_HOUR_MS])


def now(cluster, ago_ms=0):
    return pytest.approx(cluster.clock.wall_ms() - ago_ms, abs=1_000)


async def set_clocks(cluster, by_ms):
    cluster.clock.jump_wall(by_ms)
    await asyncio.sleep(3)


async def stamp(producer):
    return (await producer.send_and_wait("t", b"v", timestamp=1)).timestamp_ms


@both_ways
def test_append_times_follow_the_wall_clock_and_replicas_keep_the_steady_one(set_ms):
    async def scenario(cluster):
        admin, producer = cluster.admin(), cluster.producer()
        await admin.create_topic("t", replica_assignment=[[1, 2, 3]], config=STAMPED)
        told = [await stamp(producer)]
        await set_clocks(cluster, set_ms)
        for leader in (2, 3):
            told.append(await stamp(producer))
            assert told[-1] == now(cluster)
            await admin.transfer_leader("t", 0, leader)
        consumer = cluster.consumer("t", auto_offset_reset="earliest")
        assert [(await consumer.getone()).timestamp_ms for _ in told] == told
        for process in cluster.processes.values():
            [copy] = process.node.broker.local_partitions()
            assert copy.view.append_time_at(2) == now(cluster, set_ms)

    run(scenario, nodes=3)


def test_append_times_do_not_go_back_with_a_small_adjustment():
    async def scenario(cluster):
        await cluster.create_topic("t", config=STAMPED)
        first_ms = await stamp(producer := cluster.producer())
        cluster.clock.jump_wall(-2_000)
        assert await stamp(producer) == first_ms
        await cluster.restart()
        cluster.clock.jump_wall(first_ms - cluster.clock.wall_ms() - 5_000)
        assert await stamp(producer) == first_ms

    run(scenario)


def test_records_that_a_slow_clock_has_dated_stay_for_their_retention():
    async def scenario(cluster):
        admin = cluster.admin()
        await cluster.create_topic("t", config=STAMPED | {"retention.ms": "2m"})
        await set_clocks(cluster, -90_000)
        await stamp(cluster.producer())
        await set_clocks(cluster, 90_000)
        for seconds, start in ((105, 0), (25, 1)):
            await asyncio.sleep(seconds)
            [topic] = await admin.describe_topics(["t"])
            assert topic.partitions[0].start_offset == start

    run(scenario, config={"retention.check.interval.ms": "5s"})


@both_ways
def test_transactions_producers_and_commits_are_dated(set_ms):
    async def scenario(cluster):
        await cluster.create_topic("invoices", partitions=1)
        await set_clocks(cluster, set_ms)
        admin = cluster.admin()
        session = KafkaSession(KafkaEdge(services_of(cluster, 1), cluster.clock), Origin("test"))
        async with left_open(cluster, "billing"):
            [found] = await admin.list_transactions()
            assert found.start_time_ms == found.change_time_ms == now(cluster)
            asked = [{"name": "invoices", "partition_indexes": [0]}]
            response = await call_in(session, "DescribeProducers", 0, topics=asked)
            [[producer]] = column(response, "active_producers")
            assert producer["last_timestamp"] == now(cluster)
            response = await call_in(session, "ListTransactions", 1, duration_filter=MINUTE_MS)
            assert not response["transaction_states"]
        await admin.alter_group_offsets("g", {TopicPartition("invoices", 0): 0}, dry_run=False)
        request = group_pb2.FetchOffsetsRequest(group_id="g", member_epoch=-1)
        [committed] = (await GroupCaller(cluster, "g").ask(methods.FETCH_OFFSETS, request)).offsets
        assert committed.commit_time_ms == now(cluster)

    run(scenario)


@both_ways
def test_the_bounds_of_timestamps_follow_the_wall_clock(set_ms):
    bounds = {f"message.timestamp.{side}.max.ms": "10m" for side in ("before", "after")}

    async def scenario(cluster):
        await cluster.create_topic("t", config=bounds)
        await set_clocks(cluster, set_ms)
        producer, now_ms = cluster.producer(), cluster.clock.wall_ms()
        await producer.send_and_wait("t", b"v", timestamp=now_ms)
        with pytest.raises(InvalidRecordError, match="timestamp"):
            await producer.send_and_wait("t", b"v", timestamp=now_ms - set_ms)

    run(scenario)


@both_ways
@pytest.mark.parametrize("config", [{}, STAMPED], ids=["created", "appended"])
def test_a_lag_and_a_wait_are_the_time_that_has_passed(config, set_ms):
    async def scenario(cluster):
        await cluster.create_topic("t", partitions=1, config=config)
        queues = await Queues(cluster).create("q")
        await set_clocks(cluster, set_ms)
        admin, producer = cluster.admin(), cluster.producer()
        for _ in range(3):
            await producer.send_and_wait("t", b"v", timestamp=cluster.clock.wall_ms())
            await producer.send_and_wait("q", b"v", timestamp=cluster.clock.wall_ms())
            await asyncio.sleep(10)
        await admin.alter_group_offsets("g", {FIRST: 1}, dry_run=False)
        [lag] = await admin.group_lag("g")
        assert lag.lag_ms == pytest.approx(20_000, abs=1_000)
        await queues.call("change", "q", "discard", offsets=[0])
        counts = await queues.call("counts", "q")
        assert counts.oldest_waiting_ms == pytest.approx(20_000, abs=1_000)

    run(scenario)


@pytest.mark.parametrize(("set_ms", "words"), [(HALF_HOUR_MS, "ahead of"), (-90_000, "behind")])
def test_health_and_a_metric_name_the_difference_while_it_lasts(set_ms, words):
    async def look(cluster):
        admin = cluster.admin()
        said = node_problems(await admin.describe_quorum())
        health = cluster_health(await admin.describe_cluster(), [], said, {2: said})
        snapshot = Snapshot("1", 1, True, 1, 1, 0, [], gauges=cluster.process.node.gauges())
        lines = unpaced(render(snapshot, {}, "")).body.decode().splitlines()
        [sample] = (each for each in lines if each.startswith("logd_calendar_offset_seconds"))
        assert health.healthy
        return [each.message for each in health.advice if each.name == CLOCK_WAS_SET], sample

    async def scenario(cluster):
        await set_clocks(cluster, set_ms)
        await cluster.restart()
        [advice], sample = await look(cluster)
        assert words in advice
        assert float(sample.split()[1]) == pytest.approx(set_ms / 1000, abs=1)
        await set_clocks(cluster, -set_ms)
        assert not (await look(cluster))[0]

    run(scenario)


@compiled_only
@both_ways
def test_the_compiled_path_tells_dates_and_bounds_timestamps_by_them(set_ms):
    async def scenario(cluster):
        await cluster.create_topic("t", config={"message.timestamp.after.max.ms": "1m"})
        await set_clocks(cluster, set_ms)
        services = services_of(cluster, 1)
        stream = cluster.transport().connect(cluster.address).stream(PRODUCE)
        topic_id = services.topics.describe(ROOT, "t").topic_id

        async def send(ahead_ms):
            records = encode_batch([WireRecord(0, cluster.clock.wall_ms() + ahead_ms, None, b"v")])
            request = log_pb2.ProduceRequest()
            request.batches.add(topic_id=topic_id, leader_epoch=-1, acks=-1, records=records)
            await stream.write(request)
            return (await stream.read()).results[0]

        assert [(await send(0)).append_time_ms for _ in range(3)] == [now(cluster)] * 3
        assert "in the future" in (await send(2 * MINUTE_MS)).error.message
        assert services.records.gathering.hub.batches == 3
        stream.cancel()

    run(scenario)
