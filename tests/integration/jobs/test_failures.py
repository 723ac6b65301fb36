"""Paging jobs, grouping and discarding failed ones, and running a schedule at once."""

import time
import timeit
from types import SimpleNamespace

import pytest
from logd_client import ConfigError, Fail, JobNotFoundError
from logd_client._core.jobs.job_conditions import condition_of
from logd_client._jobs.failures import _conditions

from tests.integration.jobs.scenes import in_memory

ERRORS = ["E: a", "E: a\nb", " E: a", "=E", "E: a" + "x" * 300, "E: a\0", "F: a", "E: a "]


async def failed_queue(cluster, errors, partitions=1):
    queue = cluster.app().queue("q", partitions=partitions)
    await queue.add_many(queue.job("t", {"e": e}, id=f"j{n}") for n, e in enumerate(errors))
    async for message in queue.take(100, timeout=1):
        message.fail(message.data["e"])
    return queue


@in_memory
async def test_each_group_selects_exactly_its_jobs(cluster):
    queue = await failed_queue(cluster, [e for n, e in enumerate(ERRORS) for _ in range(n + 1)], 3)
    await (await queue.add("t")).cancel()
    for by, sizes in ("error", [8, 7, 6, 5, 4, 3, 2, 1, 1]), ("type", [36, 1]):
        found = await queue.failures(by=by)
        assert ([each.count for each in found.groups], found.complete) == (sizes, True)
        for group in found.groups:
            assert len(await queue.failed(None, where=group.where)) == group.count
            assert all(each.isprintable() for each in group.where)
    some = await queue.failures(limit=5)
    assert (some.counted, some.complete, (await queue.failures(limit=37)).complete) == (5, 0, 1)
    group = (await queue.failures()).groups[0]
    assert await queue.discard_failed(where=group.where) == 8
    left = {"it was cancelled", *(f"Fail: {each}" for each in ERRORS[:-1])}
    assert {job.error for job in await queue.failed()} == left


def test_errors_of_other_workers_need_no_class_to_be_selected():
    jobs = [SimpleNamespace(error=each) for each in (*ERRORS, "~", "E")]
    for job in jobs:
        assert list(filter(condition_of(_conditions("error", job.error)), jobs)) == [job]


def test_a_condition_on_a_header_is_parsed_in_linear_time():
    job = SimpleNamespace(header={"a b": b"x"}.get)
    assert condition_of("header.a b  = x")(job)

    def cpu_to_refuse(text):
        def refuse():
            with pytest.raises(ConfigError, match="is not a condition"):
                condition_of(text)

        return min(timeit.repeat(refuse, timer=time.thread_time, repeat=3, number=1))

    # A parser that reads the rest again from each space needs a thousand times as much for spaces
    # as for letters. A ratio of CPU times depends neither on the machine nor on its load.
    spaces, letters = (cpu_to_refuse("header.a" + each * 10_000) for each in " a")
    assert spaces < 30 * letters
    with pytest.raises(ConfigError):
        condition_of("header.a" + " " * 300_000)


@in_memory
async def test_jobs_beyond_the_most_groups_are_counted_together(cluster, monkeypatch):
    monkeypatch.setattr("logd_client._jobs.failures.GROUPS_MAX", 2)
    found = await (await failed_queue(cluster, "abcde")).failures()
    assert (len(found.groups), found.others, found.counted) == (2, 3, 5)


@in_memory
async def test_many_errors_that_differ_in_numbers_are_one_group_and_few_are_not(cluster):
    slow = [f"order {n:08x}-00ab took {n}.5 s" for n in range(9, 14)]
    queue = await failed_queue(cluster, [*slow, "HTTP 404", "HTTP 503", "HTTP 503"])
    groups = (await queue.failures(by="pattern")).groups
    assert [(each.where, each.count) for each in groups] == [
        (("pattern=Fail: order * took * s",), 5),
        (("error=Fail: HTTP 503",), 2),
        (("error=Fail: HTTP 404",), 1),
    ]
    assert await queue.retry_failed(where=groups[0].where) == 5


@in_memory
async def test_large_jobs_end_a_count_and_a_page_early(cluster, monkeypatch):
    monkeypatch.setattr("logd.runtime.queues.inspection.PAGE_BYTES", 1)
    monkeypatch.setattr("logd_client._jobs.listing.PAGE_BYTES_MAX", 1_000)
    queue = await failed_queue(cluster, ["x" * 600] * 5)
    found = await queue.failures(max_bytes=1_000)
    jobs, cursor = await queue.page("failed")
    assert (found.complete, found.counted < 3, len(jobs) < 3, bool(cursor)) == (0, 1, 1, 1)


@in_memory
async def test_a_job_that_is_retried_after_its_selection_is_not_discarded(cluster):
    queue = await failed_queue(cluster, ["E", "E"])
    first, second = await queue.failed()
    await first.retry()
    assert await (await queue._calls()).discard_failed(0, [first.offset, second.offset]) == 1
    assert (await queue.get(first.id)).state == "waiting"


@pytest.mark.parametrize("partitions", [1, 4])
@in_memory
async def test_pages_have_each_job_once_while_earlier_ones_go(cluster, partitions):
    queue = await failed_queue(cluster, ["E", "F"] * 30, partitions)
    for where in ("error=Fail: F", None):
        expected = [job.id for job in await queue.failed(None, where=where)]
        seen, cursor = [], None
        while not seen or cursor:
            jobs, cursor = await queue.page("failed", where=where, limit=7, cursor=cursor)
            seen += [job.id for job in jobs]
            await jobs[0].discard()
        assert seen == expected
    with pytest.raises(ConfigError, match="not a cursor"):
        await queue.page("failed", cursor="0.x")


@in_memory
async def test_a_schedule_runs_at_once_and_keeps_its_tick(cluster):
    app = cluster.app()
    queue = app.queue("q")

    @queue.task
    def report(tenant):
        if tenant != 7:
            raise Fail
        return "done"

    await report.schedule("daily", {"tenant": 7}, every=86_400 * 300, priority=3, key="k")
    before = await queue.schedules()
    added = await queue.run_schedule("daily")
    job = await queue.get(added.id)
    assert (job.state, job.priority, job.record.key) == ("waiting", 3, b"k")
    async with cluster.worker(app):
        assert await added.result() == "done"
    assert await queue.schedules() == before
    with pytest.raises(JobNotFoundError, match="no schedule 'nope'"):
        await queue.run_schedule("nope")
