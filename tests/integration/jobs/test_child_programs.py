"""`process=True`: the programs that a task starts, and code that needs the main thread."""

import os
import signal

import pytest

from tests.integration.jobs import test_processes
from tests.integration.jobs.test_child_processes import (
    failure,
    have_ended,
    is_running,
    numbers_after,
)
from tests.integration.jobs.test_processes import WORKER
from tests.support.needs import need_linux

node, app, queue, python = (
    getattr(test_processes, name) for name in ("node", "app", "queue", "python")
)

PREFORK = r"""
import asyncio, multiprocessing, os, signal, sqlite3, subprocess, sys, threading, time
from logd_client import App

app = App()
task = app.queue(os.environ["QUEUE"]).task(process=True)
database, local, shared = sqlite3.connect(":memory:"), threading.local(), {}
QUIET = dict.fromkeys(["stdout", "stderr"], subprocess.DEVNULL)

app.on_start(lambda: setattr(local, "client", "connected"))

@app.on_start
async def note_loop():
    shared["loop"] = asyncio.get_running_loop()

def daemon():
    started = f"Popen(['sleep', '120'], start_new_session=True, **{QUIET})"
    script = f"from subprocess import Popen; print({started}.pid)"
    return int(subprocess.check_output([sys.executable, "-c", script], env={}))

@task
def scatter():
    grouped = subprocess.Popen(["timeout", "120", "sleep", "120"], **QUIET)
    nested = subprocess.Popen(
        ["sh", "-c", "setsid sleep 120 & echo $!; wait"],
        stdout=subprocess.PIPE,
        start_new_session=True,
    )
    pids = os.getpid(), grouped.pid, nested.pid, int(nested.stdout.readline()), daemon()
    print("started", *pids, flush=True)
    grouped.wait()

@task
def detach():
    return [os.getpid(), daemon()]

def give_up(*_):
    raise InterruptedError

@task
def alarm():
    signal.signal(signal.SIGALRM, give_up)
    signal.setitimer(signal.ITIMER_REAL, 0.05)
    try:
        time.sleep(120)
    except InterruptedError:
        signal.alarm(100)
        return "interrupted"

@task
def alarm_left():
    return signal.alarm(0)

@task
async def coroutine():
    got = asyncio.Event()
    asyncio.get_running_loop().add_signal_handler(signal.SIGUSR1, got.set)
    signal.raise_signal(signal.SIGUSR1)
    return await got.wait()

@task
def thread_bound():
    return [database.execute("select 1").fetchone()[0], local.client]

@task
def loops():
    shared_loop = asyncio.run_coroutine_threadsafe(asyncio.sleep(0, "shared"), shared["loop"])
    return [asyncio.run(asyncio.sleep(0, "own")), shared_loop.result(30)]

@task
def pool():
    os.setpgrp()
    with multiprocessing.get_context("fork").Pool(1) as workers:
        return workers.map(abs, [-1])
"""


@pytest.fixture
def worker(python, tmp_path):
    (tmp_path / "prefork.py").write_text(PREFORK)
    return lambda *options: python(*WORKER, "prefork", *options)


def test_no_descendant_outlives_a_stopped_run(worker, queue):
    need_linux("processes that adopt orphans")
    process = worker()
    for reason in ("time_limit", "cancelled", "attempts"):
        added = queue.add("scatter", time_limit=2 if reason == "time_limit" else None)
        pids = numbers_after("started", process.stdout)
        if reason == "cancelled":
            added.cancel()
        elif reason == "attempts":
            os.kill(pids[0], signal.SIGKILL)
        assert failure(added).reason == reason
        # They are gone before the job is answered, so that no retry meets them.
        assert not [pid for pid in pids if os.path.exists(f"/proc/{pid}")]
    queue.add("scatter")
    pids = numbers_after("started", process.stdout)
    process.kill()
    assert have_ended(pids)


def test_a_detached_program_outlives_a_child_that_exits_in_order(worker, queue):
    process = worker()
    child, detached = queue.add("detach").result(30)
    try:
        process.terminate()
        assert (process.wait(30), have_ended([child])) == (0, True)
        assert is_running(detached)
    finally:
        os.kill(detached, signal.SIGKILL)


def test_a_handler_has_the_main_thread(worker, queue):
    worker()
    expected = {
        "alarm": "interrupted",
        "alarm_left": 0,
        "coroutine": True,
        "thread_bound": [1, "connected"],
        "loops": ["own", "shared"],
        "pool": [1],
    }
    assert {name: queue.add(name).result(30) for name in expected} == expected
