"""Rights on exchanges and declared queues."""

from __future__ import annotations

from inspect import isawaitable

import pytest
from logd_wire.errors import AuthError

from logd.model.access import Permission
from logd.model.topology import Binding
from logd.testing import run
from tests.support.rights import ANN, BOB, ROOT, rule, secure, services_of

DLX, KEY = "queue.dead_letter.exchange", "queue.dead_letter.routing_key"


def calls(services):
    """Each call, after the rights that it needs."""
    service, topics = services.topology, services.topics
    ann = ANN, service.new_owner()

    def declare(name, exchange):
        return service.declare_queue(*ann, name, arguments={"x-dead-letter-exchange": exchange})

    def alter(changed, *deleted):
        return topics.alter(ANN, "t", set_config=changed, delete_config=deleted)

    alternate, config = {"alternate-exchange": "x"}, {"queue": "true", DLX: "amq.default", KEY: "a"}
    return [
        ("CREATE x", lambda: service.declare_exchange(ANN, "x", "topic")),
        (
            "CREATE y,READ y,WRITE x",
            lambda: service.declare_exchange(ANN, "y", "topic", arguments=alternate),
        ),
        ("CREATE q@é", lambda: service.declare_queue(*ann, "q@é", durable=True)),
        ("CREATE a,READ a,WRITE x", lambda: declare("a", "x")),
        ("CREATE b,READ b,WRITE amq.default", lambda: declare("b", "")),
        (
            "CREATE t,READ t,WRITE a",
            lambda: topics.create(ANN, "t", partitions=1, replication_factor=1, config=config),
        ),
        ("ALTER_CONFIGS t,READ t,WRITE b", lambda: alter({KEY: "b"})),
        ("ALTER_CONFIGS t,READ t,WRITE amq.default", lambda: alter({}, KEY)),
        ("ALTER_CONFIGS t,READ t,WRITE t", lambda: alter({"queue.kind": "amqp"})),
        ("ALTER_CONFIGS t,READ t,WRITE t", lambda: alter({}, "queue.kind")),
        ("ALTER_CONFIGS t,READ t,WRITE x", lambda: alter({DLX: "x"})),
        ("DESCRIBE a", lambda: service.queue(*ann, "a")),
        ("DESCRIBE x", lambda: service.exchange(ANN, "x")),
        ("READ x,WRITE a", lambda: service.bind(*ann, Binding("x", "a"))),
        ("READ x,WRITE a", lambda: service.unbind(*ann, Binding("x", "a"))),
        ("WRITE x", lambda: service.check_publish(ANN, "x", ["k"])),
        ("WRITE a,WRITE b", lambda: service.check_publish(ANN, "", ["a", "b"])),
        ("READ a", lambda: service.readable_queue(*ann, "a")),
        ("READ a", lambda: service.purge(*ann, "a")),
        ("DELETE q@é", lambda: service.delete_queue(*ann, "q@é")),
        ("DELETE x", lambda: service.delete_exchange(ANN, "x")),
    ]


def test_each_operation_needs_exactly_its_rights():
    async def attempt(cluster, rights, call):
        await secure(cluster, *(right.replace(" ", " topic ") for right in rights))
        if isawaitable(result := call()):
            await result

    async def scenario(cluster):
        for needed, call in calls(services_of(cluster)):
            rights = needed.split(",")
            for lacking in rights:
                with pytest.raises(AuthError, match=lacking.replace(" ", " topic ")):
                    await attempt(cluster, [each for each in rights if each != lacking], call)
            await attempt(cluster, rights, call)

    run(scenario)


def test_a_server_named_queue_belongs_to_its_user():
    async def scenario(cluster):
        service, create = services_of(cluster).topology, rule("CREATE topic amq.gen-*", "*")
        owner = service.new_owner()
        await secure(cluster, create, "READ topic amq.topic")
        queue = await service.declare_queue(ANN, owner, "")
        await service.bind(ANN, owner, Binding("amq.topic", queue.name))
        assert service.readable_queue(ANN, service.new_owner(), queue.name) == queue
        with pytest.raises(AuthError):
            service.check_read(BOB, queue.name)
        await secure(cluster, create, rule("READ topic *", permission=Permission.DENY))
        with pytest.raises(AuthError):
            service.check_read(ANN, queue.name)

    run(scenario)


def test_lists_omit_what_the_caller_may_not_see():
    async def scenario(cluster):
        service = services_of(cluster).topology
        for name in ("mine", "other"):
            await service.declare_queue(ROOT, service.new_owner(), name)
        await secure(cluster, "DESCRIBE topic amq.default", "READ topic mine")
        (exchange,) = service.exchanges(ANN)
        assert service.bindings_of(ANN, exchange) == [Binding("", "mine", "mine")]

    run(scenario)
