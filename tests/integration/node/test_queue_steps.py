"""Bulk work of a queue is cut into short steps of the loop, and a late leader ends no session."""

import asyncio

import pytest
from logd_wire import WireRecord, decode_batch, encode_batch, job_headers
from logd_wire.errors import InvalidRecordError

from logd.model.work import JobFailure, JobRetry
from logd.queues import checkpoint
from logd.queues.decisions import BULK_MAX
from logd.queues.expiry import EXPIRED_MAX
from logd.queues.sessions import EXCUSE_MS
from logd.runtime.messages.forwarder import TICKS_AT_ONCE
from logd.runtime.queues import cron, flows, schedules
from logd.runtime.queues.intake import INCOMING_JOBS_MAX
from logd.runtime.queues.link import PART_WEIGHT
from logd.runtime.queues.roles import MOVED_AT_ONCE, SCHEDULES_AT_ONCE
from tests.integration.jobs.scenes import in_memory
from tests.integration.node.test_queue_load import drivers_of
from tests.integration.runtime.test_idle_queues import calls_in
from tests.support.flows import Queues, batch_of, flow, node, schedule
from tests.support.raw_queue import ME, Raw


def dispatcher_of(cluster):
    (driver,) = drivers_of(cluster.process)
    return driver.machine


async def growth(count, iterations=300):
    """How `count()` grows in each iteration of the loop, while the virtual clock stands still."""
    steps = []
    for _ in range(iterations):
        before = count()
        await asyncio.sleep(0)
        steps.append(count() - before)
    return steps


async def with_backlog(cluster, count, **options):
    raw = await Raw(cluster).create()
    for first in range(0, count, 500):
        await raw.add(*(b"%d" % n for n in range(first, first + 500)), **options)
    return raw, dispatcher_of(cluster).queue.state.totals


@in_memory
async def test_a_large_window_is_filled_in_short_turns_that_wait_for_no_write(cluster):
    raw, totals = await with_backlog(cluster, 3 * BULK_MAX)
    await raw.attach()
    raw.work.submit(raw.frame(window=10_000))
    assert list(filter(None, await growth(lambda: totals.leased, 4))) == [BULK_MAX] * 3


@in_memory
async def test_a_large_frame_is_applied_in_parts_and_confirmed_once(cluster):
    raw, totals = await with_backlog(cluster, 6_000)
    held = (await raw.attach(pull=6_000)).offsets
    while len(held) < 6_000:
        held += (await raw.next()).offsets
    frame = raw.frame(
        settled=held[:4_500],
        results=tuple(b"%d" % each for each in held[:4_500]),
        retried=tuple(map(JobRetry, held[4_500:5_200])),
        failed=tuple(JobFailure(each, "rejected") for each in held[5_200:]),
    )
    steps, _ = await asyncio.gather(
        growth(lambda: totals.settled + 10 * (totals.retried + totals.failed)),
        raw.work.submit_in_parts(frame),
    )
    assert max(steps) == PART_WEIGHT
    assert (await raw.next()).confirmed == frame.sequence
    assert (totals.settled, totals.retried, totals.failed) == (4_500, 700, 800)
    last = await raw.queues.job(ME, "q", 0, held[4_499], history=False)
    assert last.result == b"%d" % last.offset


@in_memory
async def test_a_backlog_expires_in_short_turns(cluster):
    _, totals = await with_backlog(cluster, 2_000, ttl=5_000)
    dispatcher = dispatcher_of(cluster)
    await dispatcher.commit()
    wall_ms = dispatcher.clock.wall_ms
    dispatcher.clock.wall_ms = lambda: wall_ms() + 6_000
    dispatcher.wake()
    assert max(await growth(lambda: totals.failed)) <= 2 * EXPIRED_MAX
    assert totals.failed == 2_000


@pytest.mark.parametrize("gone", [(), (0, 200, 499, 700, 710)])
@in_memory
async def test_the_frames_of_a_backlog_have_the_records_of_their_jobs(cluster, gone):
    raw, values = await Raw(cluster).create(), {}
    for batch in range(4):
        some = [b"%d/%d" % (batch, n) for n in range(500)]
        values |= enumerate(some, (await raw.add(*some)).base_offset)
        # A turn lies between the batches.
        await raw.counts()
    await raw.queues.change(ME, "q", 0, "discard", offsets=gone)
    await raw.attach()
    got = {}
    with calls_in("/runtime/queues/") as calls:
        for window in (333, 1_200, 2_000 - len(gone)):
            raw.work.submit(raw.frame(window=window))
            while len(got) < window:
                response = await raw.next()
                records = [each.value for each in decode_batch(response.records)]
                got |= zip(response.offsets, records, strict=True)
    assert got == {at: value for at, value in values.items() if at not in gone}
    assert bool(calls["frame_of"]) == bool(gone)


