"""Fanouts, floods and runs of acks, with a raw client."""

from logd_wire.limits import KIB

from logd.amqp import methods
from logd.amqp.publishing import COPIES_PER_STEP
from tests.support.amqp_edge import amqp_node, publishing
from tests.support.logins import LOCAL
from tests.support.loops import until
from tests.support.rights import rule

TO_ALL = publishing("", exchange=b"amq.fanout")


async def bind(client, *names):
    for name in names:
        await client.declare(name, durable=False)
        await client.call("queue.bind", name, "amq.fanout", "", False, {})


async def test_a_consumer_that_loses_its_right_gets_no_shared_message(tmp_path):
    async with amqp_node(tmp_path, enforced=True) as amqp:
        security = amqp.node.services.security
        rights = [rule(f"ALL topic {name}") for name in ("a", "b", "amq.fanout")]
        await security.change_acls(LOCAL, rights, [])
        loser, keeper = [await amqp.open("PLAIN", b"\0ann\0right") for _ in range(2)]
        await bind(keeper, "a", "b")
        await loser.consume("a")
        await keeper.consume("b")
        await security.change_acls(LOCAL, [], rights[:1])
        keeper.write(TO_ALL)
        await keeper.expect("basic.deliver")
        assert (await loser.expect("channel.close"))[0] == 403
        await loser.call("connection.close", 200, "", 0, 0)


async def test_the_acks_before_an_unknown_tag_count(tmp_path):
    async with amqp_node(tmp_path) as amqp:
        client = await amqp.open()
        await bind(client, "q")
        client.write(TO_ALL * 3)
        for _ in range(3):
            await client.call("basic.get", "q", False)
        client.write(b"".join(methods.ack(1, tag, False) for tag in (2, 1, 2, 3)))
        code, text, *method = await client.expect("channel.close")
        assert (code, method) == (406, [60, 80]) and text.endswith("unknown delivery tag 2")
        assert await (await amqp.open()).declare("q", durable=False) == 1


async def test_a_flood_to_many_queues_is_cut_into_steps_and_not_read_ahead(tmp_path):
    async with amqp_node(tmp_path) as amqp:
        client = await amqp.open()
        await bind(client, *map(str, range(21)))
        [connection] = amqp.server._listener.connections.values()
        connection.received(TO_ALL * 500)
        assert amqp.server.published == COPIES_PER_STEP // 20
        assert connection.wire.paused
        assert await client.declare("20", durable=False) == 500


async def test_other_channels_are_read_once_a_backlog_is_stuck(tmp_path):
    async with amqp_node(tmp_path) as amqp:
        client, budget = await amqp.open(), amqp.node.broker.budgets["produce"]
        await bind(client, *map(str, range(21)))
        [connection] = amqp.server._listener.connections.values()
        connection.received(TO_ALL * 500)
        budget.overdraw(budget.bytes_max)
        await until(lambda: budget.has_waiters)
        amqp.sweep(0, 0)
        await client.call("channel.open", "", channel=2)
        assert amqp.server.held_bytes > 100 * KIB
        budget.release(budget.bytes_max)
        assert await client.declare("20", durable=False) == 500
