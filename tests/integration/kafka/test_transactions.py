"""The requests of transactions in both protocol versions, on the virtual loop and over a socket."""

from __future__ import annotations

import asyncio
from functools import partial

import pytest

from logd.kafka.edge import KafkaEdge, KafkaSession
from logd.kafka.errors import Code
from logd.kafka.transactions.producer import OFFSETS_SILENCE_MS
from logd.node.logins.origin import Origin
from logd.testing import run
from tests.integration.kafka.test_groups import MODERN, column
from tests.support.cluster_metadata import formed
from tests.support.kafka import batch, call_in, producing
from tests.support.rights import services_of


class Producer:
    """The transactional id "x", which writes to t-0 and commits for the group "g"."""

    def __init__(self, call):
        self.call, self.pair = call, {}

    @classmethod
    async def start(cls, cluster, timeout_ms=60_000):
        edge = KafkaEdge(services_of(cluster), cluster.clock, {1: "k:1"})
        producer = cls(partial(call_in, KafkaSession(edge, Origin("test"))))
        await producer.call("CreateTopics", 7, topics=[NEW_TOPIC])
        for key_type, key in enumerate("gx"):
            found = await producer.call("FindCoordinator", 2, key=key, key_type=key_type)
            assert found["node_id"] == 1
        assert not await producer.initialize(transaction_timeout_ms=timeout_ms)
        return producer

    async def ask(self, api, version, **fields):
        response = await self.call(api, version, transactional_id="x", **self.pair | fields)
        if response.get("producer_id", -1) >= 0:
            self.pair = {name: response[name] for name in ("producer_id", "producer_epoch")}
        return response

    async def initialize(self, version=5, **fields):
        fields = {"transaction_timeout_ms": 60_000} | fields
        return (await self.ask("InitProducerId", version, **fields))["error_code"]

    async def add(self, version=3, topics=("t",)):
        asked = [{"name": name, "partitions": [0]} for name in topics]
        fields = {"transactional_id": "x", "topics": asked, **self.pair}
        named = {f"v3and_below_{name}": value for name, value in fields.items()}
        response = await self.call("AddPartitionsToTxn", version, **named)
        results = response["results_by_topic_v3and_below"]
        return [each["results_by_partition"][0]["partition_error_code"] for each in results]

    async def add_offsets(self, version=4):
        return (await self.ask("AddOffsetsToTxn", version, group_id="g"))["error_code"]

    async def send(self, version=12):
        records = batch(b"v", **self.pair, base_sequence=0, transactional=True)
        fields = producing("t", records)
        response = await self.call("Produce", version, transactional_id="x", **fields)
        return response["responses"][0]["partition_responses"][0]["error_code"]

    async def commit_offset(self, version=5, **member):
        topics = [{"name": "t", "partitions": [{"committed_offset": 7}]}]
        response = await self.ask("TxnOffsetCommit", version, group_id="g", topics=topics, **member)
        return column(response)[0]

    async def end(self, version=5, *, committed=True):
        return (await self.ask("EndTxn", version, committed=committed))["error_code"]

    async def offsets(self, *, require_stable=True):
        asked = {"group_id": "g", "topics": [{"name": "t", "partition_indexes": [0, 1]}]}
        response = await self.call("OffsetFetch", 7, **asked, require_stable=require_stable)
        return list(zip(column(response), column(response, "committed_offset"), strict=True))


NEW_TOPIC = {"name": "t", "num_partitions": 2, "replication_factor": 1}
NO_OFFSET = (Code.NONE, -1)


def test_v2_adds_partitions_by_itself_and_each_end_raises_the_epoch():
    async def scenario(cluster):
        producer = await Producer.start(cluster)
        for epoch, committed in enumerate((False, True)):
            assert producer.pair["producer_epoch"] == epoch
            assert (await producer.send(), await producer.commit_offset()) == (0, 0)
            assert await producer.offsets() == [(Code.UNSTABLE_OFFSET_COMMIT, -1), NO_OFFSET]
            assert await producer.offsets(require_stable=False) == [NO_OFFSET] * 2
            assert not await producer.end(committed=committed)
            assert await producer.offsets() == [(0, 7 if committed else -1), NO_OFFSET]

    run(scenario)


