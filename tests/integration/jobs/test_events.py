"""The events, log lines and workers of a queue, as asyncio clients see them in virtual time."""

import asyncio
import random
from collections import Counter
from datetime import UTC, datetime

import pytest
from logd_client import ConfigError, Fail, OffsetOutOfRangeError, UnknownTopicError

from logd.runtime.queues import event_scan
from tests.integration.jobs.scenes import in_memory, leader_of, now, results
from tests.integration.node.test_queue_storage import BRIEF, OFTEN, churn
from tests.support.raw_queue import Raw


async def read(queue, since="start", timeout=0):
    return [event async for event in queue.events(since, timeout=timeout)]


def told(events):
    return [(event.id, event.kind, event.data) for event in events]


@in_memory
async def test_another_client_sees_quick_reports_and_lines_in_order(cluster):
    app = cluster.app()

    @app.queue("q").task
    def resize(*, job):
        for percent in (0, 50, 100):
            job.progress(percent)
            job.log(f"at {percent}")
        return "ok"

    stream = cluster.app().queue("q").events(timeout=5)
    async with cluster.worker(app):
        await (await resize.options(id="a").send()).result()
    events = [event async for event in stream]
    assert [(event.kind, event.data) for event in events] == [
        *[("added", None), ("leased", None), ("progress", 0), ("log", "at 0"), ("progress", 50)],
        *[("log", "at 50"), ("progress", 100), ("log", "at 100"), ("done", "ok")],
    ]
    assert {(event.id, event.name) for event in events} == {("a", "resize")}
    history = (await app.queue("q").get("a", history=True)).history
    assert [each.detail for each in history if each.kind == "log"] == ["at 0", "at 50", "at 100"]


@in_memory
async def test_a_flood_keeps_the_latest_reports_and_lines_of_every_job(cluster):
    queue = cluster.app().queue("q")
    await queue.add_many([queue.job("t", id=name) for name in "abc"])
    messages = queue.take(prefetch=3)
    held = [await anext(messages) for _ in "abc"]
    for message in held:
        for number in range(600):
            message.progress(number)
            message.log(f"{number} " + "ü" * 1_000)
        message.ack()
    await messages.aclose()
    events = await read(queue)
    for name in "abc":
        own = [event for event in events if event.id == name]
        assert [e.data for e in own if e.kind == "progress"] == list(range(584, 600))
        assert [e.data for e in own if e.kind == "log"] == [
            f"{number} " + "ü" * 510 for number in range(344, 600)
        ]
        assert own[-1].kind == "done"


@in_memory
async def test_a_late_reader_replays_from_the_start_and_from_every_cursor(cluster):
    app = cluster.app()
    queue = app.queue("q", partitions=3, keep_done=0)

    @queue.task(attempts=2)
    async def work(number: int, *, job):
        job.progress(number)
        if number == 1:
            raise Fail("no")
        return 1 / (job.failures or number)

    async with cluster.worker(app, 4):
        for number in range(4):
            await work.options(id=f"j{number}").send(number)
        await asyncio.sleep(10)
    events = await read(cluster.admin().queue("q"))
    assert [(e.kind, e.data) for e in events if e.id == "j0"] == [
        *[("added", None), ("leased", None), ("progress", 0)],
        ("retried", "ZeroDivisionError: division by zero"),
        *[("leased", None), ("progress", 0), ("done", 1)],
    ]
    assert [(e.id, e.reason, e.data) for e in events if e.kind == "failed"] == [
        ("j1", "rejected", "Fail: no")
    ]
    assert len({event.partition for event in events}) > 1
    for count, event in enumerate(events, 1):
        assert Counter(told(await read(queue, event.cursor))) == Counter(told(events[count:]))


@in_memory
async def test_now_is_the_moment_of_the_call_and_a_time_selects(cluster):
    queue = cluster.app().queue("q")
    await queue.add("t")
    await asyncio.sleep(0.5)
    stream = queue.events(timeout=2)
    since = datetime.fromtimestamp(cluster.clock.wall_ms() / 1000, UTC)
    added = await queue.add("t", id="a", delay=3600)
    await queue.add("t", id="a")
    await queue.pause()
    await queue.resume()
    await asyncio.sleep(200)
    began, events = now(), [event async for event in stream]
    assert 2 <= now() - began < 2.5
    assert [(e.id, e.kind, e.delay_ms) for e in events] == [
        *[(added.id, "added", 3_600_000), ("a", "deduplicated", 0)],
        *[(None, "paused", 0), (None, "resumed", 0)],
    ]
    assert since <= events[0].time <= events[-1].time
    assert told(await read(queue, since)) == told(events)
    assert await read(queue, stream.cursor) == await read(queue, "now") == []


