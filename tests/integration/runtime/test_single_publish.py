"""Routing and publishing one message through the admin client."""

from dataclasses import replace

import pytest
from logd_client import ErrorCode, LogdError, RecordTooLargeError
from logd_client._transport.methods import PUBLISH_MESSAGE
from logd_wire.errors import AuthError, InvalidRequestError, OutcomeUnknownError, UnknownTopicError

from logd.model.amqp_properties import decode_properties
from logd.model.declarations import binding_arguments
from logd.model.topology import Binding
from tests.integration.jobs.scenes import in_memory
from tests.support.rights import ANN, ROOT, rpc, secure, services_of


async def shop(cluster, **arguments):
    service = services_of(cluster).topology
    owner = service.new_owner()
    await service.declare_exchange(ROOT, "orders", "topic", durable=True)
    await service.declare_exchange(ROOT, "inner", "headers", internal=True)
    await service.declare_queue(ROOT, owner, "paid", durable=True)
    await service.declare_queue(ROOT, owner, "pdf", durable=True, arguments=arguments)
    await service.bind(ROOT, owner, Binding("orders", "paid", "*.paid"))
    await service.bind(ROOT, owner, Binding("orders", "inner", "#", b"", True))
    await service.bind(ROOT, owner, Binding("inner", "pdf", "", binding_arguments({"pages": 2})))
    return cluster.admin()


@in_memory
async def test_a_message_reaches_the_queues_that_its_route_names(cluster):
    admin = await shop(cluster)
    route = await admin.route("orders", "eu.paid", headers={"pages": 2})
    assert sorted(route.queues) == ["paid", "pdf"]
    assert {(source, each.destination) for source, each in route.bindings} == {
        ("orders", "paid"), ("orders", "inner"), ("inner", "pdf"),
    }  # fmt: skip
    assert (await admin.queue("paid").counts()).waiting == 0
    sent = {"headers": {"pages": 2}, "properties": {"content_type": "text/plain"}}
    assert await admin.publish("orders", "eu.paid", b"\xff", **sent) == route
    (job,), _ = await admin.queue("pdf").page("waiting")
    assert (job.record.key, job.record.value) == (b"eu.paid", b"\xff")
    properties = {"content_type": "text/plain", "headers": {"pages": 2}, "delivery_mode": 2}
    assert decode_properties(job.header("amqp-properties")) == properties
    assert (await admin.publish("amq.default", "paid", b"")).queues == ("paid",)
    assert not (await admin.publish("orders", "lost", b"")).routed
    assert (await admin.queue("paid").counts()).waiting == 2


@in_memory
async def test_what_amqp_refuses_is_refused(cluster):
    admin = await shop(cluster, **{"x-max-length": 0, "x-overflow": "reject-publish"})
    for error, exchange, options in [
        (AuthError, "inner", {}),
        (UnknownTopicError, "nope", {}),
        (OutcomeUnknownError, "orders", {"headers": {"pages": 2}}),
        *[
            (InvalidRequestError, "orders", {"properties": each})
            for each in ({"user_id": "root"}, {"priority": 256}, {"type": 1}, {"expiration": "x"})
        ],
    ]:
        with pytest.raises(error):
            await admin.publish(exchange, "eu.paid", b"", **options)
    assert (await admin.queue("paid").counts()).waiting == 1
    with pytest.raises(RecordTooLargeError, match="AMQP client"):
        await admin.publish("orders", "eu.paid", bytes(2**20))
    assert (await admin.publish("orders", "eu.paid", bytes(2**20 - 100))).routed
    for methods, _ in cluster.network._listeners.values():
        methods.unary.pop(PUBLISH_MESSAGE, None)
    with pytest.raises(LogdError) as raised:
        await admin.publish("orders", "eu.paid", b"")
    assert raised.value.code is ErrorCode.UNSUPPORTED_VERSION


@in_memory
async def test_a_route_names_no_queue_that_the_caller_may_not_see(cluster):
    await shop(cluster)
    await secure(cluster, "WRITE topic orders", "DESCRIBE topic orders")
    for call, routed in ("Admin/RouteMessage", False), ("Admin/PublishMessage", True):
        route = await rpc(cluster, ANN, call, exchange="orders", routing_key="eu.paid")
        assert (route.routed, route.queue_count, [*route.queues, *route.steps]) == (routed, 0, [])


@in_memory
async def test_a_full_name_publishes_in_its_virtual_host(cluster):
    admin, service = await shop(cluster), services_of(cluster).topology
    caller = replace(ROOT, vhost="eu")
    await service.declare_queue(caller, service.new_owner(), "paid", durable=True)
    route = await admin.publish("amq.vhost/eu/amq.default", "paid", b"")
    assert route.queues == ("amq.vhost/eu/paid",)
    waiting = [(await admin.queue(name).counts()).waiting for name in (*route.queues, "paid")]
    assert waiting == [1, 0]
