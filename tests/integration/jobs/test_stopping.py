"""Time limits, cancels and the circuit breaker, on the virtual clock."""

import asyncio
import contextlib
import math

import pytest
from logd_client import Breaker, ConfigError, Fail, JobFailedError, TimeLimitError, aio

from tests.integration.jobs.scenes import counts, in_memory, leader_of, now, results
from tests.integration.jobs.test_workers import Sleepers


async def failure(added):
    with pytest.raises(JobFailedError) as caught:
        await added.result()
    return caught.value


@in_memory
async def test_a_time_limit_stops_a_coroutine_and_uses_an_attempt(cluster):
    app, seconds, errors = cluster.app(), [], []
    app.after_job(lambda job, error: errors.append(type(error)))

    @app.queue("q").task(time_limit=5, attempts=2)
    async def hang(job):
        began = now()
        try:
            await asyncio.sleep(60)
        finally:
            seconds.append((round(now() - began), job.cancelled))

    async with cluster.worker(app):
        error = await failure(await hang.send())
        await failure(await hang.options(time_limit=9, attempts=1).send())
        assert await (await hang.options(time_limit=61).send()).result() is None
    assert (error.reason, "5 s" in error.error) == ("time_limit", True)
    assert "in hang" in error.traceback
    assert seconds == [(5, True), (5, True), (9, True), (60, False)]
    assert errors == [TimeLimitError] * 3 + [type(None)]


@in_memory
async def test_a_run_past_its_limit_fails_whatever_it_returns(cluster):
    app = cluster.app()

    @app.queue("q").task
    async def stubborn():
        with contextlib.suppress(asyncio.CancelledError):
            await asyncio.sleep(60)
        return "late"

    async with cluster.worker(app):
        assert (await failure(await stubborn.options(time_limit=1).send())).reason == "time_limit"
        assert await (await stubborn.send()).result() == "late"


@in_memory(nodes=3)
async def test_a_cancel_stops_its_run_alone_also_after_a_failover(cluster):
    it = Sleepers(cluster)
    # The first cancel raises the cluster's level, which needs all nodes.
    await (await it.task.send(0)).cancel()
    async with cluster.worker(it.app, 2):
        doomed = await it.task.options(attempts=3).send(100)
        other = await it.task.send(40)
        await asyncio.sleep(1)
        await cluster.crash(await leader_of(cluster))
        await doomed.cancel()
        assert (await failure(doomed)).reason == "cancelled"
        assert await results([other, await it.task.send(0)]) == [1, 1]
    assert (len(it.starts), len(it.cancelled)) == (3, 1)


@pytest.mark.parametrize(("value", "state"), [("kept", "done"), (None, "failed")])
@in_memory
async def test_a_result_wins_over_a_cancel(cluster, value, state):
    app, started = cluster.app(), asyncio.Event()

    @app.queue("q").task
    async def polite(job):
        started.set()
        while not job.cancelled:
            with contextlib.suppress(asyncio.CancelledError):
                await asyncio.sleep(1)
        return value

    async with cluster.worker(app):
        added = await polite.send()
        await started.wait()
        await added.cancel()
    assert (await polite.queue.get(added.id)).state == state


@in_memory
async def test_a_prefetched_job_that_is_cancelled_never_starts(cluster):
    queue = cluster.app().queue("q")
    first, doomed, last = await queue.add_many([queue.job("task")] * 3)
    taken = []
    async for message in queue.take(3, timeout=1):
        if not taken:
            await doomed.cancel()
            assert (await failure(doomed)).reason == "cancelled"
        taken.append(message.id)
        message.ack()
    assert taken == [first.id, last.id]


class Provider:
    """A queue with a breaker, whose task fails until a time."""

    def __init__(self, cluster, breaker=None, **options):
        self.app, self.starts, self.down_until = cluster.app(), [], math.inf
        self.queue = self.app.queue("q", breaker=breaker or Breaker(0.5, 20, 30), **options)
        self.task = self.queue.task(self.notify)

    async def notify(self, fault=""):
        self.starts.append(now())
        await asyncio.sleep(1)
        if fault == "rejected":
            raise Fail
        if fault or now() < self.down_until:
            raise ConnectionError


