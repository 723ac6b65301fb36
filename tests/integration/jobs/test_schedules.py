"""Schedules as an application declares and sees them, on the virtual clock."""

import asyncio
from datetime import UTC, datetime, timedelta
from zoneinfo import ZoneInfo

import pytest
from logd_client import App, ConfigError, Job, SerializationError

from tests.integration.jobs.scenes import in_memory, leader_of

HOUR = 3600
DAY = 24 * HOUR
BERLIN = ZoneInfo("Europe/Berlin")


def utc(*fields):
    return datetime(2026, *fields, tzinfo=UTC)


def ticking(app, ticks, name="tick", **options):
    def note(tenant: int = 0, *, job: Job):
        ticks.append(job.tick)
        return tenant

    return app.queue("q").task(name=name, **options)(note)


async def sleep_until(cluster, moment):
    await asyncio.sleep(moment.timestamp() - cluster.clock.wall_ms() / 1000)


@pytest.mark.parametrize("after_ms", [-1, 1, 3])
@in_memory(nodes=3, limit_s=DAY)
async def test_a_tick_makes_one_job_though_its_leader_dies_at_it(cluster, after_ms):
    ticks, apps = [], [cluster.app(), cluster.app()]
    for app in apps:
        queue = ticking(app, ticks, cron="0 8 * * *", tz="Europe/Berlin").queue
    tick = datetime(2026, 1, 1, 8, tzinfo=BERLIN)
    async with cluster.worker(apps[0]), cluster.worker(apps[1]):
        leader = await leader_of(cluster)
        await sleep_until(cluster, tick + timedelta(milliseconds=after_ms))
        await cluster.crash(leader)
        await asyncio.sleep(10)
        (schedule,), counts = await queue.schedules(), await queue.counts()
    assert ticks == [tick]
    assert (counts.done, counts.schedules) == (1, 1)
    assert (schedule.ticks, schedule.next) == (1, tick + timedelta(days=1))


@in_memory(limit_s=DAY)
async def test_missed_ticks_make_one_job_or_none(cluster):
    app, once, skip = cluster.app(), [], []
    ticking(app, once, "once", every=HOUR)
    ticking(app, skip, "skip", every=HOUR, missed="skip")
    async with cluster.worker(app):
        await sleep_until(cluster, utc(1, 1, 1, 1))
    await cluster.stop()
    await sleep_until(cluster, utc(1, 1, 4, 30))
    await cluster.restart()
    async with cluster.worker(app):
        await sleep_until(cluster, utc(1, 1, 5, 1))
    assert [[tick.hour for tick in ticks] for ticks in (once, skip)] == [[1, 4, 5], [1, 5]]


@in_memory(limit_s=100 * DAY)
async def test_a_week_of_schedules_follows_its_zone_into_summer_time(cluster):
    app, nightly, twice = App("nowhere:1"), [], []
    start, end = utc(3, 26), utc(4, 2)
    task = ticking(app, nightly, cron="30 2 * * *", tz="Europe/Berlin", start=start, end=end)
    async with cluster.worker(app):
        ticking(app, twice, "twice").schedule("twice", every=timedelta(hours=12), limit=2)
        await sleep_until(cluster, utc(4, 5))
    assert [f"{tick.astimezone(BERLIN):%d. %H:%M}" for tick in nightly] == [
        *("26. 02:30", "27. 02:30", "28. 02:30", "29. 03:00"),
        *("30. 02:30", "31. 02:30", "01. 02:30"),
    ]
    assert twice == [utc(1, 1, 12), utc(1, 2)]
    assert [(each.ticks, each.next) for each in task.queue.schedules()] == [(7, None), (2, None)]


