"""Where `run` cannot work, its error says what to use."""

import asyncio
import contextlib
import sys
import threading

import aiosqlite
import anyio.to_thread
import pytest
from logd_client import App

from logd.testing import run

CURE = r"MemoryCluster.*logd_node"


def from_a_thread(function):
    """Call it there, and return the errors. The wait keeps virtual time from running ahead."""
    errors = []

    def call():
        try:
            function()
        except RuntimeError as error:
            errors.append(str(error))

    thread = threading.Thread(target=call)
    thread.start()
    thread.join()
    return errors


async def test_in_an_async_test():
    with pytest.raises(RuntimeError, match=f"plain `def`.*{CURE}"):
        run(lambda _: asyncio.sleep(0))


async def query():
    async with aiosqlite.connect(":memory:") as database:
        await database.execute("SELECT 1")


@pytest.mark.filterwarnings("ignore::pytest.PytestUnhandledThreadExceptionWarning")
@pytest.mark.parametrize(
    "use",
    [
        lambda: asyncio.to_thread(int),
        lambda: asyncio.open_connection("127.0.0.1", 0),
        lambda: asyncio.start_server(print, "127.0.0.1", 0),
        lambda: asyncio.create_subprocess_exec(sys.executable, "-V"),
        # How FastAPI calls a `def` route.
        lambda: anyio.to_thread.run_sync(int),
        query,
    ],
    ids=["to_thread", "connection", "server", "subprocess", "anyio", "aiosqlite"],
)
def test_threads_sockets_and_subprocesses(use):
    before = set(threading.enumerate())
    with pytest.raises(RuntimeError, match=CURE):
        run(lambda _: use())
    for thread in set(threading.enumerate()) - before:
        thread.join(60)


def test_a_cleanup_that_waits_for_the_thread_too_ends_and_the_app_is_released():
    app, times = App("127.0.0.1:1"), []
    before = app._connection

    async def scenario(cluster):
        cluster.connect(app)
        loop, answered = asyncio.get_running_loop(), asyncio.Event()
        from_a_thread(lambda: loop.call_soon_threadsafe(answered.set))
        try:
            await answered.wait()
        finally:
            times.append(loop.time())
            await answered.wait()

    with pytest.raises(RuntimeError, match=CURE):
        run(scenario)
    assert times[0] < 100
    assert app._connection is before


def test_a_scenario_that_does_not_wait_for_its_thread_passes():
    async def scenario(cluster):
        loop = asyncio.get_running_loop()
        from_a_thread(lambda: loop.call_soon_threadsafe(int))
        await asyncio.sleep(130)
        return (await cluster.create_topic("t")).name

    assert run(scenario) == "t"


def test_a_blocking_app_in_a_thread():
    async def scenario(cluster):
        cluster.connect(app := App("127.0.0.1:1"))
        return from_a_thread(app.queue("q").counts)

    (error,) = run(scenario)
    assert "MemoryCluster" in error


def test_a_timeout_that_comes_before_the_threads_answer():
    with contextlib.ExitStack() as stack:
        ended = threading.Event()
        thread = threading.Thread(target=ended.wait)

        async def scenario(_):
            thread.start()
            stack.callback(thread.join)
            stack.callback(ended.set)
            await asyncio.wait_for(asyncio.Event().wait(), 5)

        with pytest.raises(TimeoutError, match=CURE):
            run(scenario)
