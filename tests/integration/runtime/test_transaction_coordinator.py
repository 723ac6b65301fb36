"""The coordinator of transactions in whole nodes, in virtual time."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest
from logd_wire.errors import ErrorCode, LogdError, NetworkError, NotCoordinatorError

from logd.metadata import CreateTopic, DeleteTopic
from logd.model.access import Operation, Resource
from logd.model.ids import TopicPartitionId
from logd.model.names import TRANSACTION_TOPIC, TRANSACTION_TOPIC_ID
from logd.model.transactions import Transactional
from logd.runtime.transactions.coordinator import partition_of
from logd.runtime.transactions.driver import TransactionDriver
from logd.testing import run
from logd.transactions import LateRequestError, State
from tests.support.loops import until
from tests.support.rights import ANN, ROOT, errors_in, rpc, secure, services_of


class Scene:
    """The id `x`, the topic `t` with three partitions, and every call with markers."""

    def __init__(self, cluster):
        self.cluster, self.calls, self.failing = cluster, [], False

    async def begin(self, timeout_ms=60_000):
        await self.cluster.create_topic("t", partitions=3)
        for node in self.cluster.processes:
            self.watch(node)
        await self.find()
        self.producer, _ = await self.service.initialize(ROOT, "x", timeout_ms, None)
        return self

    def watch(self, node):
        coordinator = self.cluster.processes[node].node.broker.transactions
        write = coordinator.write_markers

        async def watched(node_id, number, serial, markers):
            self.calls.append((serial, markers))
            if self.failing:
                raise NetworkError("the call is lost")
            return await write(node_id, number, serial, markers)

        coordinator.write_markers = watched

    async def find(self, node=1):
        self.node = (await services_of(self.cluster, node).transactions.find(ROOT, "x")).leader_id
        self.service = services_of(self.cluster, self.node).transactions
        self.broker = self.cluster.processes[self.node].node.broker
        await until(lambda: self.broker.transactions.is_in_use)

    async def add(self, *numbers, **options):
        partitions = [("t", number) for number in numbers]
        refusals = await self.service.add_partitions(
            ROOT, "x", self.producer, partitions, **options
        )
        assert not any(refusals)

    async def end(self, commit=True, **options):
        self.producer = await self.service.end(ROOT, "x", self.producer, commit=commit, **options)

    async def state(self):
        return (await self.service.describe(ROOT, "x")).state

    def marked(self):
        return sorted(each.partition[1] for _, markers in self.calls for each in markers)


async def refusal(work):
    with pytest.raises(LogdError) as caught:
        await work
    return caught.value


def test_markers_leave_when_the_decision_is_committed_and_not_before():
    async def scenario(cluster):
        scene = await Scene(cluster).begin()
        await scene.add(0, 1, 2)
        key = TopicPartitionId(TRANSACTION_TOPIC_ID, partition_of("x"))
        log = scene.broker.find(key, -1)
        before, ending = log.high_watermark, asyncio.ensure_future(scene.end())
        while log.high_watermark == before:
            assert scene.calls == []
            await asyncio.sleep(0.000_05)
        await ending
        await asyncio.sleep(0.000_05)
        assert scene.marked() == [0, 1, 2]
        began = asyncio.get_running_loop().time()
        for _ in range(10):
            await scene.add(0)
            await scene.end()
        assert asyncio.get_running_loop().time() - began < 0.5, "no transaction waits for a tick"
        assert log.high_watermark - before <= 1 + 10 * 2 + 5

    run(scenario, nodes=3)


def test_a_new_coordinator_writes_the_markers_and_repeats_the_answer():
    async def scenario(cluster):
        scene = await Scene(cluster).begin()
        await scene.add(0, 1, 2, connection=scene.service.new_connection())
        old, gone, scene.failing = scene.producer, scene.node, True
        connections = {n: services_of(cluster, n).transactions.new_connection() for n in (1, 2, 3)}
        await scene.end()
        await cluster.crash(gone)
        scene.calls, scene.failing = [], False
        await asyncio.sleep(5)
        await scene.find(gone % 3 + 1)
        assert set(scene.marked()) == {0, 1, 2} and await scene.state() is State.COMPLETE_COMMIT
        assert await scene.service.end(ROOT, "x", old, commit=True) == scene.producer
        with pytest.raises(LateRequestError):
            await scene.add(0, connection=connections[scene.node])
        await scene.add(0, connection=scene.service.new_connection())

    run(scenario, nodes=3)


def test_a_request_waits_for_markers_and_the_next_answer_outranks_the_lost_calls():
    async def scenario(cluster):
        scene = await Scene(cluster).begin()
        await scene.add(0)
        scene.failing = True
        await scene.end(raises_epoch=False)
        assert (await refusal(scene.add(0))).code is ErrorCode.CONCURRENT_TRANSACTIONS
        assert await scene.state() is State.PREPARE_COMMIT and 15 < len(scene.calls) < 25
        adding = asyncio.ensure_future(scene.add(0))
        await asyncio.sleep(1)
        lost, scene.failing = scene.calls[-1][0], False
        await adding
        key = TopicPartitionId(scene.broker.image.topic_ids["t"], 0)
        verify = Transactional("x", adds=False)
        assert await scene.broker.transactions.add(verify, *scene.producer, [key]) == lost

    run(scenario)


def test_a_deleted_topic_needs_no_marker_and_one_without_a_leader_is_waited_for():
    async def scenario(cluster):
        scene = await Scene(cluster).begin()
        await cluster.create_topic("lone", partitions=3, replication_factor=1, node=scene.node)
        away = scene.node % 3 + 1
        states = scene.broker.image.topic_named("lone").partitions
        [number] = [each.partition for each in states if each.leader_id == away]
        await scene.service.add_partitions(ROOT, "x", scene.producer, [("t", 0), ("lone", number)])
        await cluster.admin(node=scene.node).delete_topic("t")
        await cluster.stop(away)
        await scene.end()
        await asyncio.sleep(5)
        assert await scene.state() is State.PREPARE_COMMIT
        await cluster.restart(away)
        await asyncio.sleep(2)
        assert await scene.state() is State.COMPLETE_COMMIT and set(scene.marked()) == {number}

    run(scenario, nodes=3)


def test_an_overdue_transaction_is_aborted_and_an_idle_coordinator_rests(monkeypatch):
    ticks, on_tick = Counter(), TransactionDriver._on_tick

    def counted(driver, *arguments):
        ticks[driver.partition.name] += 1
        on_tick(driver, *arguments)

    monkeypatch.setattr(TransactionDriver, "_on_tick", counted)

    async def scenario(cluster):
        scene = await Scene(cluster).begin(timeout_ms=1_000)
        await asyncio.sleep(1)
        await scene.add(0)
        await asyncio.sleep(0.9)
        assert await scene.state() is State.ONGOING
        await asyncio.sleep(0.6)
        assert await scene.state() is State.COMPLETE_ABORT and scene.marked() == [0]
        assert (await refusal(scene.end())).code is ErrorCode.TRANSACTION_ABORTED
        ticks.clear()
        await asyncio.sleep(5)
        assert not ticks and scene.broker.transactions.outcomes == {"timed_out": 1}
        await asyncio.sleep(25)
        assert await scene.service.listing(ROOT) == []

    run(scenario, config={"transactional.id.expiration.ms": "10000"})


def test_the_calls_over_grpc():
    async def scenario(cluster):
        async def call(method, **fields):
            return await rpc(cluster, ROOT, f"Transaction/{method}", **fields)

        x = {"transactional_id": "x"}
        assert errors_in(await call("DescribeTransaction", **x)) == {"UNKNOWN_TRANSACTIONAL_ID"}
        assert not (await call("ListTransactions")).transactions
        scene = await Scene(cluster).begin()
        await scene.add(2, 0)
        [listed] = (await call("ListTransactions", only_open=True)).transactions
        assert listed == (await call("DescribeTransaction", **x)).transaction
        assert (listed.state, listed.coordinator_id) == ("Ongoing", 1)
        assert [(each.topic, each.partitions) for each in listed.topics] == [("t", [0, 2])]
        assert [(await call("AbortTransaction", **x)).aborted for _ in range(2)] == [True, False]
        begun = await call("InitTransactions", **x, timeout_ms=5_000)
        assert (begun.producer.epoch, begun.last.producer.epoch) == (2, 0)
        assert begun.HasField("last") and not begun.last.committed
        assert (await call("EndTransaction", **x, producer=begun.producer)).producer.epoch == 3
        assert not (await call("ListTransactions", only_open=True)).transactions

    run(scenario)


def test_partitions_are_added_all_or_none_and_shown_by_rights():
    async def scenario(cluster):
        scene = await Scene(cluster).begin()
        await cluster.create_topic("q", config={"queue": "true"})
        asked = [("t", 0), ("t", 3), ("none", 0), ("q", 0), (TRANSACTION_TOPIC, 0)]
        refusals = await scene.service.add_partitions(ROOT, "x", scene.producer, asked)
        codes = [None, "UNKNOWN_PARTITION", "UNKNOWN_TOPIC", "INVALID_REQUEST", "INVALID_REQUEST"]
        assert [each and each.code.name for each in refusals] == codes
        assert await scene.state() is State.EMPTY
        await scene.add(0)
        await scene.service.initialize(ROOT, "y", 1_000, None)
        await secure(cluster, "DESCRIBE transactional_id x")
        [seen] = await scene.service.listing(ANN)
        assert (seen.transactional_id, seen.state, seen.topics) == ("x", State.ONGOING, ())

    run(scenario)


def test_many_new_ids_at_once_get_distinct_producer_ids_and_outlive_a_restart():
    async def scenario(cluster):
        scene = await Scene(cluster).begin()
        names = [f"id-{number}" for number in range(1_100)]
        await asyncio.gather(*(scene.service.initialize(ROOT, each, 9, None) for each in names))
        before = await scene.service.listing(ROOT)
        assert sorted(each.producer.producer_id for each in before) == list(range(1_101))
        await cluster.crash()
        await cluster.restart()
        assert await services_of(cluster).transactions.listing(ROOT) == before

    run(scenario)


def test_the_first_call_makes_the_topic_and_other_nodes_name_the_coordinator():
    async def scenario(cluster):
        broker, service = cluster.process.node.broker, services_of(cluster).transactions
        leader = (await service.find(ROOT, "x")).leader_id
        assert broker.image.topic_named(TRANSACTION_TOPIC).replication_factor == 3
        await asyncio.sleep(1)
        error = await refusal(services_of(cluster, leader % 3 + 1).transactions.abort(ROOT, "x"))
        assert isinstance(error, NotCoordinatorError) and error.leader_id == leader

    run(scenario, nodes=3)


def test_transactions_can_be_switched_off():
    async def scenario(cluster):
        error = await refusal(services_of(cluster).transactions.find(ROOT, "x"))
        assert "transactions.enabled" in error.hint

    run(scenario, config={"transactions.enabled": "false"})


def test_a_users_topic_of_that_name_stays_theirs_until_they_delete_it():
    async def scenario(cluster):
        broker, services = cluster.process.node.broker, services_of(cluster)
        admin = cluster.admin(principal="Node:1")
        key = TopicPartitionId(b"u" * 16, 0)

        def may_read():
            access = services.transactions._access
            return access.may(ANN, Operation.READ, Resource.TOPIC, TRANSACTION_TOPIC)

        assert "reserved" in (await refusal(admin.create_topic(TRANSACTION_TOPIC))).message
        assert "reserved" in str(
            await refusal(broker.submit(CreateTopic(TRANSACTION_TOPIC_ID, "t")))
        )
        # An earlier release wrote the same record for a user.
        await broker.submit(CreateTopic(key.topic_id, TRANSACTION_TOPIC, 1, internal=True))
        await secure(cluster, "READ topic *")
        assert not errors_in(await append(cluster))
        assert [each.name for each in await admin.list_topics()] == [TRANSACTION_TOPIC]
        assert may_read() and not broker.find(key, -1).uses_reserve
        error = await refusal(services.transactions.find(ROOT, "x"))
        assert "a user's topic has that name" in error.message

        await admin.delete_topic(TRANSACTION_TOPIC)
        await services.transactions.find(ROOT, "x")
        assert errors_in(await append(cluster)) == {"INVALID_REQUEST"}
        assert not await admin.list_topics() and not may_read()
        assert broker.find(TopicPartitionId(TRANSACTION_TOPIC_ID, 0), -1).uses_reserve
        assert "system's own" in str(await refusal(broker.submit(DeleteTopic(TRANSACTION_TOPIC))))

    def append(cluster):
        return rpc(cluster, ROOT, "Log/Append", topic=TRANSACTION_TOPIC, records=[{}])

    run(scenario)
