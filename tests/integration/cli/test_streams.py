"""`logd` as a process: output that is slow or fails, terminals, and signals."""

from __future__ import annotations

import contextlib
import os
import pty
import select
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from logd_client import Admin

from tests.integration.cli.conftest import Shell
from tests.support.needs import compiled_only, need_linux

COUNT = 3_000
#: Several times what a pipe holds.
LINES = b"".join(b"%099d\n" % number for number in range(COUNT))
UNBUFFERED = {"PYTHONUNBUFFERED": "1"}
#: A signal waits for the work in hand, also on a busy machine.
LONG_GRACE = "from logd.cli.process import signals; signals.GRACE_SECONDS = 60"


@pytest.fixture(scope="module")
def topic(node: Shell) -> str:
    node.out("produce", "lines", stdin=LINES)
    return "lines"


@contextlib.contextmanager
def running(
    shell: Shell, line: str, *, first: str = "", env: dict[str, str] | None = None, **streams: Any
) -> Iterator[subprocess.Popen[bytes]]:
    """`logd LINE` in a process that runs the Python code `first` before it."""
    program = f"{first}\nfrom logd.__main__ import main\nmain()"
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, **streams}
    command = [sys.executable, "-c", program, *line.split()]
    with subprocess.Popen(command, env=shell.environ | (env or {}), **streams) as process:
        try:
            yield process
        finally:
            process.kill()


def committed(node: Shell, group: str) -> int:
    with Admin(node.environ["LOGD_BOOTSTRAP"]) as admin:
        return sum(admin.group_offsets(group).values())


def wait_for_output(stream: Any) -> None:
    assert select.select([stream], [], [], 30)[0]


def test_a_short_write_fails_and_is_not_committed(node: Shell, topic: str, tmp_path: Path) -> None:
    limit = f"import resource as r; r.setrlimit(r.RLIMIT_FSIZE, ({len(LINES) - 1},) * 2)"
    line = f"consume {topic} -g short -n {COUNT}"
    with (
        (tmp_path / "out").open("wb") as file,
        running(node, line, first=limit, env=UNBUFFERED, stdout=file) as process,
    ):
        assert process.communicate(timeout=30)[1] == b"logd: standard output: File too large\n"
    assert process.returncode == 1
    assert committed(node, "short") < COUNT


@pytest.mark.parametrize("env", [{}, UNBUFFERED])
def test_a_non_blocking_pipe_gets_everything(node: Shell, topic: str, env: dict[str, str]) -> None:
    need_linux("pipes of a chosen size")
    small = "import os, fcntl; os.set_blocking(1, False); fcntl.fcntl(1, fcntl.F_SETPIPE_SZ, 4096)"
    with running(node, f"consume {topic} -e", first=small, env=env) as process:
        assert process.communicate(timeout=30) == (LINES, b"")
    assert process.returncode == 0


@pytest.mark.parametrize("line", ["version", "--version", "--help", "cluster health"])
def test_a_full_disk_is_one_line_and_code_1(node: Shell, line: str) -> None:
    need_linux("/dev/full")
    with open("/dev/full", "wb") as full, running(node, line, stdout=full) as process:
        _, said = process.communicate(timeout=30)
    assert (process.returncode, said) == (1, b"logd: standard output: No space left on device\n")


def test_lost_messages_do_not_change_the_result(node: Shell, topic: str) -> None:
    need_linux("/dev/full")
    with (
        open("/dev/full", "wb") as full,
        running(node, f"consume {topic} -e -v", stderr=full) as process,
    ):
        assert process.communicate(timeout=30)[0] == LINES
    assert process.returncode == 0


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, -15)])
def test_an_interrupted_member_commits_exactly_what_it_printed(
    node: Shell, topic: str, number: signal.Signals, code: int
) -> None:
    with running(node, f"consume {topic} -g {number.name}", first=LONG_GRACE) as process:
        wait_for_output(process.stdout)
        process.send_signal(number)
        printed, said = process.communicate(timeout=30)
    assert (process.returncode, said) == (code, b"")
    assert printed == LINES[: 100 * committed(node, number.name)]


def test_a_member_that_nobody_reads_from_still_ends(node: Shell, topic: str) -> None:
    hurry = "from logd.cli.process import signals; signals.GRACE_SECONDS = 0.05"
    with running(node, f"consume {topic} -g stuck", first=hurry) as process:
        wait_for_output(process.stdout)
        process.send_signal(signal.SIGINT)
        assert process.wait(30) == 130
        assert committed(node, "stuck") <= process.communicate()[0].count(b"\n")


