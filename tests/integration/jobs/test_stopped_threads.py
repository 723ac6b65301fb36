"""A run that is stopped counts until its threads end, and finished work is not repeated."""

import asyncio
import contextlib
import threading
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from multiprocessing import get_context

import pytest
from asgiref.sync import sync_to_async
from logd_client import Breaker, Fail, JobFailedError

from tests.integration.jobs import test_processes

node, app, queue = (getattr(test_processes, name) for name in ("node", "app", "queue"))


@contextlib.contextmanager
def working(app, **options):
    thread = threading.Thread(target=app.run, kwargs=options)
    thread.start()
    try:
        yield thread
    finally:
        app.stop()
        thread.join(30)


def failure(added):
    with pytest.raises(JobFailedError) as caught:
        added.result(30)
    return caught.value


class Charge:
    """Work in a thread that ends when the test says so."""

    def __init__(self):
        self.started, self.may_end, self.unwound = (threading.Event() for _ in range(3))
        self.has_ended = False

    def __call__(self):
        self.started.set()
        assert self.may_end.wait(30)
        self.has_ended = True


def in_own_pool(function):
    return asyncio.get_running_loop().run_in_executor(ThreadPoolExecutor(1), function)


WAYS = {
    "to_thread": asyncio.to_thread,
    "own pool": in_own_pool,
    "subtask": lambda function: asyncio.gather(asyncio.to_thread(function), asyncio.sleep(0)),
    "shielded": lambda function: asyncio.shield(asyncio.to_thread(function)),
    "sync_to_async": lambda function: sync_to_async(function, thread_sensitive=False)(),
}


@pytest.mark.parametrize("way", WAYS)
@pytest.mark.parametrize("stop", ["time_limit", "cancelled"])
def test_a_stopped_coroutine_keeps_its_key_until_its_thread_ends(app, tmp_path, way, stop):
    queue, charge, in_hook = app.queue(tmp_path.name, per_key=1), Charge(), []
    if stop == "time_limit":
        app.after_job(lambda job, error: in_hook.append(charge.has_ended))

    @queue.task
    async def book():
        try:
            await WAYS[way](charge)
        finally:
            charge.unwound.set()

    @queue.task
    async def look():
        return charge.has_ended

    first = book.options(key="a", time_limit=0.3 if stop == "time_limit" else None).send()
    second = look.options(key="a").send()
    with working(app, concurrency=4):
        assert charge.started.wait(30)
        if stop == "cancelled":
            first.cancel()
        assert charge.unwound.wait(30)
        # An answer for the first job would be sent before that of this one.
        assert look.options(key="b").send().result(30) is False
        state = queue.get(first.id).state
        charge.may_end.set()
        assert (state, failure(first).reason, second.result(30)) == ("leased", stop, True)
    assert in_hook.count(False) == (stop == "time_limit")


def test_a_pool_of_processes_takes_the_calls_of_a_coroutine(app, queue):
    @queue.task(time_limit=60)
    async def power():
        with ProcessPoolExecutor(1, get_context("spawn")) as pool:
            return await asyncio.get_running_loop().run_in_executor(pool, pow, 2, 5)

    with working(app):
        assert power.send().result(30) == 32


@pytest.mark.parametrize("is_coroutine", [False, True])
def test_a_worker_that_gives_up_keeps_the_lease_until_the_thread_ends(app, queue, is_coroutine):
    charge, lost = Charge(), []

    def function(job):
        charge()
        lost.append(job.lost)

    async def coroutine(job):
        await asyncio.to_thread(function, job)

    added = queue.task(name="book")(coroutine if is_coroutine else function).send()
    with working(app, stop_timeout=0) as thread:
        assert charge.started.wait(30)
    state = queue.get(added.id).state
    charge.may_end.set()
    assert (thread.is_alive(), state) == (False, "leased")
    with contextlib.closing(queue.take(timeout=30)) as messages:
        assert (next(messages).id, lost) == (added.id, [True])


def until_late(job):
    """Outlast the time limit without looking at `job.cancelled`."""
    while job._worker.now_ms() < job._run.stop_ms:
        threading.Event().wait(0.005)


@pytest.mark.parametrize(
    ("how", "runs"), [("returns", 1), ("blocks", 1), ("rejects", 1), ("raises", 2), ("looks", 2)]
)
def test_a_limit_that_has_stopped_nothing_repeats_nothing(app, queue, how, runs):
    ran = []

    def welcome(job):
        ran.append(how)
        until_late(job)
        if how in ("rejects", "raises"):
            raise Fail("no") if how == "rejects" else OSError
        return None if how == "looks" and job.cancelled else "sent"

    async def blocking(job):
        return welcome(job)

    handler = blocking if how == "blocks" else welcome
    added = queue.task(name="welcome", time_limit=0.02, attempts=2)(handler).send()
    with working(app):
        error = failure(added)
    assert (error.reason, len(ran), "not retried" in error.error) == ("time_limit", runs, runs == 1)


def test_a_breaker_does_not_send_finished_work_back(app, tmp_path):
    queue, ran = app.queue(tmp_path.name, breaker=Breaker(window=1, cooldown=0.05)), []

    @queue.task(time_limit=0.02)
    def welcome(job):
        ran.append(job.id)
        until_late(job)

    added = welcome.send_many([{}] * 2)
    with working(app):
        assert [failure(each).reason for each in added] == ["time_limit"] * 2
    assert len(ran) == 2
