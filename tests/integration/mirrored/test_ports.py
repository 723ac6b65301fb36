"""A mirrored topic on a real node, as the clients of its ports see it."""

import contextlib
import json

import aiokafka
import pika
import pytest
from confluent_kafka import Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource, NewPartitions
from logd_client import Admin

from logd.backups.calls import run_with
from logd.mirror.target import Target
from logd.testing import serve
from tests.integration.backup.test_ports import channel_of
from tests.integration.cli.conftest import Shell, clean_environ
from tests.integration.mirrored.rig import REFUSAL, SOURCE, batch, marker
from tests.support.console import console_at, text_of


@pytest.fixture(scope="module")
def served():
    async def fill(calls):
        target = Target(calls)
        await target.connect()
        topic = await target.create("t", SOURCE, 1, {})
        await target.write(topic.topic_id, 0, batch(0) + marker(1) + batch(2) + marker(3))

    with serve() as node, Admin(node.grpc) as admin:
        run_with(admin, fill)
        yield node, admin


@pytest.fixture
def node(served):
    """No test may change the topic."""
    node, admin = served
    yield node
    topic = admin.describe_topic("t")
    assert [(each.start_offset, each.end_offset) for each in topic.partitions] == [(0, 4)]
    assert topic.config["mirror.source"] == str(SOURCE)


@pytest.mark.parametrize("idempotent", [False, True])
def test_librdkafka_does_not_retry(node, idempotent):
    options = {"enable.idempotence": idempotent, "message.timeout.ms": 0}
    producer, errors = Producer({"bootstrap.servers": node.kafka, **options}), []
    producer.produce("t", b"v", on_delivery=lambda error, _: errors.append(error.code()))
    assert (producer.flush(60), errors) == (0, [KafkaError.POLICY_VIOLATION])


async def test_aiokafka_does_not_retry(node):
    async with aiokafka.AIOKafkaProducer(bootstrap_servers=node.kafka) as producer:
        with pytest.raises(aiokafka.errors.PolicyViolationError):
            await producer.send_and_wait("t", b"v")


def test_a_kafka_transaction_fails_and_leaves_no_marker(node):
    producer = Producer({"bootstrap.servers": node.kafka, "transactional.id": "x"})
    producer.init_transactions(60)
    producer.begin_transaction()
    producer.produce("t", b"v")
    with pytest.raises(KafkaException, match="Policy violation"):
        producer.commit_transaction(60)
    producer.abort_transaction(60)


def test_a_kafka_consumer_reads_past_the_markers(node):
    options = {"bootstrap.servers": node.kafka, "group.id": "g", "enable.partition.eof": True}
    with contextlib.closing(Consumer(options)) as consumer:
        consumer.assign([TopicPartition("t", 0, 0)])
        assert [consumer.poll(60).offset() for _ in range(3)] == [0, 2, 4]


def result_of(futures):
    [future] = futures.values()
    return future.result(60)


@pytest.mark.filterwarnings("ignore:alter_configs has been deprecated")
def test_kafkas_admin_calls_keep_the_mark_and_the_log(node):
    admin = AdminClient({"bootstrap.servers": node.kafka})
    for call, request, cause in (
        (admin.create_partitions, NewPartitions("t", 2), REFUSAL),
        (admin.delete_records, TopicPartition("t", 0, 1), "POLICY_VIOLATION"),
        (admin.alter_configs, ConfigResource("topic", "t", {"mirror.source": ""}), REFUSAL),
    ):
        with pytest.raises(KafkaException, match=cause):
            result_of(call([request]))
    result_of(admin.alter_configs([ConfigResource("topic", "t", {})]))


def test_amqp_does_not_reach_it(node):
    with channel_of(node, "%2F") as channel, pytest.raises(pika.exceptions.UnroutableError):
        channel.basic_publish("", "t", b"v", mandatory=True)


def test_the_commands_say_that_it_is_mirrored(node, tmp_path):
    shell = Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.grpc})
    assert b"t (mirrored)" in shell.out("topic", "list", "-F", "table")
    assert b"from cluster east" in shell.out("topic", "describe", "t", "-F", "table")
    assert json.loads(shell.out("topic", "describe", "t", "-F", "json"))["mirrored"]
    for words in ("produce t", "topic trim t --before 1 -y", "topic alter t -p 2 -y"):
        done = shell.run(*words.split(), stdin=b"v\n")
        assert (done.returncode, REFUSAL.encode() in done.stderr) == (1, True), done.stderr


async def test_the_console_says_that_it_is_mirrored(node):
    async with console_at(node.grpc) as console:
        assert "mirrored" in text_of(await console.get("/topics"))
        assert "This topic is mirrored" in text_of(await console.get("/topics/t"))
        assert REFUSAL in text_of(await console.post("/topics/t/produce", value="v"))
        assert REFUSAL in text_of(await console.post("/topics/t/trim", before="1"))
