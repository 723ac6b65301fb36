"""The guides of docs/streams run as written, and their services stop cleanly."""

import sqlite3
import subprocess
import sys
from contextlib import closing

import pytest
from logd_client import Admin, Consumer

from logd.testing import serve
from tests.compat.kafka_clients.test_pages import blocks
from tests.integration.cli.conftest import clean_environ
from tests.support.nodes import ROOT
from tests.support.quorum import PATIENCE_S
from tests.support.reader import Reader

pytestmark = pytest.mark.timeout(300)


@pytest.fixture
def address():
    with serve() as node:
        yield node.grpc


@pytest.fixture
def reader(address, tmp_path):
    with Reader(tmp_path, clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": address}) as reader:
        yield reader


def guide(name, address):
    return (ROOT / "docs/streams" / name).read_text().replace("localhost:7171", address)


def run_until_sigterm(reader, program):
    """Send SIGTERM after the program's first line, and return all its lines."""
    command = [sys.executable, "-u", reader.folder / program]
    with subprocess.Popen(command, env=reader.environ, stdout=subprocess.PIPE, text=True) as child:
        try:
            first = child.stdout.readline()
            child.terminate()
            assert child.wait(PATIENCE_S) == 0
            return (first + child.stdout.read()).splitlines()
        finally:
            child.kill()


def test_producing(reader, address):
    reader.follow(guide("producing.md", address))
    *measured, last = run_until_sigterm(reader, "sensor.py")
    assert last == "stopped cleanly"
    with Consumer("temperatures", bootstrap_servers=address, auto_offset_reset="earliest") as read:
        assert len(list(read.read_to_end())) == len(measured)


def test_consuming(reader, address):
    reader.follow(guide("consuming.md", address))
    with Admin(address) as admin:
        for group in ("shipping", "billing"):
            handled, last = run_until_sigterm(reader, f"{group}.py")
            assert "450" in handled and last == "stopped cleanly"
            assert not admin.describe_group(group).members
            assert {each.records for each in admin.group_lag(group)} == {0}


def test_handlers(reader, address):
    reader.follow(guide("handlers.md", address))
    with Admin(address) as admin:
        assert {each.records for each in admin.group_lag("warehouse")} == {0}


def test_command_line(reader, address):
    reader.follow(guide("command-line.md", address))
    with Consumer("users-copy", bootstrap_servers=address, auto_offset_reset="earliest") as copy:
        assert [record.key for record in copy.read_to_end()] == [b"ann"]


def test_a_database_is_set_up_and_its_outbox_is_relayed(reader, address):
    setup, application, relay = (
        blocks(guide(name, address))[0][1]
        for name in ("database-setup.md", "databases.md", "relay.md")
    )
    reader.follow(f"```sh\n{setup}```")
    with closing(sqlite3.connect(reader.folder / "shop.db")) as connection:
        connection.executescript(reader.printed)
    reader.follow(f"```python\n{application}```")
    with Admin(address) as admin:
        admin.create_topic("order-events")
    command = ["bash", "-c", relay.replace("logd outbox", f"exec {sys.executable} -m logd outbox")]
    reader.services.append(subprocess.Popen(command, cwd=reader.folder, env=reader.environ))
    with Consumer("order-events", bootstrap_servers=address, auto_offset_reset="earliest") as read:
        assert read.getone(timeout=PATIENCE_S).key == b"7"
