"""`process=True` and `--reload`, with real processes and signals."""

import asyncio
import contextlib
import os
import re
import signal
import subprocess
import threading
from pathlib import Path

import pytest
from logd_client import JobFailedError, aio

from tests.integration.jobs import test_processes
from tests.integration.jobs.test_processes import WORKER, read_until
from tests.support.quorum import wait_for

node, app, queue, python = (
    getattr(test_processes, name) for name in ("node", "app", "queue", "python")
)

HEAVY = r"""
import asyncio, ctypes, dataclasses, logging, os, re, resource, subprocess, sys, time
from logd_client import App, Fail, Retry

resource.setrlimit(resource.RLIMIT_CORE, (0, 0))
app = App()
queue = app.queue(os.environ["QUEUE"])
task, hoard, calls = queue.task(process=True), [], []

def say(*words):
    os.write(1, " ".join(map(str, words)).encode() + b"\n")

@dataclasses.dataclass
class Point:
    x: int

class Declined(Exception):
    def __init__(self, code, *, card):
        super().__init__(f"code {code}")
        self.card = card

app.on_start(lambda: calls.append("start"))
app.on_stop(lambda: say("on_stop", os.getpid()))
app.before_job(lambda job: calls.append(job.name))

@task
def hold():
    say("holds", os.getpid())
    with open("gate") as gate:
        return gate.read()

@task
def spin():
    helper = subprocess.Popen(["sleep", "600"])
    say("spins", os.getpid(), helper.pid)
    re.match("(a+)+$", "a" * 99 + "!")

@task
def leak(mebibytes: int, lingers: bool = False):
    hoard.append(b"x" * (mebibytes << 20))
    time.sleep(600 if lingers else 0.12)
    return os.getpid()

@task
def segfault():
    ctypes.string_at(0)

@task
def pid():
    return os.getpid()

@queue.task
def in_thread():
    return os.getpid()

@task
async def move(point: Point, job) -> Point:
    if not job.failures:
        raise Retry(0)
    await job.progress(50)
    job.log("half way")
    logging.getLogger("shop").info("moving %s", point)
    assert not job.cancelled and calls == ["start", "move", "move"]
    return Point(point.x + 1)

@task
def decline(fails: bool):
    raise Fail("no") if fails else Declined(51, card="visa")

@task
def add_up(job):
    app.stop()
    return [pid.send().id, sum(child.result.x for child in job.children)]

@queue.task
def point(x: int) -> Point:
    return Point(x)

if "CALLBACKS" in os.listdir():
    queue.on_done(lambda job, result: say("done", repr(result)))
    queue.on_failed(lambda job, error: say("failed", repr(error), getattr(error, "card", "")))
"""


@pytest.fixture
def worker(python, tmp_path):
    (tmp_path / "heavy.py").write_text(HEAVY)
    os.mkfifo(tmp_path / "gate")
    return lambda *options: python(*WORKER, "heavy", *options)


def numbers_after(word, stream):
    line = next(line for line in stream if line.startswith(word))
    return [int(each) for each in line.split()[1:]]


def failure(added):
    with pytest.raises(JobFailedError) as caught:
        added.result(30)
    return caught.value


def is_running(pid):
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return False
    # A zombie has ended, unless only its main thread has.
    state = subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, check=False)
    return not state.stdout.startswith(b"Z") or b"l" in state.stdout


def have_ended(pids):
    wait_for(f"the end of the processes {pids}", lambda: not any(map(is_running, pids)), 30)
    return True


def test_a_handler_that_spins_leaks_or_segfaults_costs_only_its_own_job(worker, queue, tmp_path):
    process, neighbour = worker("--processes", "2", "--max-memory", "100MiB"), queue.add("hold")
    numbers_after("holds", process.stdout)
    spin, leak, segfault, behind = queue.add_many(
        [
            queue.job("spin", time_limit=0.2),
            queue.job("leak", {"mebibytes": 110, "lingers": True}),
            queue.job("segfault", attempts=2),
            queue.job("pid"),
        ]
    )
    assert failure(spin).reason == "time_limit"
    assert failure(leak).error == "ProcessError: the run has exceeded the memory limit of 100 MiB"
    assert failure(segfault).error == "ProcessError: the process was killed by SIGSEGV"
    assert behind.result(30) != process.pid
    (tmp_path / "gate").write_text("unharmed")
    assert neighbour.result(30) == "unharmed"
    totals = queue.counts().totals
    assert (totals.failed, totals.retried, totals.lost) == (3, 1, 0)


@pytest.mark.long
def test_a_child_is_replaced_after_its_jobs_or_above_its_memory(worker, queue):
    worker("--max-jobs", "3", "--max-memory", "140MiB")
    sizes = [0, 0, 0, 70, 70, 0]
    added = queue.add_many([queue.job("leak", {"mebibytes": size}) for size in sizes])
    pids = [each.result(30) for each in added]
    assert [pids.index(each) for each in pids] == [0, 0, 0, 3, 3, 5]
    assert have_ended(pids[:-1])


def test_a_run_in_a_child_is_like_any_other(worker, queue, node, tmp_path):
    (tmp_path / "CALLBACKS").touch()
    # The flag replaces this address in the child too.
    (tmp_path / "heavy.py").write_text(HEAVY.replace("App()", "App('unix:/dev/null/none')"))
    process = worker("-b", node.grpc)
    moved = queue.add("move", {"point": {"x": 1}})
    assert moved.result(30) == {"x": 2}
    history = [(each.kind, each.detail) for each in queue.get(moved.id, history=True).history]
    assert {("progress", "50"), ("log", "half way")} <= set(history)
    assert failure(queue.add("decline", {"fails": True})).reason == "rejected"
    error = failure(queue.add("decline", {"fails": False}))
    assert (error.error, "in decline" in error.traceback) == ("Declined: code 51", True)

    def add_up(): ...

    children = [queue.job("point", {"x": x}) for x in (3, 4)]
    sent, total = queue.task(add_up).after(*children).send().result(30)
    assert (queue.get(sent).name, total) == ("pid", 7)
    out, errors = process.communicate(timeout=30)
    assert (process.returncode, out.count("on_stop")) == (0, 2)
    assert out.startswith("done Point(x=2)\nfailed Fail('no') \nfailed Declined('code 51') visa\n")
    assert "INFO moving Point(x=1)" in errors
    assert "in decline" in errors


