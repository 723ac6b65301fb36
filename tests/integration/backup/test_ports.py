"""What Kafka's and RabbitMQ's clients have stored, as they find it after a restore."""

from __future__ import annotations

import contextlib
import os

import pika
import pytest
from confluent_kafka import Consumer, Producer
from logd_client import Admin

from logd.backups.restoring import Restoration
from logd.testing import serve
from tests.integration.backup.rig import Interrupted
from tests.integration.cli.conftest import Shell, clean_environ

SETTINGS = {
    "message.timestamp.type": "LogAppendTime",
    "segment.jitter.ms": "5",
}


@contextlib.contextmanager
def channel_of(node, host="shop"):
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{node.amqp}/{host}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def member_of(node):
    options = {"group.id": "g", "enable.auto.commit": False, "auto.offset.reset": "earliest"}
    member = Consumer({"bootstrap.servers": node.kafka, **options})
    member.subscribe(["t"])
    return contextlib.closing(member)


def producer_of(node):
    return Producer({"bootstrap.servers": node.kafka, "message.max.bytes": 10**8})


def interrupted(*_):
    raise Interrupted


@pytest.mark.parametrize("unit", [2**15, pytest.param(2**20, marks=pytest.mark.long)])
def test_clients_of_both_ports_wait_for_the_restore_and_then_go_on(tmp_path, monkeypatch, unit):
    shell, path = Shell(clean_environ(tmp_path)), str(tmp_path / "backup")
    large, message = os.urandom(63 * unit), os.urandom(16 * unit)
    with serve() as old, Admin(old.grpc) as admin:
        admin.create_topic("t", partitions=1, config=SETTINGS | {"max.message.bytes": 64 * unit})
        settings = admin.describe_topic("t").config
        producer = producer_of(old)
        for value in (b"read", large):
            producer.produce("t", value)
            assert not producer.flush(30)
        with member_of(old) as member:
            member.commit(member.poll(30), asynchronous=False)
            stamp = member.poll(30).timestamp()
        with channel_of(old) as channel:
            arguments = {"x-delayed-type": "topic"}
            channel.exchange_declare("later", "x-delayed-message", arguments=arguments)
            channel.queue_declare("mail:high", durable=True)
            channel.queue_bind("mail:high", "later", "mail.#")
            hour = pika.BasicProperties(headers={"x-delay": 3_600_000})
            for body, properties in ((b"done", None), (b"delayed", hour), (message, None)):
                channel.basic_publish("later", "mail.x", body, properties)
            channel.basic_ack(channel.basic_get("mail:high")[0].delivery_tag)
        shell.out("backup", "create", path, "-b", old.grpc)

    with serve() as new, Admin(new.grpc) as admin:
        with monkeypatch.context() as patch:
            patch.setattr(Restoration, "_restore_log", interrupted)
            assert shell.run("backup", "restore", path, "-b", new.grpc).returncode == 1
        assert b"restoring" in shell.run("cluster", "health", "-b", new.grpc).stdout
        early, offsets = producer_of(new), []
        early.produce("t", b"early", on_delivery=lambda _, record: offsets.append(record.offset()))
        assert early.flush(0.5) == 1
        refused = pytest.raises(pika.exceptions.AMQPError, match="being restored")
        with refused, channel_of(new) as channel:
            channel.basic_publish("later", "mail.x", b"early")
        with refused, channel_of(new) as channel:
            channel.queue_declare("early", durable=True)

        shell.out("backup", "restore", path, "-b", new.grpc)
        assert admin.describe_topic("t").config == settings
        assert (early.flush(30), offsets) == (0, [2])
        with member_of(new) as member:
            record = member.poll(30)
            assert (record.offset(), record.timestamp(), record.value() == large) == (
                1,
                stamp,
                True,
            )
        with channel_of(new) as channel:
            channel.basic_publish("later", "mail.y", b"new")
            bodies = [channel.basic_get("mail:high", auto_ack=True)[2] for _ in range(3)]
            assert bodies == [message, b"new", None]
