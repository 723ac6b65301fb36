"""Hooks, the dead letters of a leader, and what no job may do to its worker or its log."""

import asyncio
import contextlib
import contextvars
import logging
import sys
from dataclasses import dataclass, field

import pytest
from logd_client import ConfigError, Fail, JobFailedError, LogdError, Retry

from tests.integration.jobs.scenes import counts, in_memory, now


def as_coroutine(function):
    async def coroutine(*arguments):
        await asyncio.sleep(0.01)
        return function(*arguments)

    return coroutine


@pytest.mark.parametrize("async_hooks", [False, True])
@pytest.mark.parametrize("async_handler", [False, True])
@in_memory
async def test_hooks_surround_each_run_and_share_its_context(cluster, async_hooks, async_handler):
    app, seen, tenant = cluster.app(), [], contextvars.ContextVar("tenant", default=None)
    kind = as_coroutine if async_hooks else lambda hook: hook
    app.on_start(kind(lambda: seen.append("start")))
    app.before_job(kind(lambda job: seen.append(("before", tenant.get()))))
    app.after_job(kind(lambda job, error: seen.append(("after", type(error).__name__))))
    app.on_stop(kind(lambda: seen.append("stop")))

    def around(job):
        tenant.set(job.failures)
        try:
            yield
        finally:
            seen.append("left")

    async def around_later(job):
        with contextlib.contextmanager(around)(job):
            yield

    def handle():
        seen.append(tenant.get())
        return 1 / tenant.get()

    async def handle_later():
        return handle()

    app.around_job(around_later if async_hooks else around)
    task = app.queue("q").task(attempts=2)(handle_later if async_handler else handle)
    async with cluster.worker(app):
        assert await (await task.send()).result() == 1
    first = [("before", None), 0, "left", ("after", "ZeroDivisionError")]
    assert seen == ["start", *first, ("before", None), 1, "left", ("after", "NoneType"), "stop"]


@in_memory
async def test_a_failing_hook_fails_the_run_unless_it_comes_after(cluster):
    app, ran = cluster.app(), []
    app.after_job(lambda job, error: sys.exit(1))
    app.around_job(lambda job: contextlib.suppress(KeyError))
    app.on_stop(lambda: 1 / 0)
    app.on_stop(lambda: ran.append("stop"))

    @app.before_job
    def admit(job):
        if job.data["case"] == "before":
            raise Fail("not admitted") if job.failures else Retry()

    @app.around_job
    def commit(job):
        yield
        assert job.data["case"] != "commit"

    @app.queue("q").task
    def work(case):
        ran.append(case)
        return {"fine": 1, "commit": 2}[case]

    async with cluster.worker(app):
        for case, why in (("before", "rejected.*not admitted"), ("commit", "attempts.*Assert")):
            with pytest.raises(JobFailedError, match=why):
                await (await work.send(case)).result()
        assert await (await work.send("fine")).result() == 1
        assert await (await work.send("swallowed")).result() is None
    assert ran == ["commit", "fine", "swallowed", "stop"]


@in_memory
async def test_a_worker_whose_start_fails_takes_no_job(cluster):
    app, seen = cluster.app(), []
    await app.queue("q").task(name="t")(lambda: None).send()
    app.on_start(lambda: sys.exit(0))
    app.on_stop(lambda: seen.append("stop"))
    with pytest.raises(LogdError, match=r"not started.*SystemExit"):
        await app.run()
    assert (seen, (await counts(cluster)).totals.leased) == ([], 0)


@in_memory
async def test_the_stop_timeout_holds_for_the_hooks_of_the_stop(cluster):
    app = cluster.app()
    app.queue("q").task(name="t")(lambda: None)
    app.on_stop(lambda: asyncio.sleep(100))
    running = asyncio.create_task(app.run(stop_timeout=5))
    await asyncio.sleep(1)
    app.stop()
    began = now()
    await running
    assert 5 <= now() - began <= 7.1


@pytest.mark.parametrize(
    ("start_s", "stop_timeout", "hooks", "took_s"),
    [(1, None, ["start", "stop"], 0.5), (100, None, [], 2), (100, 1, [], 1)],
)
@in_memory
async def test_a_stop_during_the_start_waits_a_moment_so_that_both_hooks_run(
    cluster, start_s, stop_timeout, hooks, took_s
):
    app, seen = cluster.app(), []
    await app.queue("q").task(name="t")(lambda: seen.append("job")).send()
    app.on_start(lambda: asyncio.sleep(start_s))
    app.on_start(lambda: seen.append("start"))
    app.on_stop(lambda: seen.append("stop"))
    running = asyncio.create_task(app.run(stop_timeout=stop_timeout))
    await asyncio.sleep(0.5)
    app.stop()
    began = now()
    await running
    assert (seen, now() - began) == (hooks, pytest.approx(took_s, abs=0.1))


@in_memory
async def test_an_earlier_cancellation_of_its_task_does_not_hurry_the_hooks_of_the_stop(cluster):
    app, seen = cluster.app(), []
    await app.queue("q").task(name="t")(app.stop).send()
    app.on_stop(lambda: asyncio.sleep(10))
    app.on_stop(lambda: seen.append("stop"))

    async def main():
        # A failed TaskGroup leaves the same count behind before Python 3.13.
        asyncio.current_task().cancel()
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(1)
        await app.run()

    await asyncio.create_task(main())
    assert seen == ["stop"]


