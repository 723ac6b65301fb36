"""Metadata and DescribeCluster, over the wire."""

from __future__ import annotations

from base64 import urlsafe_b64decode

from logd.kafka.errors import Code
from tests.support.kafka import kafka_node


async def topics_of(client, version, topics, **fields):
    response = await client.call("Metadata", version, topics=topics, **fields)
    return [(t["name"], t["error_code"], len(t["partitions"])) for t in response["topics"]]


async def test_every_version_names_the_leader_and_its_address(kafka):
    client = await kafka.connect()
    for version in range(14):
        response = await client.call("Metadata", version, topics=None if version else [])
        [broker], [topic] = response["brokers"], response["topics"]
        assert f"{broker['host']}:{broker['port']}" == kafka.address
        assert [each["leader_id"] for each in topic["partitions"]] == [broker["node_id"]] * 3
    assert await topics_of(client, 1, []) == []
    cluster = await client.call("DescribeCluster", 1)
    assert cluster["controller_id"] == cluster["brokers"][0]["broker_id"] == broker["node_id"]
    assert urlsafe_b64decode(cluster["cluster_id"] + "==") == kafka.node.broker.identity.cluster_id


async def test_topics_are_found_by_id(kafka):
    asked = [{"topic_id": kafka.node.broker.image.topic_ids["t"]}, {"topic_id": b"x" * 16}]
    found = await topics_of(await kafka.connect(), 12, asked)
    assert found == [("t", Code.NONE, 3), (None, Code.UNKNOWN_TOPIC_ID, 0)]


async def test_the_log_says_once_how_to_get_a_missing_topic(kafka, caplog):
    client = await kafka.connect()
    for _ in range(2):
        found = await topics_of(client, 12, [{"name": "new"}])
        assert found == [("new", Code.UNKNOWN_TOPIC_OR_PARTITION, 0)]
    assert caplog.text.count("`logd topic create new`, or set auto.create.topics.enable") == 1


async def test_a_topic_is_created_if_client_and_node_allow_it(tmp_path):
    async with kafka_node(tmp_path, {"auto.create.topics.enable": "true"}) as kafka:
        client = await kafka.connect()
        found = await topics_of(client, 12, [{"name": "new"}], allow_auto_topic_creation=False)
        assert found == [("new", Code.UNKNOWN_TOPIC_OR_PARTITION, 0)]
        assert await topics_of(client, 1, [{"name": "new"}, {"name": "a b"}]) == [
            ("new", Code.NONE, 1),
            ("a b", Code.INVALID_TOPIC_EXCEPTION, 0),
        ]
        kafka.node.broker.begin_stop()
        found = await topics_of(client, 12, [{"name": "late"}])
        assert found == [("late", Code.LEADER_NOT_AVAILABLE, 0)]