@pytest.mark.parametrize("last_line", ["0 0 1 1 *", "0 0 31 2 *"])
@in_memory
async def test_cron_lines_are_searched_in_steps_and_later_batches_keep_their_place(
    cluster, last_line
):
    raw, queues = await Raw(cluster).create(), Queues(cluster)
    await queues.call("change", "q", "prepare")
    lines = [*(f"{minute} 3 1 7 *" for minute in range(59)), last_line]

    def produce(records):
        where = raw.topic.topic_id, 0, batch_of(records)
        return raw.node.broker.produce(*where, leader_epoch=-1, acks=-1, admit=lambda *_: None)

    def searches():
        return sum(cron.tick_after.cache_info()[:2])

    declared = produce([schedule(line, cron=line) for line in lines])
    job = produce([WireRecord(0, 1, None, b"later")])
    assert max(await growth(searches)) == 2 * SCHEDULES_AT_ONCE
    before = searches()
    if "31" in last_line:
        with pytest.raises(InvalidRecordError, match="record 59 of the batch"):
            await declared
        assert (await job).base_offset == 0
        return
    assert (await declared).base_offset < (await job).base_offset
    assert searches() == before
    ticks = [each.due_ms for each in await queues.jobs("q", "scheduled")]
    assert ticks[:59] == [ticks[0] + 60_000 * minute for minute in range(59)]


@in_memory
async def test_a_schedule_that_is_removed_between_the_steps_does_not_tick(cluster, monkeypatch):
    queues, next_tick = await Queues(cluster).create("q"), schedules.next_tick

    def remove_soon(offset, known, *terms, **options):
        if known.name == b"0":
            asyncio.get_running_loop().call_soon(dispatcher_of(cluster).queue.unschedule, b"0")
        return next_tick(offset, known, *terms, **options)

    monkeypatch.setattr(schedules, "next_tick", remove_soon)
    await queues.add("q", *(schedule(n, every=5_000, limit=1) for n in range(2 * TICKS_AT_ONCE)))
    await asyncio.sleep(6)
    assert (await queues.call("counts", "q")).waiting == 2 * TICKS_AT_ONCE - 1


@pytest.mark.parametrize("step", ["sent_on", "role_of_child"])
@in_memory
async def test_the_records_of_a_move_are_made_and_read_in_steps(cluster, monkeypatch, step):
    queues, real = await Queues(cluster).create("q", "c"), getattr(flows, step)
    in_step, counts = [], []

    def counted(*arguments):
        asyncio.get_running_loop().call_soon(in_step.clear)
        in_step.append(arguments)
        counts.append(len(in_step))
        return real(*arguments)

    monkeypatch.setattr(flows, step, counted)
    await queues.add("q", *flow(node("q/0/p", *(node(f"c/0/{n}") for n in range(200)))))
    assert len(await queues.work("c")) == 200
    assert await queues.state("q/0/p") == "waiting"
    assert max(counts) == MOVED_AT_ONCE


@in_memory
async def test_a_checkpoint_packs_flows_later_as_they_were_at_its_copy(cluster):
    queues = await Queues(cluster).create("q")
    for n in range(200):
        await queues.add("q", *flow(node(f"q/0/p{n}", node(f"q/0/c{n}"))))
    state = dispatcher_of(cluster).queue.state
    with calls_in("/queues/checkpoint") as calls:
        later = checkpoint.dump(state)
    assert 0 < sum(calls.values()) < 200
    at_once = list(checkpoint.dump(state))
    await queues.work("q")
    assert await queues.state("q/0/p0") == "waiting"
    assert list(later) == at_once


@pytest.mark.parametrize("is_alive", [True, False])
@in_memory
async def test_a_leader_that_is_late_reads_heartbeats_before_it_ends_a_session(cluster, is_alive):
    raw, totals = await with_backlog(cluster, 500)
    await raw.attach(window=1)
    dispatcher = dispatcher_of(cluster)

    async def stall(length_ms):
        monotonic_ms = dispatcher.clock.monotonic_ms
        dispatcher.clock.monotonic_ms = lambda: monotonic_ms() + length_ms
        await dispatcher.commit()

    await stall(31_000)
    assert totals.lost == 0
    if is_alive:
        raw.work.submit(raw.frame(window=1, ping=True))
    await stall(2 * EXCUSE_MS)
    assert totals.lost == (not is_alive)


@in_memory
async def test_a_flood_of_jobs_with_ids_arrives_in_steps_and_in_order(cluster):
    await Queues(cluster).create("q")
    queues, outcomes = cluster.process.node.broker.queues, []
    (driver,) = drivers_of(cluster.process)
    state = (await queues.driver_of(driver.partition)).machine.queue.state
    ids = [b"%d" % n for n in range(3 * INCOMING_JOBS_MAX)]
    for first in range(0, len(ids), 128):
        records = [
            WireRecord(n, 1, None, b"", [(job_headers.ID, ids[first + n])]) for n in range(128)
        ]
        queues.submit(
            driver.partition, encode_batch(records), driver.leader_epoch, -1, outcomes.append
        )
    steps = []
    async with asyncio.timeout(5):
        while len(outcomes) < len(ids) // 128:
            steps.append(sum(options.size for options in driver.incoming))
            await asyncio.sleep(0.0005)
    assert max(steps) == INCOMING_JOBS_MAX
    assert sorted(state.ids, key=state.ids.get) == ids