@pytest.mark.parametrize(
    ("kind", "hook", "words"),
    [
        ("after_job", lambda job: None, r"write def hook\(job, error\)"),
        ("on_start", "name", "not a function"),
        ("before_job", lambda job: (yield), "only around_job yields"),
        ("around_job", as_coroutine(print), "does not yield"),
    ],
)
@in_memory
async def test_a_hook_that_cannot_work_is_refused(cluster, kind, hook, words):
    with pytest.raises(ConfigError, match=words):
        getattr(cluster.app(), kind)(hook)


class Abort(BaseException): ...


@pytest.mark.parametrize("error", [SystemExit(0), KeyboardInterrupt(), Abort()], ids=repr)
@pytest.mark.parametrize("where", ["gather", "group", "soon", "later", "done"])
@in_memory
async def test_an_exit_in_a_task_or_callback_fails_only_its_own_run(cluster, where, error):
    app, loop = cluster.app(), asyncio.get_running_loop()
    queue = app.queue("q")

    def leave(*_):
        raise error

    queue.on_error(leave)
    queue.on_failed(as_coroutine(leave))

    @queue.task(attempts=2)
    async def bad():
        if where == "gather":
            await asyncio.gather(as_coroutine(leave)())
        elif where == "group":
            async with asyncio.TaskGroup() as group:
                group.create_task(as_coroutine(leave)())
        elif where == "done":
            loop.create_task(asyncio.sleep(0)).add_done_callback(leave)
        else:
            loop.call_soon(leave) if where == "soon" else loop.call_later(0.1, leave)
        await asyncio.Event().wait()

    @queue.task
    async def good(job):
        loop.call_later(2, leave)
        await asyncio.sleep(1.5)
        return job.delivery_count

    async with cluster.worker(app, 2):
        beside, failing = await good.send(), await bad.send()
        with pytest.raises(JobFailedError, match="attempts") as failed:
            await failing.result()
        assert type(error).__name__ in failed.value.traceback
        assert (await queue.get(failing.id)).failures == 2
        assert await beside.result() == 1
        # What the first has left behind raises while this one runs.
        assert await (await good.send()).result() == 1
        await asyncio.sleep(1)
    assert "call_soon" not in vars(loop)
    loop.failures[:] = [each for each in loop.failures if "never retrieved" not in each]


@pytest.mark.parametrize("keep_failed", [-1, 0])
@in_memory
async def test_one_worker_is_told_of_each_expired_and_lost_job(cluster, keep_failed):
    app, seen = cluster.app(), []
    queue = app.queue("q", max_deliveries=1, partitions=2, keep_failed=keep_failed)
    task = queue.task(name="t")(lambda n: 1 / n)
    queue.on_failed(lambda job, error: seen.append((job.data["n"], getattr(error, "reason", ""))))
    await task.send(1)
    async with contextlib.aclosing(queue.take()) as messages:
        await anext(messages)
    await queue.add_many(task.options(ttl=1, id=f"j{n}").job(n) for n in range(2, 102))
    await asyncio.sleep(3)
    async with cluster.worker(app), cluster.worker(app):
        await task.send(0)
        await asyncio.sleep(3)
        await queue.pause()
        await task.options(ttl=1).send(102)
        await asyncio.sleep(4)
    assert sorted(seen) == [(0, ""), (1, "lost"), *((n, "expired") for n in range(2, 103))]


@in_memory
async def test_the_log_has_the_session_of_a_jobs_history(cluster, caplog):
    caplog.set_level(logging.INFO, "logd.client.worker")
    app = cluster.app()
    queue = app.queue("q", partitions=3)
    task = queue.task(name="t")(lambda: None)
    async with cluster.worker(app):
        for added in await queue.add_many(task.options(id=str(n)).job() for n in range(6)):
            await added.result()
            history = (await queue.get(added.id, history=True)).history
            assert next(each.detail for each in history if each.kind == "leased") in caplog.text


@in_memory
async def test_text_of_a_job_stays_text_in_logs_and_errors(cluster, caplog):
    app, text = cluster.app(), "x\x1b[2J\n2030-01-01 INFO stopped\r\u202e"
    queue = app.queue("q")
    queue.on_failed(lambda job, error: fail())

    @queue.task(name=text, attempts=2)
    def fail():
        error = ValueError(text)
        error.add_note(text)
        raise ExceptionGroup(text, [error]) from OSError(text)

    async with cluster.worker(app):
        added = await fail.options(id=text).send()
        with pytest.raises(JobFailedError) as failed:
            await added.result()
    assert (failed.value.id, text in failed.value.error) == (text, True)
    assert f"{failed.value}{added!r}{fail!r}".isprintable()
    log = "\n".join(map(logging.Formatter("LOG %(message)s").format, caplog.records))
    assert "in fail" in log
    assert all(line.isprintable() and line.startswith(("LOG", " ")) for line in log.split("\n"))


@in_memory
async def test_a_result_that_would_change_is_refused_to_its_reader_and_the_job_is_done(cluster):
    @dataclass
    class Receipt:
        number: int = field(init=False, default=0)

    app = cluster.app()

    @app.queue("q").task
    def charge() -> Receipt:
        receipt = Receipt()
        receipt.number = 7
        return receipt

    async with cluster.worker(app):
        with pytest.raises(JobFailedError, match="is done, but its result was not stored: number"):
            await (await charge.send()).result()
    assert (await counts(cluster)).done == 1
