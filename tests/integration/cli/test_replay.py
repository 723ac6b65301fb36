"""Replay from the command line: offsets and partitions of a seek, and what the commands say."""

from __future__ import annotations

import itertools
import shlex

import pytest
from logd_client import Admin

_NAMES = (f"replay-{number}" for number in itertools.count())


@pytest.fixture
def name(node):
    """A topic whose partitions have 10, 10 and 5 records, and a group that is at 4 in each."""
    name = next(_NAMES)
    node.out("topic", "create", name, "-p", "3")
    for number, count in enumerate((10, 10, 5)):
        node.out("produce", name, "-p", str(number), stdin=b"tea\n" * count)
    node.out("group", "seek", name, "-t", name, "--to", "4", "-y")
    return name


def offsets(node, group):
    with Admin(node.environ["LOGD_BOOTSTRAP"]) as admin:
        return [offset for _, offset in sorted(admin.group_offsets(group).items())]


def test_only_the_chosen_partitions_move(node, name):
    lines = f"{name} 0 1\n{name} 1 2\n{name} 2 3\n".encode()
    for options, after in (
        ("--to 0", [0, 0, 0]),
        ("--to 7 -p 0,1", [7, 7, 0]),
        ("--to end -p 0 -p 2", [10, 7, 5]),
        ("--to -2 -p 1", [10, 5, 5]),
        ("--to @-1h -p 2", [10, 5, 0]),
        ("--to-file - -p 1", [10, 2, 0]),
        ("--to-file -", [1, 2, 3]),
    ):
        before, seek = offsets(node, name), ("group", "seek", name, *options.split())
        preview = node.out(*seek, stdin=lines)
        assert offsets(node, name) == before, options
        assert node.out(*seek, "-y", stdin=lines) == preview
        assert offsets(node, name) == after, options


def test_a_refused_seek_moves_no_partition(node, name):
    for options, lines, code, said in (
        ("--to 7", "", 1, "[2] has offsets 0 to 5, not 7 (choose the partitions with"),
        ("--to 1 -p 0,3", "", 4, "has no partition 3"),
        ("--to 1 -p ''", "", 2, "not a list of partition numbers"),
        ("--to 1 -t missing", "", 4, "missing"),
        ("--to-file - -p 0,1", f"{name} 0 1", 2, "none for partition 1"),
        ("--to-file -", f"{name} 0 1\ntea", 2, "stdin, line 2"),
        ("--to-file -", "", 0, "nothing to move: stdin has no offsets"),
    ):
        done = node.run("group", "seek", name, "-y", *shlex.split(options), stdin=lines.encode())
        assert done.returncode == code, options
        assert said in done.stderr.decode()
        assert offsets(node, name) == [4, 4, 4]


def test_a_seek_says_when_the_group_is_new(node, name):
    seek = ("group", "seek", "typo", "--to", "3")
    assert node.run(*seek, "-p", "0", "-y").returncode == 4
    for yes, said in (((), b"-y to create it"), (("-y",), b"created it")):
        message = node.run(*seek, "-t", name, "-p", "0", *yes).stderr
        assert b"group 'typo' is new" in message and said in message
    assert node.run(*seek, "-p", "1", "-y").stderr == b"moved group 'typo'\n"
    assert offsets(node, "typo") == [3, 3]


def test_reading_from_the_start_in_a_group_says_how_to_replay(node, name):
    consume = ("consume", name, "-g", name, "-e")
    assert node.run(*consume).stderr == b""
    nothing = node.run(*consume, "-o", "start")
    assert (nothing.returncode, nothing.stdout) == (0, b"")
    node.out(*shlex.split(nothing.stderr.decode().split("`")[1])[1:])
    for group in (name, "fresh"):
        everything = node.run("consume", name, "-g", group, "-e", "-o", "start")
        assert (everything.stdout, everything.stderr) == (b"tea\n" * 25, b"")
