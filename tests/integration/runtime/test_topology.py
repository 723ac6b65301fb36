"""The topology service on whole nodes."""

from __future__ import annotations

import asyncio
from functools import partial
from itertools import pairwise

import pytest
from logd_client import BindingInfo
from logd_wire.errors import AuthError, InvalidRequestError, UnknownTopicError

from logd.model.declarations import binding_arguments
from logd.model.routing import route
from logd.model.topology import Binding
from logd.model.work import SessionOptions
from logd.node.services.topology import QueueLockedError
from logd.testing import run
from tests.support.cluster_metadata import broker, formed
from tests.support.rights import ANN, services_of


def connected(cluster, node=1):
    service = services_of(cluster, node).topology
    return service, service.new_owner()


def test_declarations_reach_every_node_and_cost_nothing_the_second_time():
    async def declare(service, owner):
        await service.declare_exchange(ANN, "orders", "topic", durable=True)
        for name in ("on disk", "in memory"):
            await service.declare_queue(ANN, owner, name, durable=name == "on disk")
            await service.bind(ANN, owner, Binding("orders", name, "order.#"))

    def routed(cluster, node):
        return [
            each.name for each in route(broker(cluster, node).image.topology, "orders", "order")
        ]

    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        await asyncio.gather(*(declare(*connected(cluster, 2)) for _ in range(2)))
        assert [routed(cluster, node) for node in (1, 2, 3)] == [["on disk", "in memory"]] * 3
        before = broker(cluster, 1).quorum.end_index, cluster.clock.monotonic_ms()
        await declare(*connected(cluster, 3))
        assert (broker(cluster, 1).quorum.end_index, cluster.clock.monotonic_ms()) == before
        await cluster.restart(2)
        assert routed(cluster, 2) == ["on disk"]

    run(scenario, nodes=3)


def test_a_durable_queue_is_declared_while_the_controller_dies():
    async def scenario(cluster):
        assert await formed(cluster, 1, 2, 3) == 1
        service, owner = connected(cluster, 2)
        await service.declare_exchange(ANN, "x", "direct")
        await cluster.crash(1)
        queue = await service.declare_queue(ANN, owner, "q", durable=True)
        assert await service.counts(queue) == (0, 0)
        assert broker(cluster, 3).image.topic_named("q").replication_factor == 3

    run(scenario, nodes=3)


def test_exclusive_queues_are_locked_and_released_through_an_outage():
    async def scenario(cluster):
        await formed(cluster, 1, 2, 3)
        (service, owner), (other, stranger) = connected(cluster, 2), connected(cluster, 3)
        name = (await service.declare_queue(ANN, owner, "", exclusive=True, durable=True)).name
        for call in (
            partial(other.declare_queue, ANN, stranger, name, exclusive=True),
            partial(other.delete_queue, ANN, stranger, name),
            partial(other.purge, ANN, stranger, name),
            partial(other.bind, ANN, stranger, Binding("amq.topic", name)),
            partial(other.unbind, ANN, stranger, Binding("amq.topic", name)),
            partial(service.declare_queue, ANN, owner, name),
        ):
            with pytest.raises(QueueLockedError):
                await call()
        await cluster.crash(1)
        await cluster.crash(3)
        release = asyncio.create_task(service.release(owner))
        await cluster.clock.sleep_ms(40_000)
        assert not release.done()
        await cluster.restart(1)
        await release
        assert not service.current.queues

    run(scenario, nodes=3)


@pytest.mark.parametrize(("owners", "queues", "at_once"), [(3, 40, 40), (40, 1, 16)])
def test_connections_that_close_together_are_released_in_turns(owners, queues, at_once):
    async def scenario(cluster):
        service, _ = connected(cluster)
        closed = [service.new_owner() for _ in range(owners)]
        for owner in closed * queues:
            await service.declare_queue(ANN, owner, "", exclusive=True)
        left = [owners * queues]

        async def release(owner):
            await service.release(owner)
            left.append(len(service.current.queues))

        await asyncio.gather(*map(release, closed))
        assert left[-1] == 0
        assert max(before - after for before, after in pairwise(left)) <= at_once

    run(scenario)


def test_refusals():
    async def scenario(cluster):
        service, owner = connected(cluster)
        exchange, queue = (
            partial(service.declare_exchange, ANN),
            partial(service.declare_queue, ANN, owner),
        )
        await queue("q")
        for call, kind, says in [
            (exchange("amq.topic", "direct"), InvalidRequestError, "'type'.*'direct'.*'topic'"),
            (exchange("x", "other"), InvalidRequestError, "other"),
            (exchange("amq.x", "topic"), AuthError, "reserved"),
            (exchange("\udcff", "topic"), InvalidRequestError, "UTF-8"),
            (service.delete_exchange(ANN, "amq.topic"), AuthError, "reserved"),
            (queue("amq.q"), AuthError, "reserved"),
            (queue("q", durable=True), InvalidRequestError, "'durable'"),
            (queue("q", auto_delete=True), InvalidRequestError, "'auto_delete'"),
            (service.bind(ANN, owner, Binding("", "q")), AuthError, "default exchange"),
            (service.bind(ANN, owner, Binding("x", "q")), UnknownTopicError, "no exchange 'x'"),
            (service.bind(ANN, owner, Binding("x", "q", "\udcff")), InvalidRequestError, "UTF-8"),
            (service.purge(ANN, owner, "r"), UnknownTopicError, "no queue 'r'"),
        ]:
            with pytest.raises(kind, match=says):
                await call
        await exchange("inner", "topic", internal=True)
        with pytest.raises(AuthError, match="internal"):
            service.check_publish(ANN, "inner", [""])

    run(scenario)


def test_a_job_queue_can_be_declared_purged_and_deleted():
    async def scenario(cluster):
        service, owner = connected(cluster)
        await cluster.admin().create_topic("q", config={"queue": "true", "queue.rate": "5/s"})
        queue = await service.declare_queue(ANN, owner, "q", durable=True)
        producer = cluster.producer()
        await (await producer.send("q", b"1"))
        assert await service.purge(ANN, owner, "q") == 1
        await (await producer.send("q", b"2"))
        await broker(cluster, 1).messages.subscribe(queue, SessionOptions(consumes=True))
        for condition, says in [("if_empty", "not empty"), ("if_unused", "in use")]:
            with pytest.raises(InvalidRequestError, match=says):
                await service.delete_queue(ANN, owner, "q", **{condition: True})
        assert [await service.delete_queue(ANN, owner, "q") for _ in range(2)] == [1, 0]
        assert "q" not in broker(cluster, 1).image.topic_ids

    run(scenario)


def test_the_admin_client_reads_every_page_of_bindings():
    async def scenario(cluster):
        service, owner = connected(cluster)
        arguments, keys = {"a": "\0" * 4_000}, list("abcdefghijklmno")
        for key in reversed(keys):
            binding = Binding("amq.match", "amq.topic", key, binding_arguments(arguments), True)
            await service.bind(ANN, owner, binding)
        found = await cluster.admin().describe_exchange("amq.match")
        assert [each.routing_key for each in found.bindings] == keys
        assert found.bindings[0] == BindingInfo("amq.topic", "exchange", "a", arguments)
        assert found.exchange in await cluster.admin().list_exchanges()

    run(scenario)
