"""`logd top`: printed for scripts, and live in a terminal."""

from __future__ import annotations

import fcntl
import json
import os
import pty
import select
import signal
import struct
import subprocess
import sys
import termios
import time
from contextlib import contextmanager

import pytest
from logd_client import Admin, TopicPartition

from logd.console.sampler import Sampler
from tests.support.nodes import RealNode, free_port

GROUP = "a\u202e'$(id)"
LEFT = b"\x1b[?7h\x1b[?25h\x1b[?1049l"


@pytest.fixture(scope="module")
def filled(node):
    node.out("produce", "orders", stdin=b"a\nb\nc\n")
    node.out("queue", "create", "emails")
    node.out("queue", "add", "emails", "welcome")
    with Admin(node.environ["LOGD_BOOTSTRAP"]) as admin:
        admin.alter_group_offsets(GROUP, {TopicPartition("orders", 0): 0}, dry_run=False)
    return node


def test_once_as_json(filled):
    found = json.loads(filled.out("top", "--once", "--json"))
    assert [(each["id"], each["state"]) for each in found["nodes"]] == [(1, "in service")]
    assert [(t["name"], t["records"], t["records_per_second"]) for t in found["topics"]] == [
        ("orders", 3, 0)
    ]
    assert [each["group"] for each in found["groups"]] == [GROUP]
    assert [(each["name"], each["waiting"]) for each in found["queues"]] == [("emails", 1)]
    assert found["queues"][0]["per_second"] == {"added": 0, "done": 0, "failed": 0}
    commands = {each["kind"]: each["command"] for each in found["attention"]}
    assert commands["no_workers"] == "logd worker run MODULE:APP --queue emails"


def test_a_pipe_gets_tables_once_and_no_control_character(filled):
    lines = filled.out("top").decode().splitlines()
    assert [line for line in lines if line.startswith("#")] == [
        f"# {title}" for title in ("attention", "nodes", "topics", "groups", "queues")
    ]
    assert all(line.replace("\t", "").isprintable() for line in lines)
    assert any(line.startswith("orders\t0.0\t3\t") for line in lines)


@pytest.mark.parametrize(
    "arguments", ["--once --interval 1", "--interval 1ms", "--interval x", "-F name", "-n 0"]
)
def test_bad_arguments(filled, arguments):
    done = filled.run("top", *arguments.split())
    assert done.returncode == 2


def test_a_cluster_that_is_not_there_is_an_error(shell):
    done = shell.process("top", "--once", "-b", f"127.0.0.1:{free_port()}")
    assert (done.returncode, done.stdout) == (3, b"")
    assert b"no node could be reached" in done.stderr


def test_a_cluster_that_is_not_there_is_waited_for_once(shell, monkeypatch):
    rounds, refresh = [], Sampler.refresh
    monkeypatch.setattr("logd.cli.top.watch._ASK_MS", 100)
    monkeypatch.setattr(Sampler, "refresh", lambda *given: rounds.append(1) or refresh(*given))
    done = shell.run("top", "--once", "-b", f"127.0.0.1:{free_port()}")
    assert (bool(done.returncode), len(rounds)) == (True, 1)


class Terminal:
    """The other end of a terminal of 100 columns and 30 lines."""

    def __init__(self):
        self.outer, self.inner = pty.openpty()
        fcntl.ioctl(self.inner, termios.TIOCSWINSZ, struct.pack("4H", 30, 100, 0, 0))

    def until(self, wanted):
        """What is written from now on, up to `wanted`."""
        seen, end_s = b"", time.monotonic() + 60
        while wanted not in seen:
            assert select.select([self.outer], [], [], max(end_s - time.monotonic(), 0))[0], seen
            assert time.monotonic() < end_s, seen[-3000:]
            seen += os.read(self.outer, 65_536)
        return seen


@contextmanager
def top_in_terminal(shell, *arguments):
    """Checks at its end that the terminal is as it was."""
    terminal = Terminal()
    before = termios.tcgetattr(terminal.inner)
    process = subprocess.Popen(
        [sys.executable, "-m", "logd", "top", "--interval", "200ms", *arguments],
        env={**shell.environ, "TERM": "xterm"},
        **dict.fromkeys(("stdin", "stdout", "stderr"), terminal.inner),
    )
    try:
        yield terminal, process
        assert b"Traceback" not in terminal.until(LEFT)
        process.wait(60)
        assert termios.tcgetattr(terminal.inner) == before
    finally:
        process.kill()
        process.wait()
        os.close(terminal.outer)
        os.close(terminal.inner)


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, -15)])
def test_a_signal_restores_the_terminal(filled, number, code):
    with top_in_terminal(filled) as (terminal, process):
        shown = terminal.until(b"SESSIONS")
        assert rb"a\u202e'$(id)" in shown
        assert "\u202e".encode() not in shown
        process.send_signal(number)
    assert process.returncode == code


def test_the_screen_survives_an_outage(shell, tmp_path):
    with (
        RealNode(tmp_path / "node") as node,
        top_in_terminal(shell, "-b", node.address) as (terminal, top),
    ):
        terminal.until(b"Nothing needs attention")
        node.kill()
        terminal.until(b"Node 1 is down")
        node.start()
        terminal.until(b"Nothing needs attention")
        os.write(terminal.outer, b"q")
    assert top.returncode == 0