def test_a_cancel_or_the_workers_death_ends_a_child_and_its_children(worker, queue):
    process, added = worker(), queue.add("spin")
    pids = numbers_after("spins", process.stdout)
    added.cancel()
    assert failure(added).reason == "cancelled"
    assert have_ended(pids)
    queue.add("spin")
    pids = numbers_after("spins", process.stdout)
    process.kill()
    assert have_ended(pids)


@pytest.mark.long
def test_busy_processes_hold_no_leases_and_finish_although_all_get_a_signal(
    worker, queue, tmp_path
):
    process, running = worker("-c", "8", "--processes", "1"), queue.add("hold")
    (child,) = numbers_after("holds", process.stdout)
    assert queue.add("in_thread").result(30) == process.pid
    waiting = queue.add_many([queue.job("pid")] * 5)
    returns = (each for each in queue.events(since="start", timeout=30) if each.kind == "returned")
    assert any(queue.workers()[0].window <= 1 for _ in returns)
    with contextlib.closing(queue.take(5)) as messages:
        assert {next(messages).delivery_count for _ in waiting} == {1}
    for pid in (child, process.pid):
        os.kill(pid, signal.SIGTERM)
    read_until(process.stderr, "stopping")
    (tmp_path / "gate").write_text("finished")
    assert (running.result(30), process.wait(30)) == ("finished", 0)
    assert have_ended([child])


@pytest.fixture
def code(node, queue):
    page = (Path(__file__).parents[3] / "docs/jobs/workers.md").read_text()
    code = re.search(r"(?s)## Child processes.*?```python\n(.*?)```", page)[1]
    return code.replace("localhost:7171", node.grpc).replace('"numbers"', repr(queue.name))


def test_the_script_of_the_manual_runs(python, code, tmp_path):
    (tmp_path / "script.py").write_text(code)
    assert python("script.py").communicate(timeout=30)[0] == "168\n"


@pytest.mark.long
def test_a_script_without_its_guard_is_refused_and_sends_once(python, code, queue, tmp_path):
    (tmp_path / "script.py").write_text(code.replace('__name__ == "__main__"', "True"))
    errors = python("script.py").communicate(timeout=30)[1]
    assert 'put app.run() and send() under `if __name__ == "__main__":`' in errors
    assert queue.counts().totals.added == 1


def test_an_asyncio_app_replaces_the_children_of_a_task_declared_at_run_time(node, queue):
    async def work():
        async with aio.App(node.grpc) as app:
            task = app.queue(queue.name).task(process=True)(os.getpid)
            added = await task.send_many([{}] * 3)
            task.queue.on_done(lambda _, pid: pids.append(pid) or (len(pids) == 3 and app.stop()))
            await app.run(max_jobs=2)
            return [await each.result(30) for each in added]

    pids = []
    assert sorted(asyncio.run(work())) == sorted(pids)
    first, second, third = pids
    assert os.getpid() != first == second != third


def test_a_thread_is_told_of_its_time_limit_and_of_a_cancel(app, queue):
    @queue.task
    def watch(job):
        if job.id == "cancelled":
            queue.get(job.id).cancel()
        while not job.cancelled:
            threading.Event().wait(0.01)
        told.append(job.id)
        if len(told) == 2:
            app.stop()

    told = []
    late, cancelled = watch.options(time_limit=0.05).send(), watch.options(id="cancelled").send()
    app.run()
    assert [failure(late).reason, failure(cancelled).reason] == ["time_limit", "cancelled"]


def test_reload_survives_a_syntax_error_and_leaves_no_process(worker, queue, tmp_path):
    source, process = tmp_path / "heavy.py", worker("--reload")
    running, first = queue.add("hold"), numbers_after("holds", process.stdout)
    source.write_text("def (")
    read_until(process.stderr, "stopping when")
    (tmp_path / "gate").write_text("finished")
    assert running.result(30) == "finished"
    read_until(process.stderr, "SyntaxError")
    source.with_suffix(".new").write_text(HEAVY.replace("gate.read()", "gate.read().upper()"))
    source.with_suffix(".new").replace(source)
    running, second = queue.add("hold"), numbers_after("holds", process.stdout)
    process.send_signal(signal.SIGINT)
    read_until(process.stderr, "stopping when")
    (tmp_path / "gate").write_text("finished")
    assert (running.result(30), process.wait(30)) == ("FINISHED", 0)
    assert have_ended(first + second)


@pytest.mark.long
def test_the_worker_of_a_killed_supervisor_stops_in_order(worker, queue):
    process = worker("--reload")
    pids = [queue.add(name).result(30) for name in ("in_thread", "pid")]
    process.kill()
    assert have_ended(pids)
    assert process.stdout.read().count("on_stop") == 2


@pytest.mark.long
def test_a_stop_that_times_out_kills_the_children(worker, queue):
    process, _ = worker("--stop-timeout", "100ms"), queue.add("spin")
    pids = numbers_after("spins", process.stdout)
    process.terminate()
    assert process.wait(30) == 1
    assert have_ended(pids)
    assert next(queue.take()).failures == 0