def test_process_one_handles_sigterm_before_it_loads_the_commands(shell: Shell) -> None:
    """Not every system grants a PID namespace. Without a handler the code would be -15."""
    as_init = """
import os, signal, sys
os.getpid = lambda: 1
def at_import(event, arguments):
    if event == "import" and arguments[0] == "logd.cli.main":
        signal.raise_signal(signal.SIGTERM)
sys.addaudithook(at_import)
"""
    with running(shell, "topic --help", first=as_init) as process:
        assert process.communicate(timeout=30) == (b"", b"")
    assert process.returncode == 143


@pytest.fixture
def terminal() -> Iterator[tuple[int, int]]:
    screen, device = pty.openpty()
    yield screen, device
    os.close(screen)
    os.close(device)


def shown_until(screen: int, last: bytes) -> str:
    shown = b""
    while last not in shown:
        wait_for_output(screen)
        shown += os.read(screen, 65536)
    return shown.decode()


@pytest.mark.parametrize(("options", "count"), [("-o -2", 2), ("-g waits -o latest", 0)])
def test_a_terminal_is_told_of_the_end(
    node: Shell, topic: str, terminal: tuple[int, int], options: str, count: int
) -> None:
    screen, device = terminal
    with running(node, f"consume {topic} {options}", stdout=device, stderr=device):
        *records, last = shown_until(screen, b"Ctrl-C").splitlines()
    assert len(records) == count
    assert last.startswith(f"end of {topic}; waiting for more")


def test_a_description_fits_the_terminal(
    node: Shell, topic: str, terminal: tuple[int, int]
) -> None:
    screen, device = terminal
    env = {"COLUMNS": "80", "NO_COLOR": "1"}
    with running(node, f"topic describe {topic}", env=env, stdout=device, stderr=device):
        shown = shown_until(screen, b"-c shows all")
    assert max(map(len, shown.splitlines())) <= 80
    assert set(node.out("topic", "describe", topic, "-s").decode().split()) <= set(shown.split())


def test_kafka_addresses_add_no_column_to_a_pipe(node: Shell, terminal: tuple[int, int]) -> None:
    screen, device = terminal
    with running(node, "cluster nodes", stdout=device, stderr=device):
        assert "KAFKA" in shown_until(screen, b"in service")
    assert node.out("cluster", "nodes").splitlines()[0].endswith(b"\tLAG")


def test_a_node_warns_of_the_slow_codec_and_a_small_disk(shell: Shell) -> None:
    unbuilt = "import sys; sys.modules['logd_wire._speed'] = None"
    env = {"LOGD__DISK__FREE_BYTES_MIN": str(2**60), "LOGD__LISTENERS__ADMIN": ""}
    env["LOGD__LISTENERS__KAFKA"] = env["LOGD__LISTENERS__AMQP"] = ""
    with running(shell, "serve --dev --port 0 -q", first=unbuilt, env=env) as process:
        wait_for_output(process.stdout)
        process.terminate()
        _, said = process.communicate(timeout=30)
    assert b"pure Python codec: the compiled one is missing" in said
    assert b"less than disk.free_bytes_min" in said


STALE = "m = sys.modules[NAME] = type(sys)(NAME); m.__file__ = 'old.so'"
BROKEN = (
    "from importlib.machinery import ExtensionFileLoader as L;"
    "load = L.create_module; L.create_module = lambda s, it: 1 / (it.name != NAME) and load(s, it)"
)


@compiled_only
@pytest.mark.parametrize(
    ("flaw", "reason"),
    [(STALE, b"old.so was built from older sources"), (BROKEN, b"division by zero")],
    ids=["stale", "broken"],
)
def test_a_node_serves_and_warns_without_its_compiled_produce_path(shell, flaw, reason) -> None:
    first = f"import sys; NAME = 'logd.native._compiled'; {flaw}"
    env = {f"LOGD__LISTENERS__{name}": "" for name in ("ADMIN", "KAFKA", "AMQP")}
    with running(shell, "serve --dev --port 0 -q", first=first, env=env) as process:
        wait_for_output(process.stdout)
        process.terminate()
        _, said = process.communicate(timeout=30)
    assert process.returncode == 0
    assert b"Python produce path: the compiled one does not load (" + reason in said
