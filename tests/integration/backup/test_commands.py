"""`logd backup` against real nodes: damage, locks, file modes and kill -9."""

from __future__ import annotations

import json
import os
import shutil
import signal
import stat
from contextlib import suppress

import pytest
from logd_client import Admin, Producer, TopicPartition, UnknownTopicError

from logd.backups import loss_marks
from logd.backups.folder import Folder
from logd.backups.losses import Loss, LossKind
from logd.testing import serve
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.quorum import wait_for

NOBODY = ("-b", "127.0.0.1:1")


@pytest.fixture(scope="module")
def shell(tmp_path_factory):
    with serve() as node:
        shell = Shell(clean_environ(tmp_path_factory.mktemp("home")))
        shell.environ["LOGD_BOOTSTRAP"] = node.grpc
        shell.out("produce", "t", stdin=b"one\ntwo\n")
        yield shell


@pytest.fixture(scope="module")
def original(shell, tmp_path_factory):
    path = tmp_path_factory.mktemp("backup") / "new" / "dir"
    shell.out("backup", "create", str(path))
    return path


@pytest.fixture
def path(original, tmp_path):
    return shutil.copytree(original, tmp_path / "copy")


def refusal(shell, *words):
    done = shell.run("backup", *map(str, words))
    return done.returncode, done.stderr.decode().splitlines()[-1]


def flip(file):
    data = file.read_bytes()
    file.write_bytes(data[:-9] + bytes([data[-9] ^ 1]) + data[-8:])


def test_only_the_owner_may_read_a_backup(original):
    modes = {stat.S_IMODE(each.stat().st_mode) for each in [original, *original.rglob("*")]}
    assert modes == {0o700, 0o600}


def test_a_backup_is_listed_shown_and_verified_without_a_cluster(shell, path):
    def document(command):
        return json.loads(shell.out("backup", command, str(path), "-F", "json", *NOBODY))

    [listed] = document("list")
    assert (listed["number"], listed["topics"]) == (1, 1)
    assert document("verify") | {"last_before": []} == listed
    assert sum(each["end_offset"] for each in document("show")["partitions"]) == 2


@pytest.mark.parametrize(
    ("pattern", "damage", "cause"),
    [
        ("logs/*/*.log", flip, "does not match its checksum"),
        ("logs/*/*.log", os.unlink, "is missing"),
        ("logs/*/*.log", lambda file: os.truncate(file, 10), "has 10 bytes instead of"),
        ("backups/*", flip, "does not match its checksum"),
        ("backups/*", lambda file: os.truncate(file, 10), "cannot be parsed"),
    ],
)
def test_damage_is_refused_with_its_file_and_the_next_backup_is_whole(
    shell, path, pattern, damage, cause
):
    file = next(path.glob(pattern))
    damage(file)
    for command in ("verify", "restore"):
        code, line = refusal(shell, command, path, *NOBODY)
        assert (code, f"{file} {cause}" in line) == (1, True), line
    shell.out("backup", "create", str(path))
    assert shell.out("backup", "verify", str(path), "-F", "name") == b"2\n"
    assert shell.run("backup", "list", str(path), "-F", "name").stdout.endswith(b"2\n")


def test_the_list_marks_a_loss_and_passes_over_a_backup_that_has_just_gone(
    shell, path, monkeypatch
):
    loss_marks.save(Folder(path), Loss(1, 7, LossKind.DELETED, ("t",)))
    assert b"deleted: t" in shell.out("backup", "list", str(path), "-F", "table")
    listings = [[1, 2]]
    monkeypatch.setattr(Folder, "numbers", lambda _: listings.pop() if listings else [1])
    [listed] = json.loads(shell.out("backup", "list", str(path), "-F", "json"))
    assert listed["last_before"] == [{"kind": "deleted", "topics": ["t"], "noticed_ms": 7}]
    assert not listings


def test_keep_deletes_the_oldest(shell, path):
    for _ in range(2):
        shell.out("backup", "create", str(path), "--keep", "2")
    assert shell.out("backup", "list", str(path), "-F", "name").split() == [b"2", b"3"]
    assert refusal(shell, "verify", path, "--number", 1)[0] == 4


