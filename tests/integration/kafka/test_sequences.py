"""No batch overtakes an earlier one of its producer, whoever has refused that one."""

import pytest
from logd_wire.batch import stamp

from logd.kafka.errors import Code
from logd.runtime.writer.disk_writing import Writing
from tests.integration.kafka.test_records import produced
from tests.support.kafka import batch, kafka_node, producing
from tests.support.logins import sasl, set_mode, set_user
from tests.support.rights import ROOT, rule

AGAIN, FINAL = Code.NOT_LEADER_OR_FOLLOWER, Code.OUT_OF_ORDER_SEQUENCE_NUMBER


def numbered(sequence):
    return batch(b"a", producer_id=7, producer_epoch=0, base_sequence=sequence)


def damaged(sequence):
    return numbered(sequence)[:-1] + b"\xff"


async def attempt(client, *batches, version=9, leader_epoch=0):
    """Send batches without waiting, as librdkafka does; returns their codes."""
    for each in batches:
        records = numbered(each) if type(each) is int else each
        client.send("Produce", version, **producing("t", stamp(records, 0, leader_epoch)))
    return [produced(await client.receive())[0][0] for _ in batches]


async def connect(kafka, is_warm):
    """A warm connection has written before, so compiled code takes its requests."""
    client = await kafka.connect()
    for _ in range(3 * is_warm):
        assert await attempt(client, batch(b"warm")) == [0]
    return client


warmth = pytest.mark.parametrize("is_warm", [False, True])


@warmth
async def test_a_second_batch_waits_for_a_first_that_this_node_has_not_seen(kafka, is_warm):
    client = await connect(kafka, is_warm)
    assert await attempt(client, 1) == [AGAIN]
    assert await attempt(await kafka.connect(), 0, 1) == [0, 0]


@warmth
async def test_a_gap_is_final_only_when_its_batch_is_repeated(kafka, is_warm):
    client = await connect(kafka, is_warm)
    assert await attempt(client, 0, 2, 3) == [0, AGAIN, AGAIN]
    assert await attempt(client, 1, 2, 3) == [0, 0, 0]
    assert await attempt(client, 5, 6) == [AGAIN, AGAIN]
    assert await attempt(client, 5, 6) == [FINAL, AGAIN]


async def test_a_running_producer_loses_nothing_in_a_topic_that_is_created_again(kafka):
    client, topics = await kafka.connect(), kafka.node.broker.topics
    assert await attempt(client, 0) == [0]
    await topics.delete_topic("t")
    assert await attempt(client, 1) == [Code.UNKNOWN_TOPIC_OR_PARTITION]
    await topics.create_topic("t", partitions=1)
    assert await attempt(client, 2) == [AGAIN]
    assert await attempt(client, 1, 2) == [AGAIN, AGAIN]
    assert await attempt(client, 1, 2) == [0, 0]


@warmth
async def test_a_batch_that_is_refused_before_the_log_holds_back_the_next(kafka, is_warm):
    client = await connect(kafka, is_warm)
    assert await attempt(client, 1) == [AGAIN]
    for _ in range(3):
        assert await attempt(client, damaged(0), 1) == [Code.CORRUPT_MESSAGE, AGAIN]
    assert await attempt(client, 0, 1) == [0, 0]


@warmth
async def test_a_batch_that_a_full_disk_refuses_holds_back_the_next(tmp_path, monkeypatch, is_warm):
    def writing(*parts):
        *others, free_bytes, free_bytes_min = parts
        return Writing(*others, lambda: 0 if is_full else free_bytes(), free_bytes_min)

    is_full = False
    monkeypatch.setattr("logd.runtime.writer.disk_driver.Writing", writing)
    async with kafka_node(tmp_path) as kafka:
        await kafka.node.broker.topics.create_topic("t", partitions=1)
        client = await connect(kafka, is_warm)
        assert await attempt(client, 1) == [AGAIN]
        is_full = True
        assert await attempt(client, 0) == [Code.KAFKA_STORAGE_ERROR]
        is_full = False
        assert await attempt(client, batch(b"other"), 1) == [0, AGAIN]
        assert await attempt(client, 0, 1) == [0, 0]


@warmth
async def test_kafkajs_is_not_asked_to_repeat_what_it_would_spread_anew(kafka, is_warm):
    client, topics = await kafka.connect(), kafka.node.broker.topics
    await topics.create_topic("other", partitions=1)
    for sequence in range(3 * is_warm):
        assert await attempt(client, batch(b"warm"), version=7) == [0]
        client.send("Produce", 7, **producing("other", numbered(sequence)))
        assert produced(await client.receive())[0][0] == 0
    assert await attempt(client, 5, 6, version=7) == [0, 0]
    assert await attempt(client, 8, version=7) == [AGAIN]


async def test_a_client_that_looks_like_kafkajs_does_not_overtake_a_refused_batch(kafka):
    client = await kafka.connect()
    assert await attempt(client, damaged(4), 5, version=7) == [Code.CORRUPT_MESSAGE, AGAIN]
    assert await attempt(client, 4, 5, version=7) == [0, 0]


async def test_a_client_that_names_its_software_is_not_taken_for_kafkajs(kafka):
    client = await kafka.connect()
    await client.call("ApiVersions", 3, client_software_name="librdkafka")
    assert await attempt(client, 5, version=7) == [AGAIN]


async def test_an_old_java_client_is_not_taken_for_kafkajs(kafka):
    client = await kafka.connect()
    assert await attempt(client, 5, version=7, leader_epoch=-1) == [AGAIN]


async def test_a_stranger_cannot_pass_for_a_retry(kafka):
    for user in ("ann", "bob"):
        await set_user(kafka.node, user)
    await set_mode(kafka.node, "enforced")
    await kafka.node.services.security.change_acls(ROOT, [rule("WRITE topic t", "ann")], [])
    await sasl(client := await kafka.connect(), name="ann")
    await sasl(stranger := await kafka.connect(), name="bob")
    assert await attempt(stranger, damaged(1), 1) == [Code.TOPIC_AUTHORIZATION_FAILED] * 2
    assert await attempt(client, 1) == [AGAIN]