@in_memory(limit_s=DAY)
async def test_a_schedule_is_replaced_by_name_and_removed(cluster):
    app, ticks = cluster.app(), []
    task = ticking(app, ticks)
    queue = task.queue
    async with cluster.worker(app):
        await task.schedule("acme", {"tenant": 7}, every=HOUR, missed="skip", priority=3)
        await sleep_until(cluster, utc(1, 1, 1, 30))
        await queue.schedule("acme", "tick", {"tenant": 7}, missed="skip", every=HOUR, priority=3)
        (same,) = await queue.schedules()
        await task.schedule("acme", {"tenant": 8}, cron="45 * * * *")
        await sleep_until(cluster, utc(1, 1, 2, 30))
        (other,) = await queue.schedules()
        assert [await queue.unschedule("acme") for _ in "ab"] == [True, False]
        await task.options(delay=2 * HOUR).send()
        await asyncio.sleep(HOUR)
    assert (same.task, same.data, same.every, same.ticks) == ("tick", {"tenant": 7}, HOUR, 1)
    assert (other.cron, other.tz, other.missed) == ("45 * * * *", "UTC", "once")
    assert ticks == [utc(1, 1, 1), utc(1, 1, 1, 45)]
    assert [(job.id, job.result, job.priority) async for job in queue.jobs("done")] == [
        (f"acme@{tick.timestamp() * 1000:.0f}", tenant, priority)
        for tick, tenant, priority in [(ticks[1], 8, 0), (ticks[0], 7, 3)]
    ]


@in_memory
async def test_a_schedule_does_not_double_when_partitions_are_added(cluster):
    queue, names = cluster.app().queue("q"), [f"s{n}" for n in range(6)]
    for name in names[:3]:
        await queue.schedule(name, "t", every=60)
    await cluster.admin().alter_topic("q", partitions=8)
    for name in names:
        await queue.schedule(name, "t", every=30)
    found = await queue.schedules()
    assert [(each.name, each.every) for each in found] == [(name, 30) for name in names]
    assert {each.partition for each in found[:3]} == {0} != {each.partition for each in found[3:]}


@in_memory
async def test_a_bad_line_or_zone_is_refused_and_the_schedule_stays(cluster):
    app = cluster.app()
    task = ticking(app, [], cron="0 25 * * *")
    await task.schedule("tick", every=HOUR)
    before = await task.queue.schedules()
    for options, words in [
        ({"cron": "61 * * * *"}, r"61 \* "),
        ({"cron": "0 0 30 2 *"}, "30 2"),
        ({"cron": "0 8 * * *", "tz": "Europe/Atlantis"}, "zone 'Europe/Atlantis'"),
    ]:
        with pytest.raises(ConfigError, match=f"schedule 'tick' is refused: it has .*{words}"):
            await task.schedule("tick", **options)
    with pytest.raises(ConfigError, match="0 25 "):
        async with cluster.worker(app):
            pass
    assert await task.queue.schedules() == before
    assert (await task.queue.counts()).totals.added <= 1


@in_memory
async def test_a_zone_may_be_an_object(cluster):
    task = ticking(cluster.app(), [])
    for name, zone in (("a", BERLIN), ("b", UTC)):
        await task.schedule(name, cron="0 8 * * *", tz=zone)
    assert [each.next for each in await task.queue.schedules()] == [utc(1, 1, 7), utc(1, 1, 8)]