def test_keep_days_thins_and_a_plain_create_does_not(shell, path):
    folder = Folder(path)
    first = folder.load()
    for number in range(2, 63):
        folder.commit(first._replace(number=number))
    shell.out("backup", "create", str(path))
    assert folder.numbers() == list(range(1, 64))
    shell.out("backup", "create", str(path), "--keep-days", "1")
    assert folder.numbers() == list(range(5, 65))


def test_create_with_verify_replaces_damage(shell, path):
    flip(next(path.glob("logs/*/*.log")))
    shell.out("backup", "create", str(path), "--verify")
    assert shell.out("backup", "verify", str(path), "-F", "name") == b"2\n"


def test_a_directory_with_other_files_is_left_alone(shell, tmp_path):
    (tmp_path / "notes").touch()
    assert refusal(shell, "create", tmp_path)[0] == 2
    assert refusal(shell, "restore", tmp_path)[0] == refusal(shell, "list", tmp_path / "no")[0] == 4
    assert os.listdir(tmp_path) == ["notes"]


def test_one_command_writes_a_directory_while_others_read_it(shell, path):
    with Folder(path).locked(writes=True):
        assert "another `logd backup` is using" in refusal(shell, "create", path)[1]
        shell.out("backup", "verify", str(path))


@pytest.mark.long
def test_both_commands_continue_after_kill_9(tmp_path):
    path, shell = tmp_path / "backup", Shell(clean_environ(tmp_path))

    def kill_when(command, node, has_begun):
        def look():
            # The command stands still meanwhile, or a quick one would finish during the look.
            process.send_signal(signal.SIGSTOP)
            if not (found := has_begun()):
                process.send_signal(signal.SIGCONT)
            return found

        with shell.start("backup", command, str(path), "-b", node.grpc) as process:
            try:
                wait_for(f"{command} has begun", look)
            finally:
                process.kill()
        assert process.returncode == -9

    def end_of(node):
        with Admin(node.grpc) as admin, suppress(UnknownTopicError):
            return admin.describe_topic("t").partitions[0].end_offset
        return 0

    with serve() as old, serve() as new:
        with Producer(old.grpc) as producer:
            for number in range(3_000):
                producer.send("t", b"%d" % number + bytes(100_000), partition=0)
        kill_when("create", old, lambda: any(path.glob("logs/*/newest.json")))
        assert "has no complete backup" in refusal(shell, "restore", path, "-b", new.grpc)[1]
        made = json.loads(shell.out("backup", "create", str(path), "-F", "json", "-b", old.grpc))
        assert 0 < made["copied_bytes"] < made["size_bytes"]
        kill_when("restore", new, lambda: end_of(new) > 0)
        assert end_of(new) < 3_000
        shell.out("backup", "restore", str(path), "-b", new.grpc)
        read = [shell.out("consume", "t", "-e", "-b", node.grpc) for node in (old, new)]
        assert read[0] == read[1] and len(read[1]) > 3 * 10**8


def test_the_gaps_of_a_restore_are_neither_lag_nor_last_records(shell, tmp_path):
    where, folder = TopicPartition("t", 0), str(tmp_path / "backup")
    with serve() as old, Producer(old.grpc, transactional_id="p") as producer:
        with producer.transaction():
            producer.send("t", "kept", partition=0)
        with suppress(KeyError), producer.transaction():
            producer.send_and_wait("t", "withdrawn", partition=0)
            raise KeyError
        with Admin(old.grpc) as admin:
            admin.alter_group_offsets("g", {where: 1}, dry_run=False)
        shell.out("backup", "create", folder, "-b", old.grpc)
    with serve() as new:
        shell.out("backup", "restore", folder, "-b", new.grpc)
        assert shell.run("consume", "t", "-o", "-1", "-e", "-b", new.grpc).stdout == b"kept\n"
        header, row = shell.run("group", "lag", "g", "-b", new.grpc).stdout.splitlines()
        assert row.split(b"\t")[header.split(b"\t").index(b"LAG")] == b"0"