@in_memory
async def test_a_waiting_reader_hears_at_once_and_may_be_cancelled(cluster):
    queue = cluster.app().queue("q")
    stream = queue.events()
    with pytest.raises(TimeoutError):
        await asyncio.wait_for(anext(stream), 12)
    began = now()
    await queue.add("t", id="a")
    assert (await anext(stream)).id == "a"
    assert now() - began < 0.1
    await cluster.admin().delete_topic("q")
    with pytest.raises(UnknownTopicError):
        await anext(stream)


@in_memory
async def test_an_answer_that_comes_as_its_wait_is_cancelled_is_not_lost(cluster):
    queue = cluster.app().queue("q")
    stream = queue.events("start", timeout=1)
    # The I/O thread ends the first step after the caller has found nothing and begun the second.
    for name in "ab":
        await queue.add("t", id=name)
        await stream._step()
    assert [event.id async for event in stream] == ["a", "b"]


@in_memory(nodes=3)
async def test_a_reader_goes_on_through_failovers_without_gap_or_repeat(cluster):
    app, seen = cluster.app(), []
    queue = app.queue("q")
    work = queue.task(name="t")(lambda: None)
    await queue.counts()

    async def follow(stream):
        async for event in stream:
            seen.append(event)

    following = asyncio.create_task(follow(cluster.admin().queue("q").events("start")))
    async with cluster.worker(app, 4):
        for _ in range(2):
            leader = await leader_of(cluster)
            added = await work.send_many([{}] * 20)
            await cluster.crash(leader)
            await results(added)
            await cluster.restart(leader)
            await asyncio.sleep(3)
    following.cancel()
    assert told(seen) == told(await read(queue))
    assert Counter(event.kind for event in seen)["done"] == 40


@in_memory
async def test_an_endless_reader_outlasts_an_outage(cluster):
    queue = cluster.app(request_timeout_ms=1_000).queue("q")
    await queue.counts()
    waiting = asyncio.ensure_future(anext(queue.events()))
    await asyncio.sleep(1)
    await cluster.stop()
    await asyncio.sleep(20)
    await cluster.restart()
    await cluster.app().queue("q").add("t", id="a")
    assert (await waiting).id == "a"


@in_memory
async def test_large_turns_come_in_bounded_pages(cluster, monkeypatch):
    monkeypatch.setattr(event_scan, "SCAN_BYTES", 20_000)
    queue = cluster.app().queue("q")
    await queue.add_many([queue.job("small")] * 1_500)
    await queue.add_many(
        queue.job("large", {"pad": random.Random(n).randbytes(20_000).hex()}) for n in range(5)
    )
    stream, pages = queue.events("start", timeout=0), []
    while not stream.ended:
        pages.append([event.name for event in await stream.poll()])
    assert [name for page in pages for name in page] == ["small"] * 1_500 + ["large"] * 5
    assert max(map(len, pages)) <= 1_000
    assert max(page.count("large") for page in pages) == 1


@in_memory
async def test_many_partitions_take_turns_and_added_ones_are_found(cluster):
    queue = cluster.app().queue("q", partitions=18)
    await queue.add_many([queue.job("t", id=f"{n}") for n in range(40)])
    stream = queue.events("start")
    assert {(await anext(stream)).id for _ in range(40)} == {f"{n}" for n in range(40)}
    await cluster.admin().add_partitions("q", 19)
    await asyncio.sleep(31)
    await queue.pause()
    assert {(await anext(stream)).partition for _ in range(19)} == set(range(19))


