"""Debian's Nagios checks and RabbitMQ's rabbitmqadmin, at a node that enforces logins."""

import os
import subprocess
import sys

import pika
import pytest

from tests.support.needs import need_program
from tests.support.nodes import RealNode, environment, free_port
from tests.support.rabbitmq import rabbitmqadmin
from tools.processes import HOST

pytestmark = [pytest.mark.long, pytest.mark.timeout(300)]


def run(*command, env):
    return subprocess.run(command, env=env, capture_output=True, text=True, check=False)


@pytest.fixture(scope="module")
def monitor(tmp_path_factory):
    """Runs a tool as a monitoring user. The queue has five messages, and its consumer holds two."""
    folder, port = tmp_path_factory.mktemp("monitored"), free_port()
    (folder / "password").write_text("made-up")
    settings = {
        "LOGD__LISTENERS__ADMIN": f"{HOST}:{port}",
        "LOGD__SECURITY__ADMIN_PASSWORD_FILE": str(folder / "password"),
    }
    with RealNode(folder / "logd", settings=settings).with_amqp() as node:
        as_admin = environment(
            LOGD_BOOTSTRAP=node.address, LOGD_SASL_USERNAME="admin", LOGD_SASL_PASSWORD="made-up"
        )

        def logd(words):
            done = run(sys.executable, "-m", "logd", *words.split(), env=as_admin)
            assert done.returncode == 0, done.stderr
            return done.stdout.strip()

        logd("cluster health --exit-when-healthy --timeout 60s")
        right = logd("user add nagios")
        logd("user tag nagios monitoring")
        logd("acl permit nagios --vhost / --configure= --write= --read=")

        def tool(*command, password=right):
            login = ("-H", HOST, f"--port={port}", "--username=nagios", f"--password={password}")
            return run(*command, *login, env={"PATH": os.environ["PATH"], "HOME": str(folder)})

        url = pika.URLParameters(f"amqp://admin:made-up@{node.amqp}?heartbeat=0")
        with pika.BlockingConnection(url) as connection:
            channel = connection.channel()
            channel.confirm_delivery()
            channel.queue_declare("orders", durable=True)
            for _ in range(5):
                channel.basic_publish("", "orders", b"m")
            channel.basic_qos(prefetch_count=2)
            deliveries = channel.consume("orders")
            for _ in range(2):
                next(deliveries)
            yield tool


@pytest.mark.parametrize(
    ("check", "options", "words"),
    [
        ("aliveness", [], "vhost: /"),
        ("connections", [], "connections OK (1) connections_notrunning OK (0)"),
        ("objects", [], "channel="),
        ("overview", [], "messages OK (5) messages_ready OK (3)"),
        ("queue", ["--queue=orders"], "messages_unacknowledged OK (2) consumers OK (1)"),
        ("watermark", ["--node=1"], "disk_free_alarm"),
    ],
)
def test_a_nagios_check_logs_in_and_passes(monitor, check, options, words):
    done = monitor(need_program(f"check_rabbitmq_{check}", "nagios-plugins-rabbitmq"), *options)
    assert done.returncode == 0 and words in done.stdout, done.stdout + done.stderr
    assert "uninitialized" not in done.stderr, "a field is missing"


def test_nagios_reports_a_wrong_password(monitor):
    check = need_program("check_rabbitmq_connections", "nagios-plugins-rabbitmq")
    done = monitor(check, password="wrong")
    assert done.returncode == 2 and "Access Refused" in done.stdout


@pytest.mark.parametrize(
    ("command", "row"),
    [
        ("list connections user channels", "admin 1"),
        ("list channels user messages_unacknowledged", "admin 2"),
        ("list consumers queue.name prefetch_count", "orders 2"),
        ("list queues", "orders 5"),
        ("list nodes name mem_alarm", "logd@1 False"),
        ("show overview object_totals.channels queue_totals.messages", "1 5"),
    ],
)
def test_rabbitmqadmin_lists_what_is_there(monitor, command, row):
    done = monitor(sys.executable, rabbitmqadmin(), "--format=tsv", *command.split())
    assert [each.split() for each in done.stdout.splitlines()[1:]] == [row.split()], done.stderr
