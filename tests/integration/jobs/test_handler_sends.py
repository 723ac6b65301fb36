"""A job is done only when what its handler has sent is stored."""

import asyncio

import pytest
from logd_client import Admin, JobFailedError

from tests.integration.jobs import test_processes
from tests.integration.jobs.scenes import counts, in_memory, results

node, app, queue, python = (
    getattr(test_processes, name) for name in ("node", "app", "queue", "python")
)

FORWARDING = """
import asyncio, contextlib, os
from concurrent.futures import ThreadPoolExecutor
from logd_client import App, LogdError, Producer, fixed

app, producer = App(), Producer()
queue = app.queue(os.environ["QUEUE"])

def function(job, keyed_from: int, checks: bool = False):
    sent = producer.send("keyed", "v", key="k" if job.delivery_count >= keyed_from else None)
    if checks:
        with contextlib.suppress(LogdError):
            sent.result()
    return job.delivery_count

async def coroutine(job, keyed_from: int, checks: bool = False):
    return function(job, keyed_from, checks)

async def executor(job, keyed_from: int, checks: bool = False):
    pool = ThreadPoolExecutor(1) if job.delivery_count == 2 else None
    return await asyncio.get_running_loop().run_in_executor(pool, function, job, keyed_from, checks)

for kind, options in {"plain": {}, "timed": {"time_limit": 60}, "child": {"process": True}}.items():
    for each in (function, coroutine, executor):
        name = f"{kind} {each.__name__}"
        queue.task(name=name, attempts=2, backoff=fixed(0), **options)(each)
"""


def test_a_refused_send_uses_an_attempt_of_any_kind_of_task(node, python, queue, tmp_path):
    with Admin(node.grpc) as admin:
        admin.create_topic("keyed", config={"cleanup.policy": "compact"})
    (tmp_path / "forwarding.py").write_text(FORWARDING)
    python(*test_processes.WORKER, "forwarding:app", "--processes", "1")
    for kind in ("plain", "timed", "child"):
        for name in (f"{kind} function", f"{kind} coroutine", f"{kind} executor"):
            assert queue.add(name, {"keyed_from": 1}).result(60) == 1
            assert queue.add(name, {"keyed_from": 2}).result(60) == 2
            assert queue.add(name, {"keyed_from": 3, "checks": True}).result(60) == 1
            with pytest.raises(JobFailedError, match="key"):
                queue.add(name, {"keyed_from": 3}).result(60)


async def stalled_forwarder(cluster, seconds, **options):
    """An app, its task, and the task's calls. The output answers after `seconds`."""
    await cluster.create_topic("out")
    others = set(cluster.network.connections())
    app, producer, calls = cluster.app(), cluster.producer(), []
    await producer.send_and_wait("out", b"first")
    for connection in cluster.network.connections():
        if connection not in others:
            connection.stall(seconds)

    @app.queue("q").task(attempts=1, **options)
    async def forward(number: int):
        calls.append(number)
        await producer.send("out", b"v")
        return number

    return app, forward, calls


@in_memory
async def test_the_answer_waits_for_the_output(cluster):
    app, forward, calls = await stalled_forwarder(cluster, 2)
    added = await forward.send_many({"number": n} for n in range(4))
    running = asyncio.create_task(app.run(4))
    ended = asyncio.create_task(results(added))
    await asyncio.sleep(1)
    assert (calls, ended.done()) == ([0, 1, 2, 3], False)
    app.stop()
    await running
    assert await ended == calls == [0, 1, 2, 3]


@pytest.mark.parametrize("options", [{}, {"time_limit": 60}])
@in_memory
async def test_a_worker_that_gives_up_returns_the_job(cluster, options):
    app, forward, calls = await stalled_forwarder(cluster, 3, **options)
    await forward.send(0)
    running = asyncio.create_task(app.run(stop_timeout=0.5))
    await asyncio.sleep(1)
    app.stop()
    await running
    assert (calls, (await counts(cluster)).waiting) == ([0], 1)
