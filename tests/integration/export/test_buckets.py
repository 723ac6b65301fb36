"""Exports to real S3 servers, in a network with only loopback."""

import io

import polars as pl
import pytest

from tests.integration.cli.conftest import Shell
from tests.integration.export.conftest import places, serving, stop
from tests.integration.export.test_members import kill_and_pause
from tests.support import s3
from tests.support.quorum import wait_for


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    with s3.minio(tmp_path_factory.mktemp("minio")) as server:
        yield server


@pytest.fixture(scope="module")
def node(server, tmp_path_factory):
    with serving(tmp_path_factory.mktemp("node"), server.env) as shell:
        yield shell


def table_in(server, prefix):
    store = server.store(prefix)
    return pl.read_parquet([io.BytesIO(store.get(each.key)) for each in store.list()])


def test_a_range_and_a_group_reach_a_bucket(server, topic):
    topic.fill(10)
    assert topic.export(server.url("range")).returncode == 0
    assert places(table_in(server, "range")) == topic.sent
    assert topic.export(server.url("range")).returncode == 2
    topic.catch_up(server.url("group"))
    topic.shell.out("group", "delete", topic.name, "-y")
    topic.fill(10)
    topic.catch_up(server.url("group"))
    assert places(table_in(server, "group")) == topic.sent


@pytest.mark.long
def test_a_kill_and_a_pause_repeat_no_record_in_a_bucket(server, topic):
    kill_and_pause(topic, server.url("faults"))
    assert places(table_in(server, "faults")) == topic.sent


@pytest.mark.long
def test_a_member_outlasts_a_silent_bucket(server, topic, monkeypatch):
    monkeypatch.setitem(topic.shell.environ, "AWS_TIMEOUT", "1s")
    topic.fill(10)
    member = topic.member(server.url("silent"), "--every", "10ms")
    wait_for("the first files", lambda: topic.lag() == 0)
    with server.stalled():
        topic.fill(10)
        assert any(b"trying again" in line for line in member.stderr)
        topic.fill(10)
    wait_for("the next files", lambda: topic.lag() == 0)
    stop(member)
    assert places(table_in(server, "silent")) == topic.sent


def test_a_server_that_ignores_conditions_is_refused_each_time(topic, tmp_path):
    topic.fill(2)
    with s3.rclone(tmp_path) as careless:
        shell = Shell(topic.shell.environ | careless.env)
        for _ in range(2):
            done = shell.run("export", topic.name, careless.url(), "-g", topic.name, "-e")
            assert (done.returncode, b"ignores conditional puts" in done.stderr) == (1, True)
