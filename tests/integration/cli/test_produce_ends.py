"""`produce` that cannot send everything says exactly which lines are in the topic."""

from __future__ import annotations

import asyncio
import io
import json
import signal
import subprocess

import pytest
from logd_client import Admin, Consumer, Producer, aio
from logd_wire.errors import ConfigError, RecordTooLargeError

from logd.cli.actions.record_sender import Sender
from logd.cli.input.record_parser import Parser, Recipe
from tests.integration.cli.conftest import Shell
from tests.integration.cli.test_streams import LONG_GRACE, running

BAD_LINES = {
    "unfit": (b"oops", 1),
    "partition": (b"9 1 v", 4),
    "time": (b"0 " + b"9" * 30 + b" v", 1),
    "large": (b"0 1 " + b"v" * (2**20 + 1), 1),
    "endless": (b"0 1 " + b"v" * 2**21, 1),
}


@pytest.mark.parametrize("topic", BAD_LINES)
def test_everything_before_a_bad_line_is_sent(node: Shell, topic: str) -> None:
    bad, code = BAD_LINES[topic]
    data = b"\n" + b"0 1 good\n" * 999 + bad + b"\n0 1 last\n"
    command = ("produce", topic, "-f", "%p %T %v")
    done = node.run(*command, stdin=data)
    summary, extent, error = done.stderr.decode().splitlines()
    assert done.returncode == code
    assert summary.startswith("999 records")
    assert extent == f"logd: lines 1 to 1000 are in {topic}; --skip 1000 continues from there"
    assert error.startswith("logd: line 1001: ")
    node.out(*command, "--skip", "1000", stdin=data.replace(bad, b"0 1 mended"))
    assert node.out("consume", topic, "-e") == b"good\n" * 999 + b"mended\nlast\n"


def test_lines_that_the_node_refuses_are_named(node: Shell) -> None:
    node.out("topic", "create", "keyed", "-c", "cleanup.policy=compact")
    done = node.run("produce", "keyed", "-K", ":", "-F", "json", stdin=b"a:1\n\nx\ny\nb:2\nz\n")
    summary = json.loads(done.stdout)
    assert (done.returncode, summary["records"], summary["bytes"]) == (1, 2, 6)
    assert summary["refused_lines"] == [[3, 4], [6, 6]]
    assert b"lines 1 to 6 are in keyed, except lines 3 to 4, 6: refused\n" in done.stderr
    assert node.out("consume", "keyed", "-e") == b"1\n2\n"


def test_a_warning_comes_once_and_raw_keeps_the_bytes(node: Shell) -> None:
    done = node.run("produce", "gaps", stdin=(b"x" * 999 + b"\n\n") * 300)
    assert done.stderr.count(b"empty lines") == 1
    node.out("produce", "raw", "-K", ":", "--raw", stdin=b"a:1\r\n\n")
    assert node.out("consume", "raw", "-e") == b"1\r\n\n"


def test_nothing_is_stored_of_a_file_that_stops_being_text(node: Shell, tmp_path) -> None:
    (file := tmp_path / "rows").write_bytes(b"tea\n" * 100_000 + "café\n".encode("cp1252"))
    node.out("topic", "create", "legacy")
    done = node.run("produce", "legacy", "-l", str(file))
    assert done.returncode == 1
    assert b"line 100001 is not UTF-8 text" in done.stderr and b"--raw" in done.stderr
    assert node.out("consume", "legacy", "-e") == b""


@pytest.mark.parametrize(("number", "code"), [(signal.SIGINT, 130), (signal.SIGTERM, -15)])
def test_counts_are_exact_after_a_signal(node: Shell, number: signal.Signals, code: int) -> None:
    line = f"produce {number.name} -F json"
    with running(node, line, first=LONG_GRACE, stdin=subprocess.PIPE) as process:
        assert process.stdin is not None and process.stdout is not None
        # Far more than a pipe holds: the command is busy sending when this returns.
        process.stdin.write(b"123456789\n" * 50_000)
        process.stdin.flush()
        process.send_signal(number)
        summary = json.loads(process.stdout.read())
        assert process.wait(20) == code
    stored = node.out("consume", number.name, "-e").count(b"\n")
    assert summary["records"] == summary["last_line"] == stored > 0


def test_ctrl_c_while_answers_are_counted_loses_none(node: Shell) -> None:
    node.out("topic", "create", "counted", "-c", "cleanup.policy=compact")
    chunks = Parser(Recipe(key_delimiter=b":"), pytest.fail).chunks(io.BytesIO(b"a:1\nx\nb:2\n"))
    sender = Sender(
        Producer(node.environ["LOGD_BOOTSTRAP"]),
        "counted",
        rate_per_second=0,
        on_progress=lambda *_: None,
        on_refused=lambda *_: signal.raise_signal(signal.SIGINT),
    )
    with pytest.raises(KeyboardInterrupt):
        sender.run(chunks)
    sender.finish(5)
    assert (sender.sent.records, sender.refused) == (2, [2])


def test_python_clients_use_the_address_of_the_shell(
    node: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    address = node.environ["LOGD_BOOTSTRAP"]
    monkeypatch.setenv("LOGD_BOOTSTRAP", "no:port")
    for client in (Admin, Consumer, Producer, aio.Admin, aio.Consumer, aio.Producer):
        with pytest.raises(ConfigError, match="in LOGD_BOOTSTRAP"):
            client.from_config({})
    Admin(address).close()
    monkeypatch.setenv("LOGD_BOOTSTRAP", address)
    with Producer() as producer:
        producer.send_and_wait("from-python", b"v")
    assert node.out("consume", "from-python", "-e") == b"v\n"


def test_asyncio_hands_over_what_precedes_a_refused_record(node: Shell) -> None:
    async def main() -> None:
        taken: list[aio.AsyncBulkDelivery] = []
        async with aio.Producer(node.environ["LOGD_BOOTSTRAP"]) as producer:
            with pytest.raises(RecordTooLargeError):
                await producer.send_many("partly", [b"a", bytes(2**21)], on_partial=taken.append)
            assert [each.offset for each in await taken[0]] == [0]

    asyncio.run(main())
