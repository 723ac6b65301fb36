"""`logd backup create --every`: its pace, outages, mistakes, admin port and stop."""

import errno
import json
import math
import os
import time

import pytest
from logd_client import Admin, Producer
from logd_wire.errors import AuthError, DataLossError, NetworkError, TimeoutError

from logd.backups.creating import Created
from logd.backups.folder import Backup, Folder
from logd.backups.repeating import ContinuousBackup
from logd.buckets.errors import explain
from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.certificates import Authority
from tests.support.continuous_backup import BackupProcess
from tests.support.needs import need_linux, need_psutil
from tests.support.nodes import RealNode
from tests.support.quorum import wait_for
from tests.support.secured_cluster import SecuredCluster


def pauses_after(path, every_s, *runs):
    """Each run is the seconds that it takes, or its error."""
    waiting, pauses, spent = list(runs), [], []

    def back_up():
        if isinstance(run := waiting.pop(0), Exception):
            raise run
        spent.append(run)
        return Created(Backup(1, b"", 0, None, {}), 0)

    def wait(seconds):
        pauses.append(seconds)
        return not waiting

    ContinuousBackup(Folder(path), back_up, every_s).run(wait, lambda: sum(spent + pauses))
    assert pauses[0] == 0
    return pauses[1:]


def test_runs_begin_an_interval_apart_and_missed_ones_are_not_made_up(tmp_path):
    assert pauses_after(tmp_path, 60, 5, 200, 1, 2) == [55, 0, 59, 58]


@pytest.mark.parametrize(
    "error", [NetworkError("down"), TimeoutError("late"), OSError(errno.ENOSPC, "full")]
)
def test_an_outage_is_retried_with_growing_pauses(tmp_path, error):
    assert pauses_after(tmp_path, 60, *[error] * 6, 1, error) == [1, 2, 4, 8, 15, 15, 59, 1]
    assert pauses_after(tmp_path, 3, *[error] * 3) == [1, 2, 3]


def test_a_retry_warning_gives_advice_but_does_not_ask_for_another_run(tmp_path, caplog):
    pauses_after(tmp_path, 60, explain("timed out", "s3://logd/p", {}, has_worked=True))
    (warning,) = caplog.messages
    assert "next try in 1 s" in warning and "raise AWS_TIMEOUT" in warning
    assert "again" not in warning


@pytest.mark.parametrize(
    "error", [AuthError("revoked"), DataLossError("damaged"), OSError(errno.EACCES, "denied")]
)
def test_a_mistake_also_ends_a_later_run(tmp_path, error):
    with pytest.raises(type(error)):
        pauses_after(tmp_path, 60, 1, error)


@pytest.mark.parametrize(
    ("flags", "cause"),
    [
        ("--every 60", "not a duration"),
        ("--every 0s", "between 1s and 30d"),
        ("--every 31d", "between 1s and 30d"),
        ("--every 1m --timeout 5", "leave out --timeout"),
        ("--admin 127.0.0.1:0", "add --every"),
    ],
)
def test_wrong_flags_are_refused(tmp_path, flags, cause):
    words = ("backup", "create", str(tmp_path / "new"), "-b", "127.0.0.1:1", *flags.split())
    done = Shell(clean_environ(tmp_path)).run(*words)
    assert done.returncode == 2 and cause in done.stderr.decode()
    assert not (tmp_path / "new").exists()


def command_of(folder, address, every="1s"):
    environ = clean_environ(folder) | {"LOGD_BOOTSTRAP": address}
    return BackupProcess(folder / "backups", every, environ, folder / "backup.log")


@pytest.mark.slow
def test_the_buffers_of_a_run_return_to_the_system(tmp_path):
    need_linux("glibc's heaps")
    psutil = need_psutil()

    def heap_mib():
        memory = psutil.Process(command.process.pid).memory_info()
        return (memory.rss - memory.shared) / 2**20

    with (
        RealNode(tmp_path / "data") as node,
        Admin(node.address) as admin,
        Producer(node.address) as producer,
        command_of(tmp_path, node.address) as command,
    ):
        admin.create_topic("t", partitions=8)
        command.wait_runs(more=2)
        before = heap_mib()
        for _ in range(4):
            for number in range(400):
                producer.send("t", os.urandom(30_000), partition=number % 8)
            producer.flush()
            command.wait_runs(more=2)
            wait_for("the buffers are returned", lambda: heap_mib() < before + 3)


@pytest.mark.slow
def test_it_waits_for_the_cluster_and_knows_the_age_after_a_restart(tmp_path):
    node = RealNode(tmp_path / "data")
    command = command_of(tmp_path, node.address)
    command.arguments += ["-X", "request.timeout.ms=3000"]
    with command:
        shell = Shell(command.environ)
        command.wait_runs("failed")
        assert (command.get("/healthz")[0], command.get("/readyz")[0]) == (200, 503)
        assert command.metric("age_seconds") == math.inf
        with node:
            shell.out("topic", "create", "t")
            shell.out("produce", "t", stdin=b"one\n")
            command.wait_runs(more=2)
            command.wait_ready()
            assert command.metric("copied_bytes_total")
        command.wait_runs("failed")
        assert "backup_failed" in command.get("/readyz")[1]
        command.stop()
        command.start().wait_runs("failed")
        shown = json.loads(shell.out("backup", "show", command.target, "-F", "json"))
        assert sum(each["end_offset"] for each in shown["partitions"]) == 1
        began = command.metric("newest_timestamp_seconds")
        assert began == shown["began_ms"] / 1000
        assert time.time() - began <= command.metric("age_seconds") <= time.time() - began


@pytest.mark.slow
def test_a_second_writer_and_another_cluster_are_refused(tmp_path):
    with serve() as node, command_of(tmp_path, node.grpc, "1h") as command:
        command.wait_ready()
        shell, words = Shell(command.environ), ("backup", "create", command.target, "--every=1s")
        done = shell.process(*words)
        assert done.returncode == 1 and b"another `logd backup`" in done.stderr
        command.stop()
    assert "stopped" in command.log.read_text()
    with serve() as other:
        done = shell.process(*words, "-b", other.grpc)
    assert done.returncode == 2 and b"has backups of cluster" in done.stderr


@pytest.mark.slow
def test_a_signal_ends_a_run_that_hangs(tmp_path):
    (tmp_path / "backups/backups").mkdir(parents=True)
    os.mkfifo(identity := tmp_path / "backups/logd-backup.json")
    # Opening the pipe waits until the command reads it, and that read never ends.
    with serve() as node, command_of(tmp_path, node.grpc) as command, identity.open("wb"):
        command.stop()
    assert "the next start continues" in command.log.read_text()


@pytest.mark.slow
def test_a_wrong_password_or_authority_ends_it(tmp_path):
    words = ("backup", "create", str(tmp_path / "backups"), "--every=1s")
    with SecuredCluster(tmp_path / "cluster", 1) as cluster:
        shell = Shell(clean_environ(tmp_path) | cluster.variables("admin", "a wrong one"))
        done = shell.process(*words)
        assert done.returncode == 5 and b"a wrong one" not in done.stderr
        done = shell.process(*words, environ={"LOGD_SSL_CAFILE": Authority(tmp_path / "other").ca})
        assert done.returncode == 3 and b"certificate" in done.stderr
