"""Leaders, epochs and reassignments of a cluster, over the wire."""

from __future__ import annotations

import pytest

from logd.kafka.errors import Code
from tests.integration.rpc.test_peer_nodes import Cluster
from tests.support.kafka import RawClient, batch, producing
from tests.support.nodes import free_port
from tests.support.rpc_server import eventually


class KafkaCluster(Cluster):
    without_kafka = ()

    def flags(self, number):
        address = "" if number in self.without_kafka else f"127.0.0.1:{free_port()}"
        return super().flags(number) | {"listeners.kafka": address, "listeners.admin": ""}

    async def call(self, number, api, version, /, **fields):
        client = await RawClient.connect(self.nodes[number].config.listeners.kafka)
        try:
            return await client.call(api, version, **fields)
        finally:
            client.close()

    async def until(self, holds):
        await eventually(lambda: all(holds(node.broker.image) for node in self.nodes.values()))

    async def move(self, number, replicas):
        topics = [{"name": "t", "partitions": [{"replicas": replicas}]}]
        response = await self.call(number, "AlterPartitionReassignments", 0, topics=topics)
        return response["responses"][0]["partitions"][0]["error_code"]


def state(image):
    return image.topic_named("t").partitions[0]


@pytest.fixture
async def cluster(tmp_path):
    made = KafkaCluster(tmp_path)
    try:
        await made.start(1, 2, 3)
        await made.until(lambda image: len(image.nodes_in_service) == len(image.voters) == 3)
        await made.nodes[1].broker.topics.create_topic("t", replication_factor=2)
        await made.until(lambda image: image.topics)
        yield made
    finally:
        await made.stop(*made.nodes)


async def test_epochs_outlast_the_election_of_the_preferred_leader(cluster):
    before = state(cluster.nodes[1].broker.image)
    old, new = before.replicas
    await write(cluster, old)
    assert await cluster.move(old, [9]) == Code.INVALID_REPLICA_ASSIGNMENT
    assert await cluster.move(old, [new, old]) == Code.NONE
    for asked, code in ((None, 0), ([{"topic": "t", "partitions": [0]}], Code.ELECTION_NOT_NEEDED)):
        response = await cluster.call(old, "ElectLeaders", 2, topic_partitions=asked)
        assert response["replica_election_results"][0]["partition_result"][0]["error_code"] == code
    await write(cluster, new)

    topics = [{"topic": "t", "partitions": [{"leader_epoch": before.leader_epoch}]}]
    for node, expected in ((old, (Code.NOT_LEADER_OR_FOLLOWER, -1)), (new, (Code.NONE, 1))):
        response = await cluster.call(node, "OffsetForLeaderEpoch", 4, topics=topics)
        [answer] = response["topics"][0]["partitions"]
        assert (answer["error_code"], answer["end_offset"]) == expected


async def write(cluster, leader):
    for _ in range(10_000):
        response = await cluster.call(leader, "Produce", 9, **producing("t", batch(b"v")))
        code = response["responses"][0]["partition_responses"][0]["error_code"]
        if code not in {Code.NOT_LEADER_OR_FOLLOWER, Code.UNKNOWN_TOPIC_OR_PARTITION}:
            break
    assert code == Code.NONE


async def test_a_stopped_node_is_not_listed_and_a_move_from_it_waits(cluster):
    gone, other = state(cluster.nodes[1].broker.image).replicas
    assert await cluster.move(other, [gone]) == Code.NONE
    await cluster.until(lambda image: state(image).replicas == (gone,))
    await cluster.stop(gone)
    await cluster.until(lambda image: image.nodes_in_service == set(cluster.nodes))
    assert await cluster.move(other, [other]) == Code.NONE

    response = await cluster.call(other, "Metadata", 12, topics=None)
    assert {broker["node_id"] for broker in response["brokers"]} == set(cluster.nodes)
    [partition] = response["topics"][0]["partitions"]
    assert (partition["error_code"], partition["leader_id"]) == (Code.LEADER_NOT_AVAILABLE, -1)
    assert partition["offline_replicas"] == [gone]
    response = await cluster.call(other, "ListPartitionReassignments", 0)
    [moving] = response["topics"][0]["partitions"]
    assert (moving["adding_replicas"], moving["removing_replicas"]) == ([other], [gone])
    assert await cluster.move(other, None) == Code.NONE
    assert await cluster.move(other, None) == Code.NO_REASSIGNMENT_IN_PROGRESS


async def test_the_log_says_why_clients_of_an_incomplete_cluster_wait(cluster, caplog):
    cluster.without_kafka = (2,)
    await cluster.stop(2)
    await cluster.until(lambda image: 2 not in image.nodes_in_service)
    response = await cluster.call(1, "FindCoordinator", 0, key="g")
    assert response["error_code"] == Code.NONE

    await cluster.start(2)
    await cluster.until(lambda image: 2 in image.nodes_in_service)
    response = await cluster.call(1, "Metadata", 12, topics=None)
    assert [each["node_id"] for each in response["brokers"]] == [1, 3]
    assert "node 2 has no Kafka listener" in caplog.text
