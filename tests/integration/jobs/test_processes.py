"""`logd worker run` and threads, with real processes and signals."""

import contextlib
import os
import signal
import subprocess
import sys
import threading

import pytest
from logd_client import App, JobFailedError

from logd.testing import serve

MODULE = """
import os, signal, sys, time
from logd_client import App

app = App(session_timeout_ms=int(os.environ["TIMEOUT_MS"]))
queue = app.queue(os.environ["QUEUE"])

@queue.task
def hold(job):
    os.write(1, b"started\\n")
    if job.delivery_count == 1:
        sys.stdin.buffer.raw.read(1)
        os.write(1, f"lost {job.lost}\\n".encode())
    return job.delivery_count

@queue.task
def fork():
    if not (child := os.fork()):
        sum(range(500_000))  # long enough for gRPC's fork handlers to abort the child
        signal.raise_signal(signal.SIGTERM)
        os._exit(0)
    return os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])

@queue.task
def interrupt():
    os.write(1, b"started\\n")
    sys.stdin.buffer.raw.read(1)
    signal.raise_signal(signal.SIGTERM)
    sys.stdin.buffer.raw.read(1)

@queue.task
async def block(seconds, job):
    time.sleep(seconds)
    return [job.delivery_count, job.lost]
"""


@pytest.fixture(scope="module")
def node():
    with serve() as served:
        yield served


@pytest.fixture
def app(node):
    with App(node.grpc) as made:
        yield made


@pytest.fixture
def queue(app, tmp_path):
    return app.queue(tmp_path.name)


@pytest.fixture
def python(node, queue, tmp_path):
    (tmp_path / "shop.py").write_text(MODULE)

    def start(*arguments, timeout_ms=30_000):
        own = {"LOGD_BOOTSTRAP": node.grpc, "QUEUE": queue.name, "TIMEOUT_MS": str(timeout_ms)}
        pipes = dict.fromkeys(("stdin", "stdout", "stderr"), subprocess.PIPE)
        child = subprocess.Popen(
            [sys.executable, *arguments], cwd=tmp_path, env=os.environ | own, text=True, **pipes
        )
        stack.enter_context(child)
        stack.callback(child.kill)
        return child

    with contextlib.ExitStack() as stack:
        yield start


WORKER = ("-P", "-m", "logd", "worker", "run")


def read_until(stream, text):
    assert any(text in line for line in stream)


def test_a_signal_lets_the_running_job_finish(python, queue):
    """The result reaches another process."""
    running, _ = queue.add("hold"), queue.add("hold")
    worker = python(*WORKER, "shop:app")
    read_until(worker.stdout, "started")
    worker.terminate()
    read_until(worker.stderr, "stopping")
    worker.stdin.close()
    assert (running.result(30), worker.wait(30)) == (1, 0)
    assert next(queue.take()).delivery_count == 1


@pytest.mark.long
def test_a_second_signal_gives_up_a_blocked_thread(python, queue):
    queue.add("hold")
    worker = python(*WORKER, "shop:app")
    read_until(worker.stdout, "started")
    worker.send_signal(signal.SIGINT)
    read_until(worker.stderr, "stopping")
    worker.send_signal(signal.SIGINT)
    assert worker.wait(30) == 1
    assert next(queue.take()).delivery_count == 2


@pytest.mark.essential
def test_the_jobs_of_a_killed_worker_reach_another(python, queue):
    """Nothing is settled before its handler has returned."""
    added = queue.add_many([queue.job("hold")] * 10)
    worker = python(*WORKER, "shop:app", "-c", "10", timeout_ms=2000)
    for _ in added:
        read_until(worker.stdout, "started")
    worker.kill()
    with contextlib.closing(queue.take(10)) as messages:
        again = [next(messages) for _ in added]
    assert [(each.id, each.delivery_count) for each in again] == [(each.id, 2) for each in added]


@pytest.mark.long
def test_a_blocked_loop_keeps_its_job_and_a_frozen_process_loses_it(python, queue):
    worker = python(*WORKER, "shop:app", "-c", "2", timeout_ms=2000)
    assert queue.add("block", {"seconds": 5}).result(30) == [1, False]
    added = queue.add("hold")
    read_until(worker.stdout, "started")
    worker.send_signal(signal.SIGSTOP)
    for message in queue.take():
        message.retry(counts=False)
        break
    worker.send_signal(signal.SIGCONT)
    # The same worker runs it again, beside the lost run.
    assert added.result(30) == 2
    worker.stdin.close()
    read_until(worker.stdout, "lost True")


@pytest.mark.long
@pytest.mark.parametrize(
    ("arguments", "cure"),
    [
        (["shop.py"], "as shop.jobs:app"),
        (["shoq.jobs:app"], "no module 'shoq'"),
        (["shop:queue"], "use shop:app"),
        (["shop", "--queue", "other"], "no tasks for queue 'other'"),
    ],
)
def test_a_wrong_target_names_the_cure(python, arguments, cure):
    worker = python(*WORKER, *arguments)
    assert cure in worker.stderr.read()
    assert worker.wait() == 2


def test_an_app_made_at_import_works_in_a_forked_child(python):
    script = """
import os, shop
if not os.fork():
    print(shop.hold.options(id="a").send().deduplicated, flush=True)
    os._exit(0)
print(os.wait()[1], shop.hold.options(id="a").send().deduplicated)
"""
    out, errors = python("-c", script).communicate(timeout=30)
    assert out == "False\n0 True\n", errors


def test_functions_block_side_by_side_in_as_many_threads_as_the_concurrency(app, queue):
    barrier = threading.Barrier(5, timeout=30)

    @queue.task
    def meet():
        barrier.wait()
        return threading.get_ident()

    @queue.task
    async def stop():
        app.stop()

    added = queue.add_many([*[meet.job()] * 20, stop.job()])
    app.run(concurrency=5)
    assert len({each.result(30) for each in added[:-1]}) == 5


def test_a_process_that_a_handler_has_forked_lives_until_sigterm(python, queue):
    added = queue.add_many([queue.job("fork")] * 30)
    python(*WORKER, "shop:app")
    assert {each.result(30) for each in added} == {-signal.SIGTERM}


def test_a_coroutine_may_not_block_its_worker_on_a_result(app, queue):
    @queue.task
    async def wait():
        app.stop()
        return queue.add("wait").result(1)

    added = wait.send()
    app.run(concurrency=2)
    with pytest.raises(JobFailedError, match="to_thread"):
        added.result(30)


def test_a_signal_that_reaches_another_thread_wakes_the_idle_loop(python, queue):
    queue.add("interrupt")
    worker = python(*WORKER, "shop:app", "--stop-timeout", "1ms")
    read_until(worker.stdout, "started")
    assert queue.counts().leased == 1
    os.write(worker.stdin.fileno(), b"x")
    assert worker.wait(30) == 1
