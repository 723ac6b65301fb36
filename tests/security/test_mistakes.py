"""On every port, a destructive operation names who did it, and a protected topic refuses it."""

import asyncio
import logging
import re

import pika
import pytest
from confluent_kafka import ConsumerGroupTopicPartitions, KafkaException, TopicPartition
from confluent_kafka.admin import AdminClient, ConfigResource
from logd_client import Admin, Offset
from logd_wire.errors import InvalidConfigError, LogdError

from logd.node.audit import ROUTINE_LINES
from logd.node.services.protection import check_may_destroy
from logd.testing import run, serve
from tests.support.raw_queue import ME, Raw
from tests.support.replicated_topic import others

PROTECTED = {"deletion.protection": "true"}
ANN = "User:ann"


@pytest.fixture
def audited(caplog):
    """Returns the lines so far that name ann, without her address."""
    caplog.set_level(logging.INFO, "logd.audit")
    return lambda: [re.sub(rf"{ANN} at \S+ ", "", m) for m in caplog.messages if f"{ANN} at" in m]


@pytest.fixture(scope="module")
def node():
    with serve() as served:
        yield served


def lines_of(node):
    return re.findall(r"INFO User:ANONYMOUS at \S*127\.0\.0\.1:\d+ (.*)", node.log_path.read_text())


def test_each_change_is_logged_and_no_trial_or_failure(audited):
    async def scenario(cluster):
        await (await Raw(cluster).create()).add(b"a", b"b")
        admin = cluster.admin(principal=ANN)
        await admin.create_topic("t", config={"retention.ms": "5000"})
        await cluster.producer().send_and_wait("t", b"a")
        for only in (True, False):
            await admin.alter_topic("t", set_config={"retention.ms": "7"}, validate_only=only)
            await admin.alter_group_offsets("g", Offset.END, topics=["t"], dry_run=only)
        await admin.delete_group("g")
        with pytest.raises(LogdError):
            await admin.delete_records("t", {0: 9})
        await admin.delete_records("t", {0: -1})
        await admin.delete_topic("t")
        with pytest.raises(LogdError):
            await admin.delete_topic("t")
        await admin.queue("q").pause()
        await admin.queue("q").purge("waiting")

    run(scenario)
    assert audited() == [
        "created topic t, retention.ms=5000",
        "altered topic t: retention.ms=7 (before: 5000)",
        "set offsets of group 'g': t[0] to 1",
        "deleted group 'g'",
        "trimmed topic t: partition 0 to 1",
        "deleted topic t",
        "paused queue q[0]",
        "purged queue q[0] (waiting): 2 jobs",
    ]


def test_a_caller_who_leaves_early_is_named_too(caplog):
    async def scenario(cluster):
        await cluster.create_topic("t")
        deleting = asyncio.ensure_future(cluster.process.node.services.topics.delete(ME, "t"))
        await asyncio.sleep(0)
        deleting.cancel()
        await asyncio.sleep(1)

    with caplog.at_level(logging.INFO, "logd.audit"):
        run(scenario)
    assert f"{ME.principal} at {ME.peer} may have deleted topic t" in caplog.messages


def test_a_caller_who_removes_a_user_and_leaves_is_named(caplog):
    async def scenario(cluster):
        security = cluster.process.node.services.security
        removing = asyncio.ensure_future(security.remove_user(ME, "bob"))
        await asyncio.sleep(0)
        removing.cancel()
        await asyncio.sleep(1)

    with caplog.at_level(logging.INFO, "logd.audit"):
        run(scenario)
    assert f"{ME.principal} at {ME.peer} may have removed user bob" in caplog.text


def test_routine_commits_neither_flood_the_log_nor_hide_other_changes(audited):
    async def scenario(cluster):
        await cluster.create_topic("t")
        admin = cluster.admin(principal=ANN)
        for group in ["busy"] * 2 * ROUTINE_LINES + ["other"]:
            await admin.alter_group_offsets(group, Offset.END, topics=["t"], dry_run=False)

    run(scenario)
    assert len(audited()) == ROUTINE_LINES + 1
    assert "'other'" in audited()[-1]


