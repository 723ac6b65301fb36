"""Work on many partitions, batches or jobs at once is spread over iterations of the loop."""

import asyncio
import contextlib
import sys
from functools import partial

from logd_wire.errors import InvalidRecordError, LogdError, OutcomeUnknownError

from logd.model.work import WorkAttach, WorkRequest
from logd.node.services.produce_writer import BATCHES_AT_ONCE, Batch
from logd.queues.queue import Queue
from logd.runtime.budget import ByteBudget
from logd.runtime.pacing import ITEMS_AT_ONCE, gather_paced
from logd.runtime.partitions.partitions import Partitions
from logd.runtime.queues.arriving import ARRIVING_AT_ONCE, Arriving
from logd.runtime.queues.dispatcher import ENDED_AT_ONCE
from logd.runtime.replicas.partition import Partition
from logd.runtime.retention.reclaimer import Reclaimer
from logd.runtime.writer.disk_queue import ROUND_CALLS_MAX
from tests.integration.jobs.scenes import in_memory
from tests.integration.node.test_queue_load import drivers_of
from tests.integration.node.test_queue_steps import growth
from tests.integration.node.test_writer import writer_of
from tests.support.flows import Queues, batch_of, flow, node, record
from tests.support.kafka import batch
from tests.support.rights import ROOT


@in_memory
async def test_many_batches_reach_the_broker_in_slices_and_in_order(cluster):
    await cluster.create_topic("t")
    results = asyncio.Queue()
    writer = writer_of(cluster, ROOT, lambda sent, it: results.put_nowait(it.base_offset - sent.id))
    topic_id = writer.topic_id("t")
    sent = [Batch(n, topic_id, 0, -1, -1, batch(b"v")) for n in range(2 * BATCHES_AT_ONCE + 1)]
    steps, _ = await asyncio.gather(
        growth(lambda: sum(not each.records for each in sent), 10), writer.write(sent)
    )
    assert max(steps) == BATCHES_AT_ONCE
    assert {await results.get() for _ in sent} == {0}


@in_memory
async def test_a_large_flow_keeps_its_place(cluster):
    await Queues(cluster).create("q")
    results = asyncio.Queue()
    writer = writer_of(cluster, ROOT, lambda sent, it: results.put_nowait((sent.id, it)))
    records = flow(node("q/0/p", *(node(f"q/0/{n}") for n in range(300))))
    batches = map(batch_of, (records[:-1], records, [record()]))
    topic_id = writer.topic_id("q")
    await writer.write([Batch(n, topic_id, 0, -1, -1, each) for n, each in enumerate(batches)])
    found = dict([await results.get() for _ in range(3)])
    assert isinstance(found[0], InvalidRecordError) and "lacks the child" in str(found[0])
    assert found[1].base_offset + len(records) <= found[2].base_offset


def many_jobs():
    """The last two repeat the id of the first job, and the deduplication id of the second."""
    jobs = [record(id=str(n)) for n in range(ARRIVING_AT_ONCE)]
    jobs[1] = record(id="1", dedup="d")
    return [*jobs, record(id="late", delay=10**6), record(id="0"), record(dedup="d")]


@in_memory
async def test_a_large_batch_arrives_in_parts_before_what_follows_it(cluster):
    queues = await Queues(cluster).create("q")
    adding = asyncio.gather(queues.add("q", *many_jobs()), queues.add("q", record(id="late")))
    assert (await calls_by_iteration(Queue.arrive, adding))[:2] == [1, 1]
    large, small = adding.result()
    first, end = large.base_offset, large.base_offset + ARRIVING_AT_ONCE
    assert large.deduplicated == {end + 1: first, end + 2: first + 1}
    assert small.deduplicated == {small.base_offset: end}


async def test_answers_wait_for_the_last_part():
    done, is_empty = [], asyncio.Event()
    line = Arriving(is_empty.set)
    line.then(done.append, "at once")
    line.add(done.append(part) for part in "ab")
    line.then(done.append, "answer")
    assert done == ["at once"]
    await is_empty.wait()
    assert done == ["at once", "a", "b", "answer"]


@in_memory
async def test_a_queue_that_is_loaded_anew_between_two_parts_has_each_job_once(cluster):
    queues = await Queues(cluster).create("q")
    (driver,) = drivers_of(cluster.process)
    dispatcher = driver.machine

    def fail():
        dispatcher.turn(everything=True)
        driver.on_failure(LogdError("a turn is refused"))

    dispatcher.arrived = fail
    with contextlib.suppress(OutcomeUnknownError):
        await queues.add("q", *many_jobs())
    assert await queues.state("q/late") == "delayed"
    assert dispatcher.queue.state.totals.added == ARRIVING_AT_ONCE
    assert (await queues.call("counts", "q")).waiting == ARRIVING_AT_ONCE


async def calls_by_iteration(function, work):
    """How often each iteration of the loop calls the function, as far as it does."""
    loop, counts = asyncio.get_running_loop(), [0]

    def note(frame, event, _):
        if event == "call" and frame.f_code is function.__code__:
            if not counts[-1]:
                loop.call_soon(counts.append, 0)
            counts[-1] += 1

    sys.setprofile(note)
    try:
        await work
    finally:
        sys.setprofile(None)
    return list(filter(None, counts))


@in_memory
async def test_a_wide_topic_is_altered_checked_and_trimmed_in_steps(cluster):
    count, admin, served = ROUND_CALLS_MAX + 1, cluster.admin(), cluster.process.node
    await cluster.create_topic("t", partitions=count)
    altering = admin.alter_topic_config("t", {"retention.ms": "1d"})
    assert await calls_by_iteration(Partition.reconfigure, altering) == [ROUND_CALLS_MAX, 1]
    altering = admin.alter_topic_config("t", {"retention.ms": "2d"})
    assert not await calls_by_iteration(Partition.follow, altering)
    steps = [ITEMS_AT_ONCE, count - ITEMS_AT_ONCE]
    checking = served._partitions.reclaimer.enforce_retention()
    assert await calls_by_iteration(Reclaimer._retain, checking) == steps
    trimming = served.broker.logs.trim("t", dict.fromkeys(range(count), 0))
    assert await calls_by_iteration(Partitions.find, trimming) == steps


@in_memory
async def test_the_workers_of_a_closed_queue_hear_of_it_in_steps(cluster):
    await Queues(cluster).create("q")
    (driver,) = drivers_of(cluster.process)
    dispatcher, told = driver.machine, set()
    for session in range(1, ENDED_AT_ONCE + 2):
        attach = WorkAttach(driver.partition.id.topic_id, 0, session, 1, 30_000)
        link = dispatcher.attach(attach, WorkRequest(1), ByteBudget(1))
        link.on_news = partial(told.add, session)
    dispatcher.close(LogdError("it has moved"))
    assert (len(told), await growth(told.__len__, 2)) == (ENDED_AT_ONCE, [1, 0])


@in_memory
async def test_paced_calls_begin_in_steps_and_end_with_their_caller(cluster):
    running = set()

    async def call(number):
        running.add(number)
        try:
            await asyncio.Event().wait()
        finally:
            running.remove(number)

    clock = cluster.process.node.ports.clock
    caller = asyncio.ensure_future(gather_paced(clock, map(call, range(10 * ITEMS_AT_ONCE))))
    assert max(await growth(running.__len__, 4)) == ITEMS_AT_ONCE
    caller.cancel()
    await asyncio.wait([caller])
    assert not running
