"""`logd queue …` changes the jobs that it named, whatever happens while it asks."""

import contextlib
import os
import shlex
import subprocess
import sys

from tests.integration.cli.test_queues import app, cli, fail, queue
from tests.integration.cli.test_streams import shown_until, terminal

__all__ = ["app", "cli", "queue", "terminal"]


@contextlib.contextmanager
def asking(node, queue, terminal, line, code=0):
    """Yields the question. The answer is yes."""
    screen, device = terminal
    verb, *rest = shlex.split(line)
    command = [sys.executable, "-m", "logd", "queue", verb, queue.name, *rest]
    with subprocess.Popen(command, env=node.environ, stdin=device, stderr=device) as process:
        try:
            yield shown_until(screen, b"[y/N]")
            os.write(screen, b"y\n")
            assert process.wait(60) == code
        finally:
            process.kill()


def ids(queue, state):
    return sorted(job.id for job in queue.jobs(state))


def failing(queue, **errors):
    wanted = queue.counts().failed + len(errors)
    fail(queue, **errors)
    next(each for each in queue.events("start") if queue.counts().failed == wanted)


def test_failures_after_the_question_stay(node, queue, terminal):
    failing(queue, a="x", b="y")
    with asking(node, queue, terminal, "discard --where error~x") as question:
        assert "1 of 2 failed jobs" in question
        failing(queue, c="x")
    assert ids(queue, "failed") == ["b", "c"]
    with asking(node, queue, terminal, "purge --state failed") as question:
        assert "Discard 2 failed jobs" in question
        failing(queue, d="x")
    with asking(node, queue, terminal, "retry") as question:
        assert "Retry 1 failed job" in question
        failing(queue, e="x")
    assert (ids(queue, "waiting"), ids(queue, "failed")) == (["d"], ["e"])


def test_a_purge_leaves_jobs_that_arrive_or_end_meanwhile(node, queue, terminal):
    for name, delay in (("ends", None), ("waits", None), ("due", 3600)):
        queue.add("task", id=name, delay=delay)
    with asking(node, queue, terminal, "purge") as question:
        assert "2 waiting and 1 delayed" in question
        queue.get("ends").cancel()
        queue.get("due").reschedule(0)
        queue.add("task", id="new")
    assert [ids(queue, each) for each in ("waiting", "delayed", "failed")] == [
        ["new"],
        [],
        ["ends"],
    ]


def test_an_id_that_is_given_anew_is_not_discarded(node, queue, terminal):
    queue.add("old", id="a")
    with asking(node, queue, terminal, "discard a", code=1):
        queue.get("a").discard()
        queue.add("new", id="a")
    assert queue.get("a").name == "new"


def test_a_text_that_could_mean_two_jobs_changes_neither(cli, queue):
    queue.add_many([queue.job("plain"), queue.job("named", id="0-0", delay=3600)])
    cli("discard Q 0-0", code=1, says="--at 0-1 for the first")
    cli("discard Q 0-1", code=4, says="has the id '0-0'")
    cli("reschedule Q --at 0-1")
    cli("discard Q --at 0-0")
    with contextlib.closing(queue.take()) as messages:
        assert next(messages).name == "named"


def test_jobs_are_selected_by_their_data(cli, queue):
    queue.add_many(queue.job("task", {"user": name}, id=name) for name in ("ann", "bob"))
    assert cli("""jobs Q --where 'data~"user": "bob"' -F name""") == "bob\n"
