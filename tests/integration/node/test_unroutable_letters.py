"""Dead letters that reach no queue: those that a limit drops, and those that stay."""

import asyncio

import pytest

from logd.testing import run
from tests.integration.node.test_dead_letter_targets import AT_ONCE, REFUSES, numbered, state_of
from tests.support.message_client import TO_DEAD, Client
from tests.support.queue_metrics import queue_samples

CYCLE = {"dead-letter-exchange": "", "dead-letter-routing-key": "q"}
MISSING = {"dead-letter-exchange": "missing"}
UNBOUND = {"dead-letter-exchange": "amq.fanout"}
FIVE = {"max-length": 5}
TTL = {"message-ttl": 0}
AT_LEAST_ONCE = {"dead-letter-strategy": "at-least-once"}


@pytest.mark.parametrize(
    ("policy", "own", "failed", "dropped"),
    [
        (CYCLE | FIVE, {}, 0, 15),
        (MISSING | FIVE, {}, 0, 15),
        (UNBOUND | {"max-length-bytes": 20}, {}, 0, 15),
        (CYCLE | TTL, {}, 0, 20),
        (MISSING | TTL | FIVE, {}, 0, 20),
        (MISSING | TTL, {}, 20, 0),
        (MISSING | TTL | REFUSES | {"max-length": 50}, {}, 20, 0),
        (CYCLE | TTL, REFUSES, 20, 0),
        (CYCLE | TTL | AT_LEAST_ONCE, {"type": "quorum"}, 20, 0),
        (CYCLE | FIVE, {"keep_failed": -1}, 15, 0),
        (CYCLE | FIVE, {"keep_failed": 3}, 3, 0),
    ],
)
def test_a_limit_bounds_what_is_stored(policy, own, failed, dropped, caplog):
    async def scenario(cluster):
        client = Client(cluster)
        await cluster.admin().set_policy("all", ".*", policy)
        queue = await client.declare("q", {"keep_failed": 0} | own)
        await client.send(queue, *numbered(20))
        await asyncio.sleep(2)
        assert queue_samples(cluster)["dropped_letters_total", "q"] == dropped
        await cluster.stop(1)
        await cluster.restart(1)
        await asyncio.sleep(2)
        assert len((await state_of(cluster, queue)).failed) == failed

    run(scenario)
    assert caplog.text.count("drops messages beyond its limits") == bool(dropped)


def test_a_job_queue_keeps_its_failed_jobs():
    async def scenario(cluster):
        config = {"queue": "true", "queue.max_length": "1", "queue.dead_letter.exchange": "missing"}
        config["queue.overflow"] = "drop-head"
        await cluster.admin().create_topic("q", partitions=1, config=config)
        client = Client(cluster)
        await client.send(queue := client.broker.image.topology.queue_named("q"), *numbered(4))
        await asyncio.sleep(2)
        assert len((await state_of(cluster, queue)).failed) == 3

    run(scenario)


def test_a_limit_drops_no_letter_that_waits_for_a_full_target():
    async def scenario(cluster):
        client = Client(cluster)
        await client.declare("dead", REFUSES | {"max_length": 1})
        queue = await client.declare("q", TO_DEAD | {"max_length": 1})
        await client.send(queue, *numbered(10))
        await asyncio.sleep(2)
        assert len((await state_of(cluster, queue)).pending_dead_letters) == 8

    run(scenario)


@pytest.mark.parametrize(("keep", "kept"), [("2", 2), ("1s", 0)])
def test_keep_failed_applies_while_later_letters_are_pending(keep, kept):
    async def scenario(cluster):
        client = Client(cluster)
        await client.send(queue := await client.declare("q", TO_DEAD | AT_ONCE), *numbered(10))
        await asyncio.sleep(2)
        await client.declare("dead", REFUSES | {"max_length": 1})
        await client.send(queue, *numbered(5))
        await asyncio.sleep(2)
        config = {"queue.keep_failed": keep}
        await client.broker.topics.alter_topic("q", set_config=config, delete_config=())
        await asyncio.sleep(2)
        state = await state_of(cluster, queue)
        assert (len(state.pending_dead_letters), len(state.failed)) == (4, 4 + kept)

    run(scenario)
