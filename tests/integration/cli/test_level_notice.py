"""A command that raises the cluster's level says so."""

from __future__ import annotations

import shlex
import subprocess
import sys
import tempfile

import pika
import pytest

from logd.cli.benchmark.processes import stop
from logd.model.levels import level_notice
from tests.support.nodes import free_port

#: A node whose cluster starts at level 6, like an upgraded one.
UPGRADED = """
import runpy
from logd.runtime.cluster import formation
formation.METADATA_VERSION = 6
runpy.run_module("logd", run_name="__main__")
"""
READS_17 = "from logd.model import levels; levels.METADATA_VERSION = 17"
DEFINITIONS = b"""{"policies": [
  {"vhost": "/", "name": "p", "pattern": "", "definition": {"ha-mode": "all", "max-length": 1}}
]}"""


@pytest.fixture
def data_dir():
    """Short enough for the node's socket file."""
    with tempfile.TemporaryDirectory() as folder:
        yield folder


@pytest.fixture
def upgraded(shell, data_dir, request):
    """Starts the node with which `shell` talks, and yields its AMQP port."""
    port = free_port()
    script = getattr(request, "param", "") + UPGRADED
    command = [sys.executable, "-c", script, "serve", "-q", "--port", "0", "--data-dir", data_dir]
    environ = shell.environ | {
        "LOGD__LISTENERS__AMQP": f"127.0.0.1:{port}",
        "LOGD__LISTENERS__ADMIN": "",
    }
    with subprocess.Popen(command, env=environ, stdout=subprocess.PIPE) as process:
        try:
            shell.environ["LOGD_BOOTSTRAP"] = address = process.stdout.readline().decode().strip()
            assert address, "the node did not start"
            yield port
        finally:
            stop(process)


def notices(shell, command):
    done = shell.run(*shlex.split(command), stdin=b"the password\n")
    assert done.returncode == 0, done.stderr
    return [line for line in done.stderr.decode().splitlines() if "level is raised" in line]


def test_each_rise_is_announced_once(shell, upgraded):
    before = 6
    for command, level in (
        ("topic create plain", 6),
        ("queue create jobs", 10),
        ("topic create stamped -c message.timestamp.type=LogAppendTime", 11),
        ("queue schedule jobs hourly task --every 1h", 12),
        ("produce plain --transactional-id one", 13),
        ("cluster level --raise-to 14", 14),
        ("queue add jobs task --dedup one", 15),
        ("topic alter plain -c deletion.protection=true --dry-run", 15),
        ("topic alter plain -c deletion.protection=true", 17),
    ):
        assert notices(shell, command) == [level_notice(before, level)] * (level > before), command
        before = level
    with pika.BlockingConnection(pika.ConnectionParameters("127.0.0.1", upgraded)) as connection:
        connection.channel().queue_declare("mail", durable=True)
    assert notices(shell, "topic alter mail -c queue.ttl.ms=1h") == [level_notice(17, 18)]


@pytest.mark.usefixtures("upgraded")
def test_restoring_a_topic_announces_the_rise(shell, tmp_path):
    folder = tmp_path / "backups"
    shell.out("topic", "create", "plain")
    shell.out("backup", "create", str(folder))
    shell.out("topic", "delete", "plain", "-y")
    assert notices(shell, f"backup restore '{folder}' --topic plain") == [level_notice(6, 18)]


@pytest.mark.usefixtures("upgraded")
def test_looking_at_the_level_is_never_a_denial(shell, data_dir):
    command = f"user add admin --super --password-file - --local '{data_dir}'"
    assert notices(shell, command) == [level_notice(6, 9)]
    assert notices(shell, "user add ann --password-file -") == []
    shell.environ |= {
        "LOGD_SECURITY_PROTOCOL": "SASL_PLAINTEXT",
        "LOGD_SASL_USERNAME": "admin",
        "LOGD_SASL_PASSWORD": "the password",
    }
    shell.out("security", "report")
    shell.out("acl", "allow", "ann", "--operation", "all", "--topic", "*")
    assert notices(shell, "queue create jobs -X sasl.username=ann") == []
    assert b"User:ann" not in shell.out("security", "denied", "-F", "json")
    shell.out("acl", "allow", "ann", "--operation", "describe", "--cluster")
    command = "topic alter jobs -c queue.fair=true -X sasl.username=ann"
    assert notices(shell, command) == [level_notice(10, 18)]


@pytest.mark.usefixtures("upgraded")
@pytest.mark.parametrize("upgraded", [READS_17], indirect=True, ids=["17"])
def test_a_dry_run_predicts_that_an_older_node_stops_the_import(shell):
    dry = shell.run("definitions", "import", "-", "--dry-run", stdin=DEFINITIONS)
    real = shell.run("definitions", "import", "-", stdin=DEFINITIONS)
    assert dry.returncode == real.returncode != 0
    assert b"reads metadata versions up to 17" in dry.stderr


@pytest.mark.usefixtures("upgraded")
def test_an_import_does_not_raise_the_level_for_originals(shell):
    done = shell.run("definitions", "import", "-", stdin=DEFINITIONS)
    assert done.returncode == 0 and b"--raise-to 19" in done.stderr
    assert b"below cluster level 19" in shell.run("definitions", "export").stderr
    shell.out("cluster", "level", "--raise-to", "19")
    shell.run("definitions", "import", "-", stdin=DEFINITIONS)
    assert b"ha-mode" in shell.out("definitions", "export")
