"""`logd queue …` on a real node."""

from __future__ import annotations

import base64
import contextlib
import json
import os
import shlex
import signal
import subprocess
import sys
import uuid

import pytest
from logd_client import App, Producer

from tests.integration.cli.test_completion import PATIENT
from tests.integration.cli.test_streams import shown_until, terminal
from tests.support.samples import sampled

__all__ = ["terminal"]


@pytest.fixture
def app(node):
    with App(node.environ["LOGD_BOOTSTRAP"]) as app:
        yield app


@pytest.fixture
def queue(node, app):
    name = f"q{uuid.uuid4().hex[:8]}"
    node.out("queue", "create", name)
    return app.queue(name)


@pytest.fixture
def cli(node, queue):
    """Runs `logd queue LINE`, in which Q is the queue; returns the output, parsed if it is JSON."""

    def run(line, code=0, says="", stdin=b""):
        words = [queue.name if word == "Q" else word for word in shlex.split(line)]
        done = node.run("queue", *words, stdin=stdin)
        assert (done.returncode, says in done.stderr.decode()) == (code, True), done.stderr
        return json.loads(done.stdout) if line.endswith("-F json") else done.stdout.decode()

    return run


def fail(queue, **errors):
    for job_id, error in errors.items():
        queue.add("task", id=job_id)
        with contextlib.closing(queue.take()) as messages:
            next(messages).fail(error)


def run_to_failure(app, queue, message):
    @queue.task(attempts=3)
    def charge(**_):
        raise TimeoutError(message)

    queue.on_failed(lambda *_: app.stop())
    app.run()


def test_dead_letters_are_listed_with_attempts_times_error_and_origin(app, queue, cli):
    cli("add Q charge --id order:1 --key ann")
    run_to_failure(app, queue, "no answer")
    header, row = (line.split("\t") for line in cli("jobs Q --state failed -F wide").splitlines())
    shown = dict(zip(header, row, strict=True))
    assert "2020" < shown.pop("FIRST-FAILURE") <= shown.pop("SINCE")
    assert shown == {
        **{"ID": "order:1", "NAME": "charge", "KEY": "ann", "FAILURES": "3", "LOSSES": "0"},
        **{"REASON": "attempts", "ERROR": "TimeoutError: no answer"},
        **{"QUEUE": queue.name, "PARTITION": "0", "OFFSET": "0"},
    }


def test_a_dead_letter_has_its_record_byte_for_byte_and_a_bounded_cause(node, app, queue, cli):
    value, headers = b'{ "cents":1.50 }\n', [("trace", b"\xfe"), ("trace", None)]
    with Producer(node.environ["LOGD_BOOTSTRAP"]) as producer:
        producer.send_and_wait(queue.name, value, key=b"\xff", headers=headers, timestamp=1234)
    run_to_failure(app, queue, "x" * 20_000 + "end")
    (job,) = queue.failed()
    assert job.record[:7] == (queue.name, 0, 0, b"\xff", value, tuple(headers), 1234)
    shown = cli("show Q 0-0 -F json")
    assert shown["record"]["payload"].encode() == value
    assert base64.b64decode(shown["record"]["key_base64"]) == b"\xff"
    assert (shown["reason"], shown["failures"], shown["data"]) == ("attempts", 3, {"cents": 1.5})
    assert shown["error"] == "TimeoutError: ".ljust(1024, "x")
    assert 1024 < len(shown["traceback"]) <= 7 * 1024
    kinds = " ".join(event["kind"] for event in shown["history"])
    assert kinds == "added leased retried leased retried leased failed"


def test_a_retry_by_condition_moves_its_jobs_once(queue, cli):
    fail(queue, a="Timeout", b="refused", c="ReadTimeout", d="Timeout")
    retry = "retry Q --where error~Timeout --limit 50 --rate 1000/s -F json"
    assert [cli(retry)["retried"], cli(retry)["retried"]] == [3, 0]
    assert {job["id"]: job["failures"] for job in cli("jobs Q -F json")} == dict.fromkeys("acd", 0)
    assert cli("jobs Q -n 2 -F name", says="more than 2") == "a\nc\n"
    assert cli("retry Q nope b -F json", 4, "no job 'nope'")["retried"] == 1
    cli("retry Q b", 1, "is waiting")


