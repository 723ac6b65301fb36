"""`logd queue events` and `workers`, and the synchronous client, on a real node."""

import contextlib
import json
import os
import signal
import socket
from pathlib import Path

import pytest

from tests.integration.cli.test_queues import app, cli, queue
from tests.support.needs import need_linux
from tests.support.quorum import wait_for

__all__ = ["app", "cli", "queue"]


def work_off(queue, **errors):
    for job_id, error in errors.items():
        queue.add("task", id=job_id)
        with contextlib.closing(queue.take()) as messages:
            message = next(messages)
            for percent in (0, 50, 100):
                message.progress(percent)
            message.log("one\n\x1b[2Jtwo")
            message.fail(error) if error else message.ack({"sent": True})


def is_asleep(process):
    stats = (each.read_text() for each in Path(f"/proc/{process.pid}/task").glob("*/stat"))
    with contextlib.suppress(FileNotFoundError, ProcessLookupError):
        return all(each.rpartition(") ")[2].startswith("S") for each in stats)
    return False


def test_a_second_process_follows_progress(node, queue):
    need_linux("/proc, which shows other processes")
    queue.add("first", delay=3600)
    with node.start("queue", "events", queue.name, "-J", "--kind", "added,progress") as process:
        try:
            assert json.loads(process.stdout.readline())["name"] == "first"
            work_off(queue, a="")
            lines = [json.loads(process.stdout.readline()) for _ in range(4)]
            # Python warns of a coroutine that Ctrl-C meets between its creation and its start.
            wait_for("the reader waits for more", lambda: is_asleep(process))
        finally:
            process.send_signal(signal.SIGINT)
        assert process.communicate(timeout=30) == (b"", b"")
    assert [line["data"] for line in lines] == [None, 0, 50, 100]
    assert process.returncode == 130


def test_events_are_replayed_filtered_and_continued(queue, cli):
    work_off(queue, a="", b="why")
    rows = [line.split("\t") for line in cli("events Q -e --job b -F wide").splitlines()]
    assert [row[1:5] for row in rows[-2:]] == [
        ["log", "b", "task", r"one\n\x1b[2Jtwo"],
        ["failed", "b", "task", "rejected: Fail: why"],
    ]
    last = json.loads(cli(f"events Q --since {rows[-2][5]} -n 1 -J"))
    assert (last["kind"], last["reason"], last["data"]) == ("failed", "rejected", "Fail: why")
    assert json.loads(cli("events Q --since -1h -e --kind done -J"))["data"] == {"sent": True}
    assert cli("events Q --since now -e") == ""


@pytest.mark.parametrize(
    ("line", "code", "says"),
    [
        ("events Q --kind finished", 2, "'finished' is none of added"),
        ("events Q --since soon", 2, "--since: 'soon' is not a time"),
        ("events Q --since 0badf00d_1.1", 2, "the whole cursor"),
        ("events Q --since 0badf00d_0", 1, "the cursor is not one of queue"),
        ("events missing", 4, "there is no queue 'missing'"),
        ("workers Q", 0, "has no workers"),
    ],
)
def test_mistakes_are_explained(cli, line, code, says):
    cli(line, code, says)


def test_workers_are_shown_with_host_process_and_jobs(queue, cli):
    queue.add("task", id="a\x1b")
    with contextlib.closing(queue.take()) as messages:
        message = next(messages)
        header, row = (line.split("\t") for line in cli("workers Q").splitlines())
        (listed,) = cli("workers Q -F json")
        message.ack()
    name = f"{socket.gethostname()}:{os.getpid()}"
    assert header == ["WORKER", "SESSION", "CONNECTED", "LEASED", "JOBS"]
    assert row == [name, listed["session"], "yes", "1", r"a\x1b"]
    assert (listed["name"], listed["jobs"]) == (name, ["a\x1b"])


def test_a_synchronous_stream_begins_at_its_call(queue):
    queue.add("before")
    stream = queue.events(timeout=0)
    queue.add("after")
    assert [event.name for event in stream] == ["after"]
