"""Cancel, reschedule and throttle on real nodes."""

import asyncio

from logd.model.work import JobFailure, JobProgress, JobRetry
from logd.testing import run
from tests.support.flows import Queues, flow, node
from tests.support.message_client import Client
from tests.support.raw_queue import ME, Raw, values


async def change(raw, action, *offsets, **terms):
    return await raw.queues.change(ME, "q", 0, action, offsets=offsets, **terms)


async def job(raw, offset):
    return await raw.queues.job(ME, "q", 0, offset, history=False)


def test_a_cancel_a_priority_and_a_throttle_outlive_a_checkpoint_and_the_leader():
    async def scenario(cluster):
        raw = await Raw(cluster).create(retention__ms="1000")
        await raw.add(b"done", b"retried", b"failed", b"waits", b"last", b"first", priority=5)
        await raw.attach(window=3)
        assert await change(raw, "cancel", 0, 1, 2, 3, 99) == 4
        assert (await raw.next()).cancelled == (0, 1, 2)
        assert await change(raw, "reschedule", 0, 3, 5, priority=0) == 1
        await change(raw, "throttle", delay_ms=20_000)
        await asyncio.sleep(2)
        await raw.fail_over()
        assert 0 < (await raw.queues.counts(ME, "q", 0)).throttled_ms < 8_000
        assert ((await job(raw, 0)).cancelled, (await job(raw, 5)).priority) == (True, 0)
        assert (await raw.attach(held=(0, 1, 2))).cancelled == (0, 1, 2)
        ends = {"retried": (JobRetry(1),), "failed": (JobFailure(2, "attempts", "Boom"),)}
        assert not (await raw.say(settled=(0,), window=9, **ends)).offsets
        found = await raw.queues.ended(ME, "q", 0, [0, 1, 2, 3], 0)
        assert [each.reason for each in found] == ["", *["cancelled"] * 3]
        assert (found[0].state, found[2].error) == ("done", "Boom")
        assert values(await raw.next()) == [b"first", b"last"]

    run(scenario, nodes=3)


def test_a_worker_hears_of_a_cancel_only_after_it_has_the_job():
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.attach(window=1)
        offset = (await raw.add(b"a")).base_offset
        await change(raw, "cancel", offset)
        first, second = await raw.next(), await raw.next()
        assert (first.offsets, first.cancelled, second.cancelled) == ((offset,), (), (offset,))

    run(scenario)


def test_a_report_on_a_waiting_job_outlives_the_leader_and_goes_with_the_job():
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        offset = (await raw.add(b"a")).base_offset
        assert await raw.queues.report(ME, "q", 0, JobProgress(offset, b"50")) == 1
        await cluster.restart(raw.leader)
        queue = cluster.app().queue("q")
        assert (await queue.get(f"0-{offset}")).progress == 50
        await change(raw, "discard", offset)
        assert await raw.queues.report(ME, "q", 0, JobProgress(offset, b"60")) == 0
        assert (await job(raw, offset)).progress == b""

    run(scenario)


def test_an_amqp_consumer_gets_no_held_job_and_no_cancelled_one_again():
    async def scenario(cluster):
        queues = await Queues(cluster).create("q")
        client = Client(cluster, queues.leader("q") % 3 + 1)
        children = node("q/0/acked"), node("q/0/requeued", on_failure="ignore")
        await queues.add("q", *flow(node("q/0/p", *children)))
        consumer = await client.consume(client.broker.image.topology.queue_named("q"), 9)
        acked, requeued = await consumer.receive()
        for name in ("acked", "requeued"):
            await queues.change("cancel", f"q/0/{name}")
        consumer.ack([acked])
        consumer.requeue([requeued])
        assert [each.record.value for each in await consumer.receive()] == [b"p"]
        assert [each.reason for each in await queues.children("q/0/p")] == ["", "cancelled"]

    run(scenario, nodes=3)


def test_the_preparations_of_the_previous_release_s_clients_succeed_and_change_nothing():
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.add(b"a")
        for action in ("prepare", "prepare_controls", "prepare_work"):
            assert await change(raw, action) == 0
        assert await raw.counts() == (1, 0, 0, 0, 0)

    run(scenario)
