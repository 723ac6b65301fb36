"""Which queues add `x-delivery-count` to a redelivery."""

import pytest

from logd.model.amqp_properties import encode_properties, headers_of
from logd.node.caller import Caller
from tests.compat.folder.test_folders import unpack
from tests.support.amqp_edge import amqp_node, publishing

PUBLISHED = {"id": "7"}
COUNTED = PUBLISHED | {"x-delivery-count": 1}
QUEUES = {
    "classic": (True, {}),
    "memory": (False, {}),
    "unlimited": (True, {"x-delivery-limit": -1}),
    "limited": (True, {"x-delivery-limit": 5}),
    "quorum": (True, {"x-queue-type": "quorum"}),
    "ranked-quorum": (True, {"x-queue-type": "quorum", "x-max-priority": 3}),
}
AS_IN_RABBITMQ = {"limited", "quorum", "ranked-quorum"}


async def received(client, method):
    """The delivery tag, `redelivered` and the headers of the next message."""
    fields = await client.expect(method)
    tag, again = fields[1:3] if method == "basic.deliver" else fields[:2]
    return tag, again, headers_of((await client.frame())[1][12:])


async def publish(client, name, durable=True, arguments=None):
    await client.call("queue.declare", name, False, durable, False, False, False, arguments or {})
    client.write(publishing(name, properties=encode_properties({"headers": PUBLISHED})))


async def counting_queues(edge):
    """A get and a consumer have to agree."""
    found = set()
    for name, (durable, arguments) in QUEUES.items():
        client = await edge.open()
        await publish(client, name, durable, arguments)
        client.send("basic.get", name, False)
        tag, *first = await received(client, "basic.get-ok")
        assert first == [False, PUBLISHED]
        client.send("basic.reject", tag, True)
        client.send("basic.get", name, False)
        tag, again, headers = await received(client, "basic.get-ok")
        assert again and headers in (PUBLISHED, COUNTED)
        client.send("basic.reject", tag, True)
        await client.consume(name)
        _, again, later = await received(client, "basic.deliver")
        assert again and later == {key: 2 if it == 1 else it for key, it in headers.items()}
        if headers == COUNTED:
            found.add(name)
    return found


@pytest.mark.parametrize(
    ("choice", "counting"), [({}, AS_IN_RABBITMQ), ({"amqp.delivery_count": "always"}, set(QUEUES))]
)
async def test_a_new_cluster_counts_as_rabbitmq_does(tmp_path, choice, counting):
    async with amqp_node(tmp_path, choice) as edge:
        assert await counting_queues(edge) == counting


async def test_an_upgraded_cluster_counts_as_rabbitmq_does(tmp_path):
    unpack("0.5.0", tmp_path)
    async with amqp_node(tmp_path / "clean") as edge:
        assert "orders" in edge.node.broker.image.topic_ids
        assert await counting_queues(edge) == AS_IN_RABBITMQ


async def test_a_consumer_follows_a_new_delivery_limit(tmp_path):
    async with amqp_node(tmp_path) as edge:
        client = await edge.open()
        await publish(client, "q")
        await client.consume("q")
        tag, *_ = await received(client, "basic.deliver")
        limit = {"queue.delivery_limit": "5"}
        await edge.node.services.topics.alter(Caller(""), "q", set_config=limit, delete_config=())
        client.send("basic.reject", tag, True)
        assert (await received(client, "basic.deliver"))[2] == COUNTED
