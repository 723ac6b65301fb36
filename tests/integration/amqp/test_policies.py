"""An operator changes the queues of a running application."""

import asyncio
import json
import subprocess
import sys
import uuid

import pika
import pytest
from logd_client import Admin

from tests.support.console import console_at, text_of
from tests.support.nodes import RealNode, environment


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    node = RealNode(tmp_path_factory.mktemp("policies") / "data").with_amqp().start()
    yield node
    node.kill()


@pytest.fixture
def admin(node):
    with Admin(node.address) as admin:
        admin.list_policies()
        yield admin


@pytest.fixture
def channel(node, admin):
    with pika.BlockingConnection(pika.URLParameters(f"amqp://{node.amqp}")) as connection:
        channel = connection.channel()
        channel.confirm_delivery()
        yield channel


def declare(channel, **options):
    return channel.queue_declare(uuid.uuid4().hex, **options).method.queue


def first_of(channel, queue):
    return next(channel.consume(queue, auto_ack=True, inactivity_timeout=20))[2]


@pytest.mark.parametrize("durable", [True, False])
def test_a_new_limit_applies_to_what_waits_in_an_idle_queue(admin, channel, durable):
    queue, dead = declare(channel, durable=durable), declare(channel)
    for body in (b"old", b"new"):
        channel.basic_publish("", queue, body)
    admin.set_policy(
        queue, queue, {"max-length": 1, "dead-letter-exchange": "", "dead-letter-routing-key": dead}
    )
    assert first_of(channel, dead) == b"old"
    assert admin.delete_policy(queue)
    channel.basic_publish("", queue, b"more")
    assert channel.queue_declare(queue, durable=durable).method.message_count == 2


@pytest.mark.parametrize("durable", [True, False])
def test_a_new_ttl_spares_waiting_messages(admin, channel, durable):
    queue, dead = declare(channel, durable=durable), declare(channel)
    channel.basic_publish("", queue, b"old")
    admin.set_policy(
        queue,
        queue,
        {"message-ttl": 1, "dead-letter-exchange": "", "dead-letter-routing-key": dead},
    )
    channel.basic_publish("", queue, b"new")
    assert channel.basic_get(queue)[2] == b"old"
    assert first_of(channel, dead) == b"new"


def test_an_altered_queue_is_declared_as_before_and_gets_its_value_back(admin, channel):
    options = {"durable": True, "arguments": {"x-message-ttl": 9_000}}
    queue = declare(channel, **options)
    admin.alter_topic_config(queue, {"queue.ttl.ms": 5, "queue.dead_letter.exchange": "failed"})
    channel.queue_declare(queue, **options)
    assert admin.describe_topic(queue).config["queue.ttl.ms"] == "5"
    admin.alter_topic(queue, delete_config=["queue.ttl.ms"])
    assert admin.describe_topic(queue).config["queue.ttl.ms"] == "9000"


def test_a_long_list_comes_in_pages(admin):
    names = [f"{number:02}" for number in range(70)]
    for name in names:
        admin.set_policy(name, "a" * 4_000, {"max-length": 1}, vhost="many")
    assert [each.name for each in admin.list_policies("many")] == names


def test_commands_and_console_say_where_a_value_comes_from(node, admin, channel):
    def logd(*words, code=0):
        command = [sys.executable, "-m", "logd", "-b", node.address, "-F", "json", *words]
        done = subprocess.run(command, env=environment(), capture_output=True, check=False)
        assert done.returncode == code, done.stderr
        return json.loads(done.stdout or "null")

    async def page():
        async with console_at(node.address) as visitor:
            return text_of(await visitor.get(f"/queues/{queue}"))

    queue = declare(channel, durable=True, arguments={"x-message-ttl": 9})
    admin.alter_topic_config(queue, {"queue.max_priority": 3})
    definition = '{"max-length": 7, "message-ttl": 10}'
    [shown] = logd("policy", "set", "cap", queue, definition, "--priority", "-2")
    assert (shown["priority"], shown["queue_count"]) == (-2, 1)
    assert shown in logd("policy", "list", "--vhost", "/")
    described, text = logd("queue", "describe", queue), asyncio.run(page())
    for name, value, source in (
        ("queue.max_length", "7", "policy cap"),
        ("queue.ttl.ms", "9", "declaration"),
        ("queue.max_priority", "3", "operator"),
    ):
        assert (described["config"][name], described["sources"][name]) == (value, source)
        assert f"{name} {value} {source}" in text
    logd("policy", "delete", "cap")
    logd("policy", "delete", "cap", code=4)
