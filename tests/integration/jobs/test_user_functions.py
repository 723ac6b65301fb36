"""Coroutines and generators as tasks, hooks, callbacks and conditions."""

import pytest
from logd_client import ConfigError, JobFailedError

from tests.integration.jobs.scenes import in_memory
from tests.integration.jobs.test_failures import failed_queue
from tests.support.lazy_functions import GENERATORS, HIDDEN, VISIBLE, each_lazy, lazy, never_runs


@pytest.mark.parametrize("options", [{}, {"time_limit": 10}])
@in_memory
async def test_a_task_runs_or_its_job_fails_alone(cluster, options):
    app = cluster.app()
    queue = app.queue("q")
    for function in each_lazy(GENERATORS, VISIBLE):
        with never_runs(ConfigError):
            queue.task(name="refused")(function)

    async def send(function):
        return await queue.task(name=str(id(function)), **options)(function).send()

    bad = [await send(function) for function in each_lazy(GENERATORS, HIDDEN)]
    good = [lazy("coroutine", form, lambda *_: 7) for form in VISIBLE + HIDDEN]
    good.append(lazy("coroutine", "plain", lazy("coroutine", "plain", good[0])))
    good = [await send(function) for function in good]
    async with cluster.worker(app):
        assert [await job.result() for job in good] == [7] * 8
        for job in bad:
            with never_runs(JobFailedError):
                await job.result()


@pytest.mark.parametrize("kind", GENERATORS)
@in_memory
async def test_no_job_runs_past_a_hook_that_has_not(cluster, kind, caplog):
    app, seen = cluster.app(), []
    queue = app.queue("q")
    for register in (app.before_job, app.on_start, queue.on_done, queue.on_failed, queue.on_error):
        with never_runs(ConfigError):
            register(lazy(kind, "object"))
    app.before_job(
        lazy("coroutine", "plain", lazy("coroutine", "plain", lambda *_: seen.append(1)))
    )
    app.before_job(lazy(kind, "lambda"))
    queue.on_failed(lazy(kind, "lambda"))
    job = await queue.task(name="t")(lambda: seen.append("task")).send()
    async with cluster.worker(app):
        with never_runs(JobFailedError):
            await job.result()
    assert seen == [1]
    assert "callback <lambda> has raised" in caplog.text


@in_memory
async def test_a_lazy_condition_selects_no_job(cluster):
    queue = await failed_queue(cluster, ["a", "b"])
    for function in each_lazy():
        for call in (queue.discard_failed, queue.retry_failed, queue.failures):
            with never_runs(ConfigError):
                await call(where=function)
        with never_runs(ConfigError):
            await queue.failures(task_of=function)
    assert len(await queue.failed()) == 2


@in_memory
async def test_on_progress_is_awaited_or_refused(cluster):
    queue, seen = await failed_queue(cluster, ["a", "b"]), []
    with never_runs(ConfigError):
        await queue.discard_failed(on_progress=lazy("generator", "plain"))
    with never_runs(ConfigError):
        await queue.failures(on_progress=lazy("generator", "lambda"))
    await queue.discard_failed(on_progress=lazy("coroutine", "plain", lambda *n: seen.append(n)))
    assert seen[-1] == (2, 2)
