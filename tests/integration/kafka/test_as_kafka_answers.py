"""Requests whose answer decides whether a Kafka client retries, fails or loses records."""

from __future__ import annotations

import pytest
from logd_wire import read_header
from logd_wire.errors import RETRIABLE_CODES, error_for

from logd.kafka.errors import Code, code_of
from logd.model.ids import TopicPartitionId
from tests.integration.kafka.test_admin import create, listed
from tests.integration.kafka.test_groups import column, commit, until_coordinating
from tests.support.kafka import batch, producing


@pytest.fixture
async def client(kafka):
    return await kafka.connect()


async def produced(client, topic, records, version=9):
    response = await client.call("Produce", version, **producing(topic, records))
    return response["responses"][0]["partition_responses"][0]


async def test_records_are_deleted_only_where_the_policy_deletes(kafka, client):
    broker = kafka.node.broker
    await produced(client, "t", batch(b"a", b"b"))
    for policy, offset, code, start in (
        ("compact", 1, Code.POLICY_VIOLATION, 0),
        ("", 1, Code.POLICY_VIOLATION, 0),
        ("compact,delete", 1, Code.NONE, 1),
    ):
        await broker.topics.alter_topic(
            "t", set_config={"cleanup.policy": policy}, delete_config=()
        )
        topics = [{"name": "t", "partitions": [{"partition_index": 0, "offset": offset}]}]
        assert column(await client.call("DeleteRecords", 2, topics=topics)) == [code]
        assert (await broker.list_offset(broker.image.topic_ids["t"], 0, "earliest"))[0] == start


async def test_a_response_has_the_append_time_where_it_is_the_timestamp(kafka, client):
    await create(client, configs=listed({"message.timestamp.type": "LogAppendTime"}))
    once = batch(b"v", producer_id=1, producer_epoch=0, base_sequence=0)
    first, again = await produced(client, "new", once), await produced(client, "new", once, 3)
    broker = kafka.node.broker
    read = await broker.read(broker.image.topic_ids["new"], 0, 0, bytes_max=1, wait_ms=0)
    header = read_header(read.records)
    assert header.is_append_time and header.max_timestamp > header.base_timestamp
    assert first["log_append_time_ms"] == again["log_append_time_ms"] == header.max_timestamp
    assert (await produced(client, "t", once))["log_append_time_ms"] == -1


@pytest.mark.parametrize("limit", ["queue.max_length", "queue.max_length.bytes"])
async def test_a_batch_is_repeated_only_if_the_queue_could_ever_hold_it(kafka, client, limit):
    config = {"queue": "true", limit: "3", "queue.overflow": "reject-publish"}
    topic = await kafka.node.broker.topics.create_topic("q", config=config)
    await kafka.node.broker.queues.driver_of(
        kafka.node.broker.writable(TopicPartitionId(topic.topic_id, 0))
    )
    for jobs, code in ((4, Code.POLICY_VIOLATION), (2, Code.NONE), (3, Code.REQUEST_TIMED_OUT)):
        assert (await produced(client, "q", batch(*[b"j"] * jobs)))["error_code"] == code


async def test_only_a_batch_with_a_wrong_checksum_is_repeated(client):
    good = batch(b"v")
    for records, code in (
        (good[:-1] + b"\1", Code.CORRUPT_MESSAGE),
        (good + good, Code.INVALID_RECORD),
        (good[:16] + b"\1" + good[17:], Code.INVALID_RECORD),
    ):
        assert (await produced(client, "t", records))["error_code"] == code


def test_a_final_refusal_has_no_code_that_clients_retry():
    # Kafka gives the first for a missing topic too; the second makes clients refresh their epoch.
    allowed = {Code.UNKNOWN_TOPIC_OR_PARTITION, Code.FENCED_LEADER_EPOCH}
    final = {code_of(error_for(code, "no", retriable=False)) for code in RETRIABLE_CODES}
    assert final - allowed == {Code.POLICY_VIOLATION, Code.UNKNOWN_SERVER_ERROR}


@pytest.mark.parametrize("group_id", [" ", "a\tb\n", "\N{NO-BREAK SPACE}", "é" * 2_048], ids=len)
async def test_any_text_names_a_group(client, group_id):
    await until_coordinating(client)
    assert not (await client.call("FindCoordinator", 0, key=group_id))["error_code"]
    assert await commit(client, 0, group_id=group_id) == [Code.NONE]
    assert [each["group_id"] for each in (await client.call("ListGroups", 0))["groups"]] == [
        group_id
    ]
