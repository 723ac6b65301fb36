"""`logd backup restore --topic` against a real node, as its ports' clients see it."""

from __future__ import annotations

import json

import pika
import pytest
from confluent_kafka import KafkaError

from logd.backups.log_filling import LogFiller
from logd.testing import serve
from tests.integration.backup.rig import Interrupted
from tests.integration.backup.test_ports import channel_of, member_of, producer_of
from tests.integration.cli.conftest import Shell, clean_environ


@pytest.fixture(scope="module")
def node():
    with serve() as node:
        yield node


@pytest.fixture
def shell(node, tmp_path):
    return Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.grpc})


@pytest.fixture
def path(tmp_path):
    return str(tmp_path / "backup")


def half_restore(shell, path, name):
    async def fill_and_stop(*arguments, **options):
        await fill(*arguments, **options)
        raise Interrupted

    shell.out("backup", "create", path)
    shell.out("topic", "delete", name, "-y")
    fill = LogFiller.fill
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(LogFiller, "fill", fill_and_stop)
        assert shell.run("backup", "restore", path, "--topic", name).returncode == 1


def test_kafka_clients_wait_and_operators_see_why(node, shell, path):
    shell.out("topic", "create", "t", "-p", "1")
    shell.out("produce", "t", stdin=b"read\nunread\n")
    with member_of(node) as member:
        member.commit(member.poll(30), asynchronous=False)
    half_restore(shell, path, "t")
    assert b"t (being restored)" in shell.out("topic", "list", "-F", "table")
    assert b"restore.source" in shell.out("topic", "describe", "t")
    assert b"topic_restoring" in shell.out("cluster", "health", "-F", "json")
    early, offsets = producer_of(node), []
    assert early.list_topics("t", 30).topics["t"].error.code() == KafkaError.LEADER_NOT_AVAILABLE
    assert "t" not in early.list_topics(timeout=30).topics
    early.produce("t", b"early", on_delivery=lambda _, record: offsets.append(record.offset()))
    done = json.loads(shell.out("backup", "restore", path, "--topic", "t", "-F", "json"))
    assert (done["name"], done["groups"], done["paused"]) == ("t", ["g"], False)
    assert (early.flush(30), offsets) == (0, [2])
    with member_of(node) as member:
        assert member.poll(30).value() == b"unread"
    assert shell.run("backup", "restore", path, "--topic", "t").returncode == 4


def test_an_amqp_queue_gets_its_bindings_and_its_copy_does_not(node, shell, path):
    name, arguments = "amq.vhost/shop/mail:high", {"x-max-length": 9, "x-own": "kept"}
    with channel_of(node) as channel:
        channel.queue_declare("mail:high", durable=True, arguments=arguments)
        for exchange in ("kept", "gone"):
            channel.exchange_declare(exchange, "fanout", durable=True)
            channel.queue_bind("mail:high", exchange)
        channel.basic_publish("kept", "", b"saved")
        half_restore(shell, path, name)
        channel.exchange_delete("gone")
    with pytest.raises(pika.exceptions.AMQPError, match="being restored"), channel_of(node) as ch:
        ch.basic_get("mail:high")
    assert b"being restored" in shell.run("queue", "list").stderr
    assert b"gone' is missing" in shell.run("backup", "restore", path, "--topic", name).stderr
    shell.out("backup", "restore", path, "--topic", name, "--as", f"{name}2", "--at", "now")
    with channel_of(node) as channel:
        channel.queue_declare("mail:high", durable=True, arguments=arguments)
        channel.basic_publish("kept", "", b"new")
        assert channel.basic_get("mail:high")[2] is None
        for suffix, bodies in (("", [b"saved", b"new"]), ("2", [b"saved", None])):
            shell.out("queue", "resume", name + suffix)
            assert [channel.basic_get(f"mail:high{suffix}", True)[2] for _ in bodies] == bodies


def test_options_that_cannot_be_met_are_refused(shell, path):
    shell.out("topic", "create", "u")
    shell.out("backup", "create", path)
    for words, code, cause in (
        ("verify --at -1h", 4, b"no backup that began by"),
        ("restore --at soon", 2, b"is not a time"),
        ("restore --at now --number 1", 2, b"give one of them"),
        ("restore --as v", 2, b"name it with --topic"),
        ("restore --topic nothing", 4, b"no backup in"),
        ("restore --topic u --as a/b", 1, b"cannot name a topic"),
        ("restore --topic u --as v -c queue=true", 2, b"cannot change queue"),
    ):
        done = shell.run("backup", *words.split(), path)
        assert (done.returncode, cause in done.stderr) == (code, True), done.stderr
