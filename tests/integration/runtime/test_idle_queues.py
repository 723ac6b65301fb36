"""What queues, workers and AMQP consumers do by the clock alone does not grow with their number."""

import asyncio
import contextlib
import sys
from collections import Counter

import pytest

from logd.runtime.machines.drivers import TICK_MS
from logd.runtime.queues.driver import CHECKPOINT_MS_MAX
from logd.testing import run
from tests.integration.node.test_queue_load import drivers_of
from tests.support.message_client import Client
from tests.support.queue_metrics import queue_samples

NODE = ("/logd/queues/", "/runtime/queues/", "/runtime/machines/", "/runtime/messages/")
WORKER = ("/_engine/jobs/work", "/_core/jobs/work")


@contextlib.contextmanager
def calls_in(*places):
    """Count the calls of the functions in these files, by name."""
    calls, before = Counter(), sys.getprofile()

    def note(frame, event, _argument):
        if event == "call" and any(place in frame.f_code.co_filename for place in places):
            calls[frame.f_code.co_qualname] += 1

    sys.setprofile(note)
    try:
        yield calls
    finally:
        sys.setprofile(before)


async def idle_calls(seconds, *places):
    await asyncio.sleep(20)
    with calls_in(*places) as calls:
        await asyncio.sleep(seconds)
    return calls


def with_tasks(cluster, count):
    app = cluster.app()

    async def work() -> None:
        pass

    return app, [app.queue(f"q{number}").task(work) for number in range(count)]


@pytest.mark.parametrize("nodes", [1, 3])
def test_an_idle_queue_causes_no_call(nodes):
    async def calls_with(cluster, count):
        client = Client(cluster)
        for number in range(count):
            settings = [{}, {"expires.ms": 3_600_000}, {"auto_delete": "true"}][number % 3]
            queue = await client.declare(f"q{number}", settings, in_memory=number % 4 == 3)
            await client.send(queue, b"waits")
        return await idle_calls(10, *NODE)

    few, many = (run(lambda it, n=n: calls_with(it, n), nodes=nodes) for n in (4, 16))
    assert many.total() <= few.total() * 1.1, many - few


def test_an_idle_consumer_at_the_node_of_its_queue_causes_no_call_and_keeps_its_messages():
    async def scenario(cluster):
        client = Client(cluster)
        queue = await client.declare("q", {"auto_delete": "true"})
        await client.send(queue, b"held")
        consumer = await client.consume(queue, 2)
        await consumer.receive()
        calls = await idle_calls(60, *NODE)
        idle = ("Subscription", "DeadLetterMover", "QueueExpiry", "Queue.")
        assert not [name for name in calls if name.startswith(idle)]
        await client.send(queue, b"next")
        assert [each.record.value for each in await consumer.receive()] == [b"next"]

    run(scenario)


def test_the_heartbeats_of_consumers_at_another_node_cause_few_turns():
    async def scenario(cluster):
        queue = await Client(cluster).declare("q", in_memory=True)
        await Client(cluster, 2).consume(queue, 1)
        calls = await idle_calls(20, *NODE)
        assert calls["Dispatcher.on_frame"] >= 9
        assert calls["Dispatcher.turn"] <= 3

    run(scenario, nodes=3)


def test_an_idle_worker_pings_all_its_queues_in_few_messages():
    async def scenario(cluster):
        app, tasks = with_tasks(cluster, 120)
        async with cluster.worker(app):
            await (await tasks[-1].send()).result()
            calls = await idle_calls(10, *NODE, "/rpc/work_lanes")
        assert calls["Dispatcher.on_frame"] >= 120
        assert calls["WorkLanes._take"] <= 12
        assert calls["Dispatcher.turn"] <= 120

    run(scenario)


def test_the_work_of_a_worker_for_a_job_does_not_grow_with_its_queues():
    async def calls_with(cluster, count):
        app, tasks = with_tasks(cluster, count)
        async with cluster.worker(app, 8):
            await (await tasks[0].send()).result()
            await asyncio.sleep(1)
            with calls_in(*WORKER) as calls:
                for _ in range(20):
                    await tasks[0].send()
                    await asyncio.sleep(0.02)
        return calls

    few, many = (run(lambda it, n=n: calls_with(it, n)) for n in (2, 40))
    assert many.total() <= few.total() * 1.1, many - few


def test_a_resting_queue_makes_its_checkpoint_and_the_age_of_its_job_grows():
    async def scenario(cluster):
        await cluster.app().queue("q").add("task", {})
        (driver,) = drivers_of(cluster.process)
        await asyncio.sleep(CHECKPOINT_MS_MAX / 1000 - 10)
        assert driver.rests
        assert driver.machine.queue.state.checkpoint == 0
        await asyncio.sleep(20)
        assert driver.machine.queue.state.checkpoint > 0
        age_s = queue_samples(cluster, 1)["oldest_waiting_seconds", "q"]
        assert age_s == pytest.approx(CHECKPOINT_MS_MAX / 1000 + 10, abs=1)

    run(scenario)


def test_a_resting_queue_follows_its_settings():
    async def scenario(cluster):
        queue = cluster.app().queue("q")
        for _ in range(3):
            await queue.add("task", {})
        (driver,) = drivers_of(cluster.process)
        await asyncio.sleep(10)
        limits = {"queue.max_length": "1", "queue.overflow": "drop-head"}
        await cluster.admin().alter_topic("q", set_config=limits)
        await asyncio.sleep(1)
        assert len(driver.machine.queue.state.waiting) == 1

    run(scenario)


def test_a_delayed_job_of_a_resting_queue_is_due_in_time_after_a_suspend():
    async def scenario(cluster):
        await cluster.app().queue("q").add("task", {}, delay=100)
        (driver,) = drivers_of(cluster.process)
        await asyncio.sleep(10)
        awake_ms = cluster.clock.monotonic_ms
        for clock in (cluster.clock, cluster.process.node.ports.clock, driver.machine.clock):
            clock.monotonic_ms = lambda: awake_ms() + 60_000
        await asyncio.sleep(29)
        assert not driver.machine.queue.state.waiting
        await asyncio.sleep(2)
        assert driver.machine.queue.state.waiting

    run(scenario)


def test_a_queue_that_is_deleted_and_made_again_within_a_tick_ends_its_sessions():
    async def scenario(cluster):
        admin = cluster.admin()
        await admin.create_topic("q", config={"queue": "true"})
        await admin.queue("q").counts()
        (driver,) = drivers_of(cluster.processes[1])
        dispatcher = driver.dispatcher()
        await admin.delete_topic("q")
        await admin.create_topic("q", config={"queue": "true"})
        await admin.queue("q").counts()
        await asyncio.sleep(2 * TICK_MS / 1000)
        assert "is deleted" in str(dispatcher.closed)

    run(scenario)