def test_a_queue_from_creation_to_deletion(node, queue, cli):
    cli("create Q", 4)
    cli("create Q --if-not-exists")
    assert cli("add Q mail -", stdin=b'{"to": 1}') == "0-0\n"
    for is_duplicate in (False, True):
        added = cli("add Q mail --id a --delay 1h --priority 2 -F json")
        assert added == {"queue": queue.name, "id": "a", "deduplicated": is_duplicate}
    job = cli("show Q a -F json")
    assert (job["priority"], job["due_ms"] - job["history"][0]["at_ms"]) == (2, 3_600_000)
    cli("pause Q")
    node.out("topic", "create", "stream", "--if-not-exists")
    assert f"{queue.name}\t1\t0\t1\t0\t0\t0\tyes\t0\t0" in cli("list").splitlines()
    assert "stream" not in cli("list")
    cli("resume Q")
    assert cli("describe Q -F json")["paused"] is False
    assert cli("discard Q 0-0 -F json")["discarded"] == 1
    cli("discard Q 0-0", 4, "is gone")
    fail(queue, dead="why")
    assert cli("purge Q -F json")["discarded"] == 1
    assert cli("purge Q -s failed -F json")["discarded"] == 1
    cli("delete Q")
    cli("delete Q", 4)
    cli("delete Q --if-exists")


def test_wrong_input_is_named_and_changes_nothing(node, queue, cli):
    node.out("topic", "create", "stream", "--if-not-exists")
    fail(queue, a="why")
    before = queue.counts(), node.out("topic", "list")
    for line, code, says in [
        (f"add {queue.name}x task", 4, f"did you mean '{queue.name}'"),
        ("add Q task {a:1}", 2, "not JSON"),
        ("add Q task [1]", 2, "not a JSON object"),
        ("""add Q '{"a": 1}'""", 2, "TASK"),
        ("add Q task --delay soon", 2, "--delay"),
        ("add Q task --id ''", 2, "1 to 255 bytes"),
        ("add stream task", 1, "not a queue"),
        ("delete stream", 1, "not a queue"),
        ("create stream --if-not-exists", 1, "not a queue"),
        ("create new -c queue=false", 2, "topic create"),
        ("create new -c rate=5/s", 2, "queue.rate?"),
        ("add Q task --priority 9999999", 2, "to 2097152"),
        ("jobs Q --state dead", 2, "failed"),
        ("show Q 7-0", 4, "no job"),
        ("discard Q ''", 2, "not a job id"),
        ("purge Q -s failed -s leased", 2, "leased"),
        ("retry Q a --limit 1", 2, "either"),
        ("retry Q --rate 0/s", 2, "not a rate"),
        *((f"retry Q --where '{text}'", 2, "FIELD~TEXT") for text in ("", "x=1", "id!=b", "id==a")),
        ("retry Q --where error~", 2, "every job"),
    ]:
        cli(line, code, says)
    assert (queue.counts(), node.out("topic", "list")) == before


def test_the_text_of_a_job_cannot_steer_a_terminal(node, app, queue, cli):
    text = "\x1b[2J\x9b\x07\u202e\r"
    with Producer(node.environ["LOGD_BOOTSTRAP"]) as producer:
        value = json.dumps({text: "\ud800"})
        producer.send_and_wait(queue.name, value, key=text, headers={"logd-id": text, text: text})
        run_to_failure(app, queue, text)
        for value in (text, "NaN", "[" * 400 + "]" * 400, None):
            producer.send_and_wait(queue.name, value, headers={"logd-name": text})
    for command in ("jobs Q", "jobs Q -s failed", "show Q 0-0"):
        for form in ("table", "wide", "json", "yaml", "name"):
            shown = cli(f"{command} --format {form}")
            assert shown.replace("\n", "").replace("\t", "").isprintable(), (command, form)
    assert cli("show Q 0-0 -F json")["id"] == text
    assert [job["data"] for job in cli("jobs Q -F json")] == [None] * 4


