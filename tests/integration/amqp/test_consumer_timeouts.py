"""A client that holds a message for too long loses its channel, and the message waits again."""

import pytest

from logd.metadata.commands import AlterTopic
from logd.metadata.topology import SetPolicy
from logd.model.policies import checked_policy
from logd.model.queue_config import CONSUMER_TIMEOUT
from tests.support.amqp_edge import amqp_node, publishing
from tests.support.loops import until

HOUR_MS = 3_600_000
AN_HOUR = {"x-consumer-timeout": HOUR_MS}


@pytest.fixture
async def running(tmp_path):
    async with amqp_node(tmp_path) as running:
        yield running


async def holder(running, of_queue, of_consumer, *, durable=True):
    """A client with one delivery. Without `of_consumer`, it comes from a get."""
    client = await running.open()
    await client.call("queue.declare", "q", False, durable, False, False, False, of_queue)
    client.write(publishing("q"))
    if of_consumer is None:
        await client.call("basic.get", "q", False)
    else:
        await client.call("basic.consume", "q", b"c", *[False] * 4, of_consumer)
        await client.expect("basic.deliver")
    return client


async def check_times_out_after_an_hour(running, client):
    running.sweep(HOUR_MS // 2)
    assert await client.declare("other") == 0
    running.sweep(HOUR_MS + 1)
    code, text, *_ = await client.expect("channel.close")
    assert code == 406
    assert "timed out after 3600000 ms, for queue 'q'" in text
    healthy = await running.open()
    await healthy.consume("q")
    _, _, redelivered, *_ = await healthy.expect("basic.deliver")
    assert redelivered


@pytest.mark.parametrize("durable", [True, False])
@pytest.mark.parametrize(
    "arguments",
    [(AN_HOUR, {}), (AN_HOUR, None), ({}, AN_HOUR), ({"x-consumer-timeout": 1}, AN_HOUR)],
)
async def test_the_argument_of_the_consumer_or_the_queue_applies(running, arguments, durable):
    await check_times_out_after_an_hour(running, await holder(running, *arguments, durable=durable))


async def test_a_later_setting_frees_what_is_held_already(running):
    client = await holder(running, {}, {})
    await running.node.broker.submit(AlterTopic("q", {CONSUMER_TIMEOUT: "1h"}))
    await check_times_out_after_an_hour(running, client)


async def test_a_policy_lowers_the_timeout(running):
    client = await holder(running, {"x-consumer-timeout": 9 * HOUR_MS}, {})
    policy = checked_policy("/", "p", "q", {"consumer-timeout": HOUR_MS})
    await running.node.broker.submit(SetPolicy(policy, running.node.broker.random_bytes(16)))
    await check_times_out_after_an_hour(running, client)


async def test_a_queue_without_a_timeout_takes_that_of_a_declaration(running):
    await (await running.open()).declare("q")
    await check_times_out_after_an_hour(running, await holder(running, AN_HOUR, {}))


async def test_neither_a_cancel_nor_an_uncommitted_ack_stops_the_clock(running):
    client = await holder(running, AN_HOUR, {})
    await client.call("basic.cancel", b"c", False)
    await client.call("tx.select")
    client.send("basic.ack", 1, False)
    await check_times_out_after_an_hour(running, client)


async def test_each_delivery_has_its_own_time(running):
    client, now_ms = await holder(running, AN_HOUR, {}), running.node.ports.clock.monotonic_ms
    between_ms = now_ms() + 1
    await until(lambda: now_ms() > between_ms)
    client.write(publishing("q"))
    await client.expect("basic.deliver")
    client.send("basic.ack", 1, False)
    await client.declare("other")
    running.server.sweep(between_ms + HOUR_MS)
    await check_times_out_after_an_hour(running, client)


@pytest.mark.parametrize("value", [None, "5000", 0, True])
async def test_there_is_no_default_and_a_bad_value_is_warned_of(running, value, caplog):
    arguments = {} if value is None else {"x-consumer-timeout": value}
    client = await holder(running, arguments, arguments)
    running.sweep(1_000 * HOUR_MS)
    assert await client.declare("q") == 0
    assert caplog.text.count("'x-consumer-timeout'") == 2 * len(arguments)