@in_memory
async def test_the_clear_lines_of_other_schedulers_tick_as_they_do_there(cluster):
    # 1 January 2026 is a Thursday.
    lines = {
        "0 9 * * SAT-SUN": ("0 9 * * SAT,SUN", utc(1, 3, 9)),
        "0 9 * * 5-0": ("0 9 * * 5-7", utc(1, 2, 9)),
        "0 9 * nov-February Saturday-mon": ("0 9 * NOV,DEC,JAN,FEB SAT,SUN,MON", utc(1, 3, 9)),
        "0 9 ? * 1": ("0 9 * * 1", utc(1, 5, 9)),
        "0 0 12 15 * ?": ("0 0 12 15 * *", utc(1, 15, 12)),
        "0 0 12 ? * FRI#2 *": ("0 0 12 * * FRI#2", utc(1, 9, 12)),
        "0 0 12 ? * FRIL": ("0 0 12 * * 5L", utc(1, 30, 12)),
        "CRON_TZ=Asia/Tokyo 0 18 * * *": ("0 18 * * *", utc(1, 1, 9)),
        "@weekly": ("0 0 * * 0", utc(1, 4)),
        "0 0 9 * jan-mar sun-sun": ("0 0 9 * jan-mar sun-sun", utc(1, 4, 9)),
        "0 0 9 * * 00-0,fri": ("0 0 9 * * 00-0,fri", utc(1, 2, 9)),
    }
    queue = cluster.app().queue("q")
    for line in lines:
        await queue.schedule(line, "t", cron=line)
    assert {each.name: (each.cron, each.next) for each in await queue.schedules()} == lines


@in_memory(limit_s=DAY)
async def test_a_phase_shifts_an_interval(cluster):
    app, ticks = cluster.app(), []
    task = ticking(app, ticks, every=HOUR, phase=0, overlap="allow", limit=1)
    async with cluster.worker(app):
        await task.schedule("quarter", every=HOUR, phase=timedelta(minutes=15))
        await task.schedule("weekly", every=7 * DAY, phase=datetime(2020, 1, 6, 9, tzinfo=BERLIN))
        await sleep_until(cluster, utc(1, 1, 1, 30))
    assert ticks == [utc(1, 1, 0, 15), utc(1, 1, 1), utc(1, 1, 1, 15)]
    quarter, _, weekly = await task.queue.schedules()
    assert (quarter.phase, weekly.next) == (900, utc(1, 5, 8))


@in_memory(nodes=3)
async def test_a_tick_is_skipped_while_the_last_job_waits_or_runs(cluster):
    app, ticks = cluster.app(), []
    queue, start = app.queue("q"), utc(1, 1, 0, 0, 10)

    @queue.task
    async def slow(*, job: Job):
        ticks.append((job.tick - start).seconds)
        await asyncio.sleep(12)

    await slow.schedule("s", every=10, start=start, overlap="skip", limit=3)
    await sleep_until(cluster, start + timedelta(seconds=12))
    await cluster.crash(await leader_of(cluster))
    await sleep_until(cluster, start + timedelta(seconds=25))
    async with cluster.worker(app, 4):
        await asyncio.sleep(60)
    assert ticks == [0, 40, 60]
    assert [(each.overlap, each.ticks) for each in await queue.schedules()] == [("skip", 3)]


@pytest.mark.parametrize(
    ("mistake", "words"),
    [
        (lambda task: task.schedule("s"), "either cron or every"),
        (lambda task: task.schedule("s", every=1, cron="* * * * *"), "either cron or every"),
        (lambda task: task.schedule("s", cron="daily"), "minute, hour"),
        (lambda task: task.schedule("s", cron="@reboot"), "on_start"),
        (lambda task: task.schedule("s", cron="rate(5 minutes)"), "an interval"),
        (lambda task: task.schedule("s", cron="0 18 ? * MON-FRI *"), "AWS.*year"),
        (lambda task: task.schedule("s", cron="0 12 * * ? *"), "AWS.*year"),
        (lambda task: task.schedule("s", cron="0 0 12 ? * 2"), "Quartz counts Sunday as 1"),
        (lambda task: task.schedule("s", cron="0 0 12 * * ? 2035"), "a year"),
        (lambda task: task.schedule("s", cron="? 12 * * *"), r"\? stands alone"),
        (lambda task: task.schedule("s", cron="0 8 * * * root /bin/backup"), "a command"),
        (lambda task: task.schedule("s", cron="TZ=Asia/Tokyo @daily", tz="UTC"), "only one"),
        (lambda task: task.schedule("s", cron="@daily", phase=1), "phase goes with every"),
        (lambda task: task.schedule("s", every=60, phase=60), "shorter than every"),
        (lambda task: task.schedule("s", every=60, overlap=False), "'allow', 'skip'"),
        (lambda task: task.schedule("s", cron="* * * * *", tz="../etc"), "name a zone"),
        (lambda task: task.schedule("s", every=1, tz="UTC"), "tz goes with cron"),
        (lambda task: task.schedule("s", every=0.5), "1 second"),
        (lambda task: task.schedule("s", every=1, missed="all"), "'once', 'skip'"),
        (lambda task: task.schedule("s", every=1, start=utc(1, 2), end=utc(1, 1)), "before"),
        (lambda task: task.schedule("s", every=1, end=utc(1, 1).replace(tzinfo=None)), "zone"),
        (lambda task: task.schedule("s" * 201, every=1), "limit is 200"),
        (lambda task: task.options(id="a").schedule("s", every=1), "neither id nor delay"),
        (lambda task: task.after(task.job()).schedule("s", every=1), "cannot add flows"),
        (lambda task: task.options(every=1), "task.schedule"),
        (lambda task: task.queue.task(every=1)(lambda tenant: None), "needs arguments"),
        (lambda task: task.queue.task(ttl=1)(lambda: None), "without a schedule"),
    ],
)
def test_a_wrong_option_is_named_without_a_connection(mistake, words):
    with pytest.raises(ConfigError, match=words):
        mistake(ticking(App("nowhere:1"), []))