@pytest.mark.parametrize(
    "line", sampled(["purge {} -s failed", "retry {}", "discard {} a", "delete {}"], 1)
)
def test_a_terminal_is_asked_first(node, queue, terminal, line):
    fail(queue, a="why")
    screen, device = terminal
    os.write(screen, b"n\n")
    with node.start("queue", *line.format(queue.name).split(), stdin=device) as process:
        assert b"[y/N]" in process.communicate(timeout=30)[1]
    assert (process.returncode, queue.counts().failed) == (130, 1)


def test_cancelling_a_flow_asks_with_its_jobs_in_each_queue(node, app, queue, cli, terminal):
    other = app.queue(f"{queue.name}-parts")
    parts = [other.job("part"), other.job("part"), queue.job("part", id="leaf")]
    (root,) = queue.add_many([queue.job("total", id="root").after(*parts)])
    screen, device = terminal
    os.write(screen, b"n\n")
    with node.start("queue", "cancel", queue.name, "root", "--flow", stdin=device) as process:
        asked = process.communicate(timeout=30)[1].decode()
    counts = f"(2 in {queue.name}, 2 in {other.name})?"
    assert f"Cancel 4 jobs of the flow of 'root' in {queue.name} {counts}" in asked
    cli("cancel Q root nope --flow", 4, "no job 'nope'")
    assert cli(f"cancel Q --at 0-{root.offset} --flow -F json")["cancelled"] == 4
    assert (queue.counts().failed, other.counts().failed) == (2, 2)


def test_a_slow_retry_shows_progress_and_can_be_interrupted(node, queue, terminal):
    fail(queue, a="why", b="why")
    screen, device = terminal
    command = [sys.executable, "-m", "logd", "queue", "retry", queue.name, "--rate=1/h", "-y"]
    with subprocess.Popen(command, env=node.environ, stderr=device) as process:
        try:
            shown_until(screen, b"1 of 2 jobs retried")
        finally:
            process.send_signal(signal.SIGINT)
        shown_until(screen, b"stopped after 1 job")
    assert (process.returncode, [job.id for job in queue.failed()]) == (130, ["b"])


@pytest.mark.long
def test_watching_shows_rates_and_ends_with_its_reader(node, queue):
    with node.start("queue", "stats", queue.name, "--watch", "--timeout=30") as process:
        header = process.stdout.readline().split()
        queue.add("task")
        row = next(line.split() for line in process.stdout if line.startswith(b"1\t"))
        process.stdout.close()
        assert process.stderr.read() == b""
    assert 0 < float(row[header.index(b"ADDED/S")]) <= 1


@pytest.mark.long
def test_queues_and_failed_jobs_are_completed(node, queue):
    fail(queue, **{"$(a b)": "why", "mail-1": "why"})
    for words, offers in (([queue.name[:-1]], [queue.name]), ([queue.name, ""], ["mail-1", "0-0"])):
        asking = {"COMP_WORDS": "\n".join(["logd", "queue", "retry", *words])}
        asking |= {"COMP_CWORD": str(2 + len(words)), "_LOGD_COMPLETE": "complete_bash"}
        shown = subprocess.check_output([sys.executable, "-c", PATIENT], env=node.environ | asking)
        assert shown.decode().split() == offers


def test_exchanges_are_listed_and_shown(node, queue):
    listed = json.loads(node.run("exchange", "list", "-F", "json").stdout)
    assert {"": "direct", "amq.match": "headers"}.items() <= {
        e["name"]: e["type"] for e in listed
    }.items()
    shown = node.run("exchange", "show", "amq.default").stdout.decode()
    assert [queue.name, "queue", queue.name, "-"] in [line.split() for line in shown.splitlines()]
    missing = node.run("exchange", "show", "missing")
    assert (missing.returncode, b"logd exchange list" in missing.stderr) == (4, True)
