"""What the command line passes on arrives unchanged, or with a warning."""

from __future__ import annotations

import json

import pytest

from logd.cli.input.lines import split
from tests.integration.cli.test_queues import app, cli, queue

__all__ = ["app", "cli", "queue"]

NUMBERS = ["1.123456789012345678", "100.10", "1e-400", "12345678901234567890.5", "0.1", "9" * 30]


@pytest.mark.parametrize("encoding", ["utf-8", "utf-8-sig", "utf-16"])
def test_numbers_keep_their_digits_on_the_way_in_and_out(node, queue, cli, encoding):
    typed = f'{{"é": "1.10", "n": [{", ".join(NUMBERS)}]}}\r\n'
    cli("add Q pay -", stdin=typed.encode(encoding))
    assert node.out("consume", queue.name, "-e").decode() == "".join(typed.split()) + "\n"
    shown = node.out("queue", "show", queue.name, "0-0", "-F", "json")
    assert json.loads(shown, parse_float=str, parse_int=str)["data"]["n"] == NUMBERS
    assert f"- {NUMBERS[0]}\n" in cli("show Q 0-0 -F yaml")


@pytest.mark.parametrize("number", ["NaN", "1e400"])
def test_a_number_that_no_worker_reads_is_refused(queue, cli, number):
    cli(f"add Q pay '{{\"n\": {number}}}'", code=1, says="not JSON compliant")
    assert queue.counts().waiting == 0


def test_endless_input_for_a_job_is_refused(node, queue):
    with (
        open("/dev/zero", "rb") as endless,
        node.start("queue", "add", queue.name, "t", "-", stdin=endless.fileno()) as adding,
    ):
        _, said = adding.communicate(timeout=30)
    assert (adding.returncode, b"larger than 64 MiB" in said) == (2, True)


def test_exported_jobs_are_imported_with_a_warning(node, queue, cli):
    cli("add Q pay")
    done = node.run("produce", queue.name, "-J", stdin=node.out("consume", queue.name, "-e", "-J"))
    assert b"line 1" in done.stderr
    assert b"`logd backup` keeps the states" in done.stderr


def test_a_delimiter_is_found_across_chunks():
    assert list(split([b"a<", b"-", b">b<-", b"x<->"], b"<->", 10)) == [[b"a"], [b"b<-x"]]


@pytest.mark.parametrize("line", ["list", "list -F name", "describe G", "lag G", "delete G"])
def test_a_group_id_cannot_steer_the_terminal(node, line):
    group = "a\x1b[2J\nb" + line
    node.out("topic", "create", "steered", "--if-not-exists")
    node.out("group", "seek", group, "--topic", "steered", "--to", "start", "-y")
    done = node.run("group", *[group if word == "G" else word for word in line.split()])
    said = done.stdout + done.stderr
    assert (done.returncode, b"\x1b" in said, b"\nb" in said) == (0, False, False)