@in_memory(config=OFTEN)
async def test_retention_refuses_a_cursor_that_it_has_passed(cluster):
    raw, queue = await Raw(cluster).create(**BRIEF), cluster.admin().queue("q")
    await churn(raw, 4)
    await raw.add(b"keeps its segment", delay=10**9)
    await churn(raw, 8)
    before = await read(queue)
    await asyncio.sleep(20)
    for event in (before[0], before[len(before) // 2]):
        with pytest.raises(OffsetOutOfRangeError, match=r"queue q.* no longer kept"):
            await read(queue, event.cursor)
    await raw.add(b"new", id="new")
    assert told(await read(queue))[-1] == ("new", "added", None)
    assert told(await read(queue, before[-1].cursor)) == [("new", "added", None)]


@in_memory
async def test_bad_arguments_and_foreign_cursors_are_refused(cluster):
    app = cluster.app()
    queue = app.queue("q")
    for since in ("", "yesterday", 17, "0badf00d_1.2", "0badf00d_" + "9" * 19, [1]):
        with pytest.raises(ConfigError, match="since is"):
            queue.events(since)
    with pytest.raises(ConfigError, match="timeout"):
        queue.events(timeout=-1)
    await queue.add("t")
    (event,) = await read(queue)
    tag = event.cursor.split("_")[0]
    for name, cursor in [("other", event.cursor), ("q", f"{tag}_99.1.0"), ("q", f"{tag}_0_0")]:
        with pytest.raises(OffsetOutOfRangeError, match="cursor"):
            await read(app.queue(name), cursor)


@in_memory
async def test_each_worker_is_listed_once_with_its_jobs(cluster):
    queue = cluster.app().queue("q", partitions=3)
    assert await queue.workers() == []
    await queue.add_many([queue.job("t", id=f"j{n}") for n in range(4)])
    takers = [cluster.app().queue("q").take(prefetch=2) for _ in range(2)]
    held = [{(await anext(each)).id, (await anext(each)).id} for each in takers]
    await asyncio.sleep(1)
    workers = await queue.workers()
    assert sorted(sorted(each.jobs) for each in workers) == sorted(map(sorted, held))
    assert {(w.name, w.connected, w.partitions, w.leased) for w in workers} == {
        ("memory", True, (0, 1, 2), 2)
    }
    for each in takers:
        await each.aclose()
    assert await queue.workers() == []


@in_memory
async def test_cancels_reschedules_and_throttles_are_events(cluster):
    raw, queue = await Raw(cluster).create(), cluster.admin().queue("q")
    await raw.add(b"a", b"b")
    await raw.attach(pull=1)
    stream = queue.events((await read(queue))[-1].cursor, timeout=5)
    calls = await queue._calls()
    await calls.change_all("reschedule", offsets=[1], delay_ms=60_000)
    await calls.change_all("cancel", offsets=[0, 1])
    await calls.change_all("throttle", delay_ms=3_000)
    events = [(e.kind, e.offset, e.reason, e.delay_ms) async for e in stream]
    assert events[0] == ("rescheduled", 1, "", 60_000)
    assert set(events[1:3]) == {("cancelled", 0, "", 0), ("failed", 1, "cancelled", 0)}
    assert events[3:] == [("paused", None, "throttle", 3_000), ("resumed", None, "throttle", 0)]
    history = (await queue.get("0-1", history=True)).history
    assert (history[1].kind, history[1].detail) == ("rescheduled", "due in 1m")


@in_memory
async def test_only_jobs_that_run_in_a_queue_have_events_there(cluster):
    app = cluster.app()
    parents, children = app.queue("parents"), app.queue("children")
    total = parents.task(name="total")(lambda: None)
    tick = parents.task(name="tick")(lambda: None)

    @children.task
    def part(number: int):
        if not number:
            raise Fail("no")

    async with cluster.worker(app):
        await tick.schedule("often", every=10)
        await asyncio.sleep(10)
        await parents.unschedule("often")
        await (await total.options(id="good").after(part.job(1)).send()).result()
        await total.options(id="bad").after(part.job(0)).send()
        await asyncio.sleep(5)
    assert [(e.name, e.kind, e.reason) for e in await read(parents)] == [
        *[(name, kind, "") for name in ("tick", "total") for kind in ("added", "leased", "done")],
        *[("total", "added", ""), ("total", "failed", "child")],
    ]
    assert [e.kind for e in await read(children)] == [
        *["added", "leased", "done"],
        *["added", "leased", "failed"],
    ]
    history = (await parents.get("good", history=True)).history
    assert [each.kind for each in history] == ["added", "leased", "done"]
