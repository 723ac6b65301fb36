"""What a worker does about the threads of its handlers: Django's connections, and the exit."""

import asyncio
import contextvars
import os
import re
import threading
import time
from pathlib import Path

import pytest
from logd_client import JobFailedError
from logd_client._jobs import slots

from tests.integration.jobs import test_processes
from tests.integration.jobs.test_processes import WORKER, read_until

node, app, queue, python = (
    getattr(test_processes, name) for name in ("node", "app", "queue", "python")
)

DJANGO = """
import asyncio, django
from asgiref.sync import sync_to_async
from django.conf import settings
from django.db import connection
from shop import app, queue

database = {"ENGINE": "django.db.backends.sqlite3", "NAME": "db.sqlite3"}
settings.configure(DATABASES={"default": database})
django.setup()

def query_and_break():
    with connection.cursor() as cursor:
        cursor.execute("select 1")
    connection.connection.close()
    return True

queue.task(name="function")(query_and_break)
queue.on_done(lambda job, result: print(query_and_break(), flush=True))

@queue.task
async def orm():
    return await sync_to_async(query_and_break)()

queue.task(name="decorated")(lambda: orm())

@queue.task
async def to_thread():
    return await asyncio.to_thread(query_and_break)
"""

STUBBORN = """
import asyncio, atexit, contextlib, multiprocessing, os, threading, time
from concurrent.futures import ThreadPoolExecutor
from shop import app, queue

pool = ThreadPoolExecutor()
atexit.register(print, "exit functions")

@queue.task
async def linger(finishes: bool = False, blocks: bool = False):
    threading.Thread(target=time.sleep, args=[300]).start()
    multiprocessing.get_context("spawn").Process(target=time.sleep, args=[300]).start()
    pool.submit(time.sleep, 300)
    waiting = asyncio.create_task(asyncio.to_thread(time.sleep, 300))
    await asyncio.sleep(0)
    os.write(1, b"started\\n")
    time.sleep(300 * blocks)
    if not finishes:
        await waiting
"""


def test_a_broken_connection_of_django_outlives_no_job(python, queue, tmp_path):
    (tmp_path / "site_jobs.py").write_text(DJANGO)
    added = queue.add_many(
        queue.job(name) for name in ["function", "orm", "decorated", "to_thread"] * 2
    )
    worker = python(*WORKER, "site_jobs:app")
    assert [each.result(30) for each in added] == [True] * 8
    worker.terminate()
    assert worker.communicate(timeout=30)[0] == "True\n" * 8


COMMAND = (*WORKER, "stubborn:app", "--stop-timeout", "200ms")
PROGRAM = ("-c", "import stubborn; stubborn.app.run(stop_timeout=0.2)")


@pytest.mark.parametrize(
    ("command", "data", "code"),
    [
        (COMMAND, {}, 1),
        pytest.param(PROGRAM, {}, 1, marks=pytest.mark.long),
        pytest.param(COMMAND, {"finishes": True}, 0, marks=pytest.mark.long),
        pytest.param(COMMAND, {"blocks": True}, 1, marks=pytest.mark.long),
    ],
)
def test_no_thread_or_process_of_a_handler_outlasts_the_stop_timeout(
    python, queue, tmp_path, *, command, data, code
):
    (tmp_path / "stubborn.py").write_text(STUBBORN)
    queue.add("linger", data)
    worker = python(*command)
    read_until(worker.stdout, "started")
    worker.terminate()
    # The pipes stay open while the child lives.
    assert worker.communicate(timeout=30)[0] == "exit functions\n"
    assert worker.returncode == code
    assert queue.counts().leased == 0


def test_hooks_run_in_the_thread_of_a_function_and_the_task_of_a_coroutine(app, queue):
    places, mark = [], contextvars.ContextVar("mark")

    def note(*_):
        places.append(
            (threading.current_thread(), asyncio._get_running_loop() and asyncio.current_task())
        )

    app.before_job(note)
    app.after_job(note)

    @app.before_job
    async def set_mark(job):
        mark.set(job.name)

    @app.around_job
    def around(job):
        note()
        yield
        note()

    @queue.task
    def function():
        note()
        return mark.get()

    @queue.task
    async def coroutine():
        note()
        app.stop()
        return mark.get()

    added = queue.add_many([function.job(), coroutine.job()])
    app.run()
    assert [each.result(30) for each in added] == ["function", "coroutine"]
    assert places == [places[0]] * 5 + [places[5]] * 5
    assert places[0][0] is not threading.current_thread() is places[5][0]


def test_a_function_that_runs_alone_gets_a_moment_to_finish_all_jobs(app, queue, monkeypatch):
    monkeypatch.setattr(slots, "_ALONE_S", 60)

    @queue.task
    def where():
        # Lets the loop run.
        time.sleep(0.002)
        return threading.get_ident()

    *added, _ = queue.add_many([*[where.job()] * 6, queue.task(app.stop).job()])
    app.run(32)
    assert len({each.result(30) for each in added}) == 1


def test_an_exit_from_any_thread_leaves_the_worker_running(app, queue):
    def leave():
        raise SystemExit(os.EX_OK)

    @queue.task
    async def in_thread():
        loop = asyncio.get_running_loop()
        # Neither belongs to a job: a new thread has an empty context.
        for callback in (leave, loop.stop):
            stranger = threading.Thread(target=loop.call_soon_threadsafe, args=[callback])
            stranger.start()
            stranger.join()
        await asyncio.create_task(asyncio.to_thread(leave))

    failing, last = queue.add_many([in_thread.job(), queue.task(app.stop).job()])
    app.run()
    assert last.result(30) is None
    with pytest.raises(JobFailedError, match=r"attempts.*SystemExit"):
        failing.result(30)


def test_the_example_of_the_manual_runs(node):
    page = (Path(__file__).parents[3] / "docs/jobs/workers.md").read_text()
    code, names = re.search(r"(?s)## Hooks.*?```python\n(.*?)```", page)[1], {}
    exec(code.replace("localhost:7171", node.grpc), names)
    names["app"].close()
    assert list(names["seconds"]) == ["sweep"]