def test_v1_writes_only_where_it_has_added_and_keeps_its_epoch():
    async def scenario(cluster):
        producer = await Producer.start(cluster)
        outside = [Code.INVALID_TXN_STATE, Code.TRANSACTION_ABORTABLE]
        assert await producer.add(topics=("t", "missing")) == [
            Code.OPERATION_NOT_ATTEMPTED,
            Code.UNKNOWN_TOPIC_OR_PARTITION,
        ]
        assert [await producer.send(version) for version in (10, 11)] == outside
        assert [await producer.commit_offset(version) for version in (3, 4)] == outside
        assert await producer.end(4) == Code.INVALID_TXN_STATE
        assert (await producer.add(), await producer.add_offsets()) == ([0], 0)
        assert (await producer.send(11), await producer.commit_offset(4)) == (0, 0)
        assert [await producer.end(4), await producer.end(4)] == [0, 0]
        assert (await producer.offsets())[0] == (0, 7)
        assert await producer.add() == [0]

    run(scenario)


@pytest.mark.parametrize("cause", ["timeout", "second instance"])
def test_an_ended_epoch_gets_the_code_that_the_version_knows(cause):
    async def scenario(cluster):
        producer = await Producer.start(cluster, timeout_ms=5_000)
        assert (await producer.add(), await producer.send(9)) == ([0], 0)
        both = [Code.INVALID_PRODUCER_EPOCH, Code.PRODUCER_FENCED]
        if cause == "timeout":
            await asyncio.sleep(6)
        else:
            await Producer.start(cluster)
            assert [await producer.initialize(version) for version in (3, 4)] == both
        assert [*await producer.add(1), *await producer.add(2)] == both
        assert [await producer.add_offsets(version) for version in (1, 2)] == both
        assert [await producer.end(version) for version in (1, 2)] == both
        assert await producer.end(5) == Code.PRODUCER_FENCED
        assert {await producer.send(12), await producer.commit_offset(5)} == {both[0]}

    run(scenario)


def test_other_refusals():
    async def scenario(cluster):
        producer = await Producer.start(cluster)
        too_long = {"transaction_timeout_ms": 2**31 - 1}
        assert await producer.initialize(**too_long) == Code.INVALID_TRANSACTION_TIMEOUT
        unknown = await producer.call("EndTxn", 3, transactional_id="y", **producer.pair)
        assert unknown["error_code"] == Code.INVALID_PRODUCER_ID_MAPPING
        joined = await producer.call("ConsumerGroupHeartbeat", 1, **MODERN, member_id="m")
        member = {"member_id": "m", "generation_id": joined["member_epoch"]}
        assert await producer.commit_offset(**member) == Code.NONE
        assert await producer.commit_offset(**member | {"generation_id": 9}) == (
            Code.ILLEGAL_GENERATION
        )
        assert await producer.commit_offset(**member | {"member_id": "n"}) == Code.UNKNOWN_MEMBER_ID

    run(scenario)


def test_where_transactions_are_switched_off_a_client_fails_at_once():
    async def scenario(cluster):
        session = KafkaSession(KafkaEdge(services_of(cluster), cluster.clock), Origin("test"))
        found = await call_in(session, "FindCoordinator", 2, key="x", key_type=1)
        assert found["error_code"] == Code.TRANSACTIONAL_ID_AUTHORIZATION_FAILED
        assert "transactions.enabled" in found["error_message"]

    run(scenario, config={"transactions.enabled": "false"})


