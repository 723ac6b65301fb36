"""Queues on real nodes, driven frame by frame without the client's worker."""

import asyncio

import pytest
from logd_wire.errors import InvalidRecordError, LogdError, NotEnoughReplicasError

from logd.model.work import JobFailure, JobRetry
from logd.testing import run
from tests.support.raw_queue import ME, Raw, values


def test_leases_outcomes_and_delays_outlive_a_checkpoint_and_the_leader():
    async def scenario(cluster):
        raw = await Raw(cluster).create(retention__ms="1000")
        await raw.add(b"a", b"b", b"c", b"d")
        assert values(await raw.attach(window=4)) == [b"a", b"b", b"c", b"d"]
        failed, retried = (JobFailure(1, "attempts", "Boom", "line 1"),), (JobRetry(2, 20_000),)
        await raw.say(settled=(0,), results=(b"42",), failed=failed, retried=retried)
        await asyncio.sleep(2)
        await raw.fail_over()
        assert await raw.counts() == (0, 1, 1, 1, 1)
        done, dead = await raw.queues.ended(ME, "q", 0, [0, 1, 2], 0)
        assert (done.result, dead.error, dead.traceback) == (b"42", "Boom", "line 1")
        assert (await raw.attach(held=(0, 3), window=2)).lost == (0,)
        again = await raw.next()
        assert (values(again), again.failures) == ([b"c"], (1,))
        job = await raw.queues.job(ME, "q", 0, 2, history=True)
        assert [each.kind for each in job.history] == ["added", "leased", "retried", "leased"]

    run(scenario, nodes=3)


def test_a_repeated_batch_learns_its_duplicates_from_the_next_leader():
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        assert (await raw.add(b"a", b"b", id="x", sequence=0)).deduplicated == {1: 0}
        await raw.fail_over()
        again = await raw.add(b"a", b"b", id="x", sequence=0)
        assert (again.duplicate, again.deduplicated) == (True, {1: 0})
        assert await raw.counts() == (1, 0, 0, 0, 0)

    run(scenario, nodes=3)


def test_batches_written_during_a_load_arrive_once():
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.add(b"before")
        await cluster.crash()
        await cluster.restart()
        added = []
        for _ in range(200):
            added.append(raw.add(b"during"))
            await asyncio.sleep(0.0001)
        await asyncio.gather(*added)
        assert await raw.counts() == (201, 0, 0, 0, 0)

    run(scenario)


def test_the_result_of_a_job_that_is_not_kept_is_found_in_the_log():
    async def scenario(cluster):
        raw = await Raw(cluster).create(queue__keep_done="0")
        await raw.add(*[b"v"] * 30)
        await raw.attach(window=30)
        waiting = asyncio.ensure_future(raw.queues.ended(ME, "q", 0, [29], 30_000))
        await asyncio.sleep(1)
        results = tuple(bytes([number]) * 60_000 for number in range(30))
        await raw.say(settled=tuple(range(30)), results=results)
        found = await waiting + await raw.queues.ended(ME, "q", 0, [3], 0)
        assert [(job.state, job.result) for job in found] == [("done", results[n]) for n in (29, 3)]
        assert await raw.queues.job(ME, "q", 0, 30, history=False) is None

    run(scenario)


@pytest.mark.parametrize("option", [{"delay": "1h"}, {"priority": -1}, {"id": "x" * 256}])
def test_a_bad_option_refuses_its_batch(option):
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        with pytest.raises(InvalidRecordError, match=f"logd-{next(iter(option))} takes"):
            await raw.add(b"a", **option)

    run(scenario)


def test_without_enough_replicas_a_session_lives_on_and_its_answer_waits():
    async def scenario(cluster):
        raw = await Raw(cluster).create(min__insync__replicas="3")
        await raw.add(b"a", b"b")
        await raw.attach(window=1)
        follower = raw.leader % 3 + 1
        await cluster.stop(follower)
        await asyncio.sleep(5)
        assert (await raw.say(settled=(0,), window=1, ping=True)).heard
        with pytest.raises(NotEnoughReplicasError):
            await raw.counts()
        await cluster.restart(follower)
        assert values(await raw.next()) == [b"b"]

    run(scenario, nodes=3)


def test_deleting_a_queue_ends_its_streams():
    async def scenario(cluster):
        raw = await Raw(cluster).create()
        await raw.attach(window=1)
        await raw.node.broker.topics.delete_topic("q")
        with pytest.raises(LogdError, match="queue q is deleted"):
            await raw.next()

    run(scenario)