def test_the_data_of_a_schedule_must_fit_its_task():
    with pytest.raises(SerializationError, match="tenant"):
        ticking(App("nowhere:1"), []).schedule("s", {"tenant": "7"}, every=1)


@pytest.mark.parametrize("key", [None, "a", "b"])
@in_memory
async def test_ticks_are_skipped_and_counted_beside_runs_by_hand(cluster, key):
    queue = cluster.app().queue("q", partitions=4)
    await queue.schedule("s", "t", every=60, overlap="skip", key=key)
    runs = [await queue.run_schedule("s") for _ in range(2)]
    await cluster.restart()
    for skipped, run in enumerate(reversed(runs), 1):
        await asyncio.sleep(60)
        assert [(it.ticks, it.skipped) for it in await queue.schedules()] == [(0, skipped)]
        await (await queue.get(run.id)).discard()
    await asyncio.sleep(60)
    assert [(it.ticks, it.skipped) for it in await queue.schedules()] == [(1, 2)]


@in_memory
async def test_a_tick_is_skipped_beside_an_earlier_one_that_is_retried(cluster):
    app = cluster.app()
    queue = app.queue("q")
    queue.task(name="t", every=60, overlap="skip")(lambda: 1 / 0)
    async with cluster.worker(app):
        await asyncio.sleep(130)
    assert await queue.retry_failed(limit=1) == 1
    await asyncio.sleep(60)
    assert [(it.ticks, it.skipped) for it in await queue.schedules()] == [(2, 1)]


@in_memory
async def test_a_zone_is_found_in_any_letter_case(cluster):
    queue = cluster.app().queue("q")
    await queue.schedule("a", "t", cron="0 9 * * *", tz="utc")
    await queue.schedule("b", "t", cron="CRON_TZ=asia/tokyo 0 9 * * *")
    await queue.schedule("c", "t", cron="0 9 * * *", tz="AMERICA/New York")
    assert [it.tz for it in await queue.schedules()] == ["UTC", "Asia/Tokyo", "America/New_York"]


@in_memory
async def test_stacked_decorators_give_a_function_several_schedules(cluster):
    app, runs = cluster.app(), []
    queue = app.queue("q")

    @queue.task(name="rarely", every=50)
    @queue.task(every=30)
    async def often(*, job: Job):
        runs.append(job.name)

    with pytest.raises(ConfigError, match=r"has a task 'often' already.*another name"):
        queue.task(every=5)(often)
    async with cluster.worker(app):
        await asyncio.sleep(70)
    assert runs == ["often", "rarely", "often"]
