"""A lone request wakes no task that has nothing to do, and what is put off still happens."""

import asyncio
from types import SimpleNamespace

import pytest
from logd_wire.errors import InvalidRequestError, NotLeaderError

from logd.native import IS_COMPILED
from logd.queues.queue import LAZY_MS
from logd.runtime import relay_frames as calls
from logd.runtime.messages.local_queues import LocalQueues
from logd.runtime.messages.relay_server import RelayServerStream
from logd.runtime.queues.dispatcher import ARRIVED_DELAY_MS
from logd.runtime.replication.replica_server import NEWS_DELAY_MS
from logd.runtime.signal import Wake
from logd.runtime.writer.disk_driver import LEDGER_DELAY_MS
from logd.testing import run
from tests.integration.runtime.test_idle_queues import calls_in
from tests.support.driver_bench import Bench, Target
from tests.support.loops import settle
from tests.support.message_client import TO_DEAD, Client, values

COUNT = 20


def test_a_wake_keeps_its_earliest_deadline_across_waits():
    async def scenario(cluster):
        now_ms = cluster.clock.monotonic_ms
        wake, began_ms = Wake(cluster.clock), now_ms()
        first = wake.wait(began_ms + 500)
        wake.set()
        assert first.done()
        wake.set_by(began_ms + 100)
        await wake.wait(began_ms + 300)
        assert now_ms() - began_ms == pytest.approx(100, abs=1)
        await wake.wait(began_ms + 700)
        assert now_ms() - began_ms == pytest.approx(700, abs=1)

    run(scenario)


async def test_a_ledger_line_that_is_due_shares_the_round_of_a_batch():
    bench, target = Bench(), Target(b"a")
    await bench.finish(bench.append(target))
    await settle()
    bench.now_ms += LEDGER_DELAY_MS
    answer = bench.append(target)
    await settle()
    assert (bench.ledger.lines, target.log.written) == ([{target.key: 1}], 2)
    await bench.finish(answer)
    await bench.spawn.cancel_all()


async def lone_messages(cluster):
    """The node's calls while messages are sent one by one, and their duration."""
    client = Client(cluster)
    queue = await client.declare("q")
    await client.send(queue, b"first")
    await asyncio.sleep(2 * LAZY_MS / 1000)
    began_ms = cluster.clock.monotonic_ms()
    with calls_in("/logd/runtime/") as made:
        for _ in range(COUNT):
            await client.send(queue, b"next")
    return made, cluster.clock.monotonic_ms() - began_ms


def test_lone_messages_without_a_consumer_share_turns_and_start_no_task():
    made, took_ms = run(lone_messages)
    assert made["Dispatcher.turn"] <= 1 + took_ms // ARRIVED_DELAY_MS < COUNT / 2
    assert made["RelayServerStream._appended"] == COUNT
    assert not made["RelayServerStream._run"]


def test_a_queue_with_a_maximum_length_takes_a_turn_for_each_message():
    """Each message pushes the one before it out at once, and not after the delay of arrivals."""

    async def scenario(cluster):
        client, now_ms = Client(cluster), cluster.clock.monotonic_ms
        dropped = await client.consume(await client.declare("dead"), COUNT)
        queue = await client.declare("q", {"max_length": 1} | TO_DEAD)
        await client.send(queue, b"0")
        for number in range(COUNT):
            await asyncio.sleep(2 * LAZY_MS / 1000)
            await client.send(queue, b"%d" % (number + 1))
            sent_ms = now_ms()
            assert values(await dropped.receive()) == [b"%d" % number]
            assert now_ms() - sent_ms < ARRIVED_DELAY_MS / 2

    run(scenario)


def test_messages_without_a_consumer_get_their_turn():
    async def scenario(cluster):
        await lone_messages(cluster)
        with calls_in("/logd/runtime/queues/") as made:
            await asyncio.sleep((2 * ARRIVED_DELAY_MS + LAZY_MS) / 1000)
        return made["QueueDriver.append"]

    assert run(scenario) == 1


def test_a_high_watermark_wakes_no_stream_of_a_follower():
    made, took_ms = run(lone_messages, nodes=3)
    # The profiler counts a coroutine when it starts and when it resumes: twice for each frame.
    # Tails ship without it.
    assert made["ReplicaSession._look"] == (0 if IS_COMPILED else 2 * COUNT)
    assert made["ReplicaSession.next_frames"] <= 2 * (2 * COUNT + 2 + took_ms // NEWS_DELAY_MS)


def stream_with(submit):
    answers, found = [], SimpleNamespace(config=SimpleNamespace(queue=object()))
    local = LocalQueues(lambda _: found, None, SimpleNamespace(submit=submit), None, None, None)
    return RelayServerStream(local, lambda *answer: answers.append(answer)), answers


async def test_a_relayed_append_that_is_refused_is_answered_after_on_call_has_returned():
    refusal = NotLeaderError("led elsewhere")

    def refuse(*_, **__):
        raise refusal

    stream, answers = stream_with(refuse)
    stream.on_call(1, calls.Append(b"q" * 16, b""))
    assert answers == []
    await settle()
    assert answers == [(1, refusal)]


async def test_a_relayed_append_that_is_cancelled_goes_on_without_an_answer():
    replies = []
    stream, answers = stream_with(lambda *arguments, **_: replies.append(arguments[-1]))
    append = calls.Append(b"q" * 16, b"")
    stream.on_call(1, append)
    stream.on_call(2, append)
    with pytest.raises(InvalidRequestError, match="under way already"):
        stream.on_call(1, append)
    stream.on_call(1, calls.Cancel())
    for reply in replies:
        reply(None)
    await settle()
    assert answers == [(2, calls.Done())]