@pytest.mark.parametrize("partitions", [1, 3])
@in_memory
async def test_a_breaker_pauses_the_queue_and_uses_no_attempts_while_open(cluster, partitions):
    it = Provider(cluster, partitions=partitions)
    other = it.app.queue("other").task(now)
    added = [await it.task.options(key=str(n)).send() for n in range(60)]
    it.down_until = now() + 80
    async with cluster.worker(it.app, 8):
        await asyncio.sleep(10)
        assert 20_000 < (await counts(cluster)).throttled_ms < 30_000
        assert await (await other.send()).result() < it.starts[0] + 11
        ended = await asyncio.gather(*(each.result() for each in added), return_exceptions=True)
    assert [each is None for each in ended].count(False) == 20
    assert (await it.queue.counts()).totals.retried == 0
    # Two trials fail and the third succeeds, each alone. Then all slots work again.
    later = [round(each - it.starts[0]) for each in it.starts if each > it.starts[0] + 10]
    assert later[:11] == [33, 64, 95, *[96] * 8]
    kinds = [event.kind async for event in it.queue.events(since="start", timeout=0.1)]
    assert kinds.count("paused") == 3 * partitions


@in_memory
async def test_a_breaker_ignores_rejected_jobs_and_a_share_below_its_ratio(cluster):
    it = Provider(cluster)
    it.down_until = 0
    faults = ["rejected"] * 30 + ["", "", "broken"] * 15
    added = await it.task.send_many({"fault": each} for each in faults)
    async with cluster.worker(it.app, 5):
        await asyncio.gather(*(each.result() for each in added), return_exceptions=True)
    assert (len(it.starts), round(it.starts[-1] - it.starts[0])) == (75, 14)


@in_memory
async def test_a_job_that_always_fails_does_not_keep_the_breaker_open(cluster):
    it = Provider(cluster)
    it.down_until = 0
    *broken, sound = await it.task.send_many([{"fault": "broken"}] * 21 + [{}])
    async with cluster.worker(it.app):
        await sound.result()
        assert (await failure(broken[-1])).reason == "attempts"


@in_memory
async def test_bad_jobs_in_front_of_a_sound_one_do_not_take_all_trials(cluster):
    it = Provider(cluster, Breaker(window=2, cooldown=2))
    it.down_until = 0
    *_, sound = await it.task.send_many([{"fault": "broken"}] * 10 + [{}])
    async with cluster.worker(it.app):
        await sound.result(timeout=40)


@in_memory
async def test_the_only_job_of_a_queue_outlasts_many_trials(cluster):
    it = Provider(cluster, Breaker(window=1, cooldown=2))
    it.down_until = now() + 20
    _, last = await it.task.send_many([{}] * 2)
    async with cluster.worker(it.app):
        await last.result(timeout=30)


@in_memory
async def test_a_breaker_does_not_start_a_job_again_that_may_be_delivered_once(cluster):
    it = Provider(cluster, Breaker(window=2, cooldown=5), max_deliveries=1)
    added = await it.task.send_many([{}] * 4)
    async with cluster.worker(it.app):
        assert {(await failure(each)).reason for each in added} == {"attempts"}
    assert len(it.starts) == 4
    assert it.starts[-1] - it.starts[-2] > 5


@in_memory
async def test_a_cluster_in_memory_runs_process_tasks_in_place(cluster):
    app, seen = cluster.app(), []
    note = app.queue("q").task(name="note", process=True)(lambda n: seen.append(n) or n)
    async with cluster.worker(app):
        assert [await (await note.send(7)).result()] == seen == [7]


@pytest.mark.parametrize(
    ("make", "said"),
    [
        (lambda app: Breaker(failure_ratio=50), "failure_ratio is 50"),
        (lambda app: Breaker(window=0), "window is 0"),
        (lambda app: Breaker(cooldown="30s"), "cooldown is '30s'"),
        (lambda app: app.queue("q", breaker=True), "use Breaker"),
        (lambda app: app.queue("q").task(time_limit=0)(now), "at least 1 ms"),
        (lambda app: app.queue("q").task(process="yes")(now), "True or False"),
        (lambda app: app.queue("q").task(process=True)(lambda: None), "local function"),
        (lambda app: app.queue("q").job("a", time_limit=-1), "time_limit is -1"),
        (lambda app: app.queue("q").job("a", process=True), "no option 'process'"),
        (lambda app: app.queue("q").task(now) and asyncio.run(app.run(processes=0)), "processes"),
        (lambda app: app.queue("q").task(now) and asyncio.run(app.run(max_memory=500)), "500MB"),
    ],
)
def test_a_bad_option_is_refused(make, said):
    with pytest.raises(ConfigError, match=said):
        make(aio.App("unix:/dev/null/none"))