def test_protection_binds_a_super_user_on_two_of_three_nodes(caplog):
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.add(b"a")
        down, asked = others(cluster.leader())
        await cluster.stop(down)
        admin = cluster.admin(node=asked, principal="Node:1")
        await admin.alter_topic_config("q", {"deletion.protection": "True"})
        for destroy in (
            lambda: admin.delete_records("q", {0: 0}),
            lambda: admin.delete_topic("q"),
            admin.queue("q").purge,
            lambda: raw.queues.change(ME, "q", 0, "discard", offsets=[0]),
        ):
            with pytest.raises(InvalidConfigError, match=r"alter q -c deletion\.protection=false"):
                await destroy()
        with pytest.raises(InvalidConfigError, match="cannot delete itself"):
            await admin.alter_topic_config("q", {"queue.expires.ms": "1s"})
        await admin.alter_topic_config("q", {"deletion.protection": "false"})
        assert await admin.queue("q").purge() == 1
        await admin.delete_topic("q")

    run(scenario, nodes=3)
    assert sum(bool(re.match("refused .*q is protected", m)) for m in caplog.messages) == 4


def test_nothing_is_destroyed_unless_a_controller_says_that_it_is_unprotected():
    async def scenario(cluster):
        await cluster.create_topic("t")
        await asyncio.sleep(5)
        alone, other = others(controller := cluster.leader())
        broker = cluster.processes[alone].node.broker
        topic_id = broker.image.topic_named("t").topic_id
        await check_may_destroy(broker, topic_id, "trimmed")
        await cluster.crash(controller)
        await cluster.crash(other)
        with pytest.raises(LogdError, match="t was not trimmed: no controller says") as refused:
            await check_may_destroy(broker, topic_id, "trimmed")
        assert refused.value.retriable

    run(scenario, nodes=3)


@pytest.mark.filterwarnings("ignore:alter_configs:DeprecationWarning")
def test_kafkas_port(node):
    def result(futures):
        (future,) = futures.values()
        return future.result(60)

    kafka, start = AdminClient({"bootstrap.servers": node.kafka}), [TopicPartition("k", 0, 0)]
    with Admin(node.grpc) as admin:
        admin.create_topic("k", config=PROTECTED)
        # This call replaces all of Kafka's settings, and must leave the protection alone.
        result(kafka.alter_configs([ConfigResource("topic", "k", {"retention.ms": "9"})]))
        with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
            result(kafka.delete_topics(["k"]))
        with pytest.raises(KafkaException, match="POLICY_VIOLATION"):
            result(kafka.delete_records(start))
        admin.alter_topic_config("k", {"deletion.protection": None})
    result(kafka.alter_consumer_group_offsets([ConsumerGroupTopicPartitions("g", start)]))
    result(kafka.delete_records(start))
    result(kafka.delete_topics(["k"]))
    assert lines_of(node)[-5:] == [
        "altered topic k: retention.ms=9 (before: default)",
        "altered topic k: deletion.protection=default (before: true)",
        "set offsets of group 'g': k[0] to 0",
        "trimmed topic k: partition 0 to 0",
        "deleted topic k",
    ]


def test_amqps_port(node):
    parameters, name = pika.URLParameters(f"amqp://{node.amqp}"), "new mail"
    with Admin(node.grpc) as admin, pika.BlockingConnection(parameters) as connection:
        channel = connection.channel()
        channel.queue_declare(name, durable=True)
        admin.alter_topic_config(name, PROTECTED)
        channel.queue_declare(name, durable=True)
        channel.basic_publish("", name, b"a")
        for destroy in (connection.channel().queue_purge, connection.channel().queue_delete):
            with pytest.raises(pika.exceptions.ChannelClosedByBroker, match=r"406.*is protected"):
                destroy(name)
        admin.alter_topic_config(name, {"deletion.protection": "false"})
        channel.queue_purge(name)
        channel.queue_bind(name, "amq.direct", "a\nb")
        channel.queue_delete(name)
    assert lines_of(node)[-3:] == [
        "purged queue 'new mail' in vhost '/': 1 message",
        r"added the binding 'a\nb' from 'amq.direct' to queue 'new mail' in vhost '/'",
        "deleted queue 'new mail' in vhost '/' with 0 waiting messages",
    ]