def test_tools_see_transactions_and_producers():
    async def scenario(cluster):
        producer = await Producer.start(cluster)
        call, own = producer.call, producer.pair["producer_id"]
        assert not await producer.send()
        await asyncio.sleep(3)

        async def listed(**filters):
            response = await call("ListTransactions", 1, **filters)
            return [each["transactional_id"] for each in response["transaction_states"]]

        wanted = {"state_filters": ["Ongoing"], "producer_id_filters": [own]}
        assert await listed() == await listed(**wanted, duration_filter=2_000) == ["x"]
        assert not await listed(state_filters=["Empty"])
        assert not await listed(producer_id_filters=[own + 1])
        assert not await listed(duration_filter=9_000)
        response = await call("ListTransactions", 0, state_filters=["Dead", "Odd"])
        assert response["unknown_state_filters"] == ["Odd"]

        response = await call("DescribeTransactions", 0, transactional_ids=["x", "y"])
        x, y = response["transaction_states"]
        assert (x["transaction_state"], x["transaction_timeout_ms"]) == ("Ongoing", 60_000)
        assert x["topics"] == [{"topic": "t", "partitions": [0]}]
        assert y["error_code"] == Code.TRANSACTIONAL_ID_NOT_FOUND

        topics = [{"name": "t", "partition_indexes": [0, 1, 2]}]
        response = await call("DescribeProducers", 0, topics=topics)
        assert column(response) == [0, 0, Code.UNKNOWN_TOPIC_OR_PARTITION]
        (active,), (), () = column(response, "active_producers")
        assert (active["producer_id"], active["current_txn_start_offset"]) == (own, 0)

    run(scenario)


def test_followers_describe_producers_too():
    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        await cluster.create_topic("t", partitions=1)
        await cluster.producer().send_and_wait("t", b"v")
        topics = [{"name": "t", "partition_indexes": [0]}]
        for node in (1, 2, 3):
            session = KafkaSession(
                KafkaEdge(services_of(cluster, node), cluster.clock), Origin("test")
            )
            response = await call_in(session, "DescribeProducers", 0, topics=topics)
            assert [len(each) for each in column(response, "active_producers")] == [1]

    run(scenario, nodes=3)


async def patiently(client, api, version, **fields):
    """Repeat a request as clients do while a coordinator loads or writes markers."""
    passing = {Code.NOT_COORDINATOR, Code.COORDINATOR_NOT_AVAILABLE, Code.CONCURRENT_TRANSACTIONS}
    while (response := await client.call(api, version, **fields))["error_code"] in passing:
        pass
    return response


async def test_a_late_commit_of_v1_does_not_end_the_next_transaction(kafka):
    old, other = await kafka.connect(), await kafka.connect()
    features = (await other.call("ApiVersions", 3))["finalized_features"]
    levels = {each["name"]: each["max_version_level"] for each in features}
    assert levels == {"share.version": 1, "transaction.version": 2}
    for key_type, key in enumerate("gx"):
        await patiently(old, "FindCoordinator", 2, key=key, key_type=key_type)
    first = Producer(partial(patiently, old))
    assert not await first.initialize()
    # Its connection is older than the coordinator, but has brought the epoch.
    assert not await first.add_offsets()

    # Like kafkajs, the client does not ask for the versions again.
    again = Producer(partial(patiently, await kafka.connect()))
    again.pair = first.pair
    assert (await again.end(3), await again.add_offsets()) == (0, 0)
    old.send("EndTxn", 3, transactional_id="x", **first.pair, committed=True)
    assert await old.is_closed()

    # An answer to ApiVersions shows that the client of an older connection is alive.
    await other.call("ApiVersions", 3)
    again.call = partial(patiently, other)
    assert not await again.end(3, committed=False)


async def test_a_silence_of_librdkafka_behind_its_offsets_closes_the_connection(kafka):
    clients = {name: await kafka.connect() for name in ("librdkafka", "confluent-kafka-go", "java")}
    for key_type, key in enumerate("gx"):
        await patiently(clients["java"], "FindCoordinator", 2, key=key, key_type=key_type)
    for name, client in clients.items():
        await client.call("ApiVersions", 3, client_software_name=name)
        producer = Producer(partial(patiently, client))
        assert (await producer.initialize(), await producer.add_offsets()) == (0, 0)
        if name == "confluent-kafka-go":
            assert not await producer.end(3)
    kafka.server.sweep(kafka.node.ports.clock.monotonic_ms() + OFFSETS_SILENCE_MS + 1)
    assert await clients.pop("librdkafka").is_closed()
    for client in clients.values():
        assert (await client.call("ApiVersions", 3))["api_keys"]
