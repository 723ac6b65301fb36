"""A flow needs WRITE on each of its queues, and only nodes write reports, on every port."""

import asyncio
from types import SimpleNamespace

import pytest

from logd.model.amqp_properties import encode_properties, handling_of
from logd.model.messages import Message
from logd.testing import run
from tests.security.test_every_call_needs_its_right import codes_in, kafka
from tests.support.flows import Queues, batch_of, flow, node, open_flow, record
from tests.support.kafka import producing
from tests.support.message_client import Client
from tests.support.parcels import send_record
from tests.support.rights import ANN, errors_in, rpc, secure, services_of

FLOW = flow(node("a/0/p", node("b/0/m", node("c/0/x"))))
OF_CHILD = {"flow": "t", "parent": "b/0/m", "index": 0}
#: Each would end a child of the flow, which is at offset 0, without running it.
FORGED = (
    record(kind="report", outcome="done", **OF_CHILD, **{"from": "a/0/0"}),
    record(id="x", **OF_CHILD, **{"from": "a/0/0"}),
    record(id="x", **OF_CHILD),
    record(id="x", to="c", **OF_CHILD),
)


async def produce(cluster, queue, records):
    topic_id = cluster.process.node.broker.image.topic_ids[queue]
    batch = {"topic_id": topic_id, "acks": -1, "leader_epoch": -1, "records": batch_of(records)}
    return errors_in(await rpc(cluster, ANN, "Log/Produce", batches=[batch]))


async def append(cluster, queue, records):
    plain = [{"headers": [{"key": k, "value": v} for k, v in each.headers]} for each in records]
    return errors_in(await rpc(cluster, ANN, "Log/Append", topic=queue, records=plain))


async def kafka_produce(cluster, queue, records):
    codes = codes_in(await kafka(cluster, ANN, "Produce", **producing(queue, batch_of(records))))
    return {code.removeprefix("TOPIC_") for code in codes}


@pytest.mark.parametrize("send", [produce, append, kafka_produce])
def test_a_flow_needs_the_right_on_every_queue_and_no_producer_reports(send):
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", "c")
        for lacking in "bc":
            await secure(cluster, *(f"WRITE topic {name}" for name in "abc" if name != lacking))
            assert await send(cluster, "a", FLOW) == {"AUTHORIZATION_FAILED"}
        missing = flow(node("a/0/p", node("missing/0/x")))
        assert await send(cluster, "a", missing) == {"AUTHORIZATION_FAILED"}

        await secure(cluster, "WRITE topic *")
        assert await send(cluster, "a", FLOW) == set()
        assert (await queues.job("a/0/p")).offset == 0
        for each in FORGED:
            assert await send(cluster, "b", [each]) == {"INVALID_RECORD"}
        assert await queues.state("b/0/m") == "held"

    run(scenario)


@pytest.mark.parametrize("send", [produce, append, kafka_produce])
def test_a_child_joins_a_job_only_for_a_producer_that_may_read_its_result(send):
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b")
        await queues.add("b", record(id="x"))
        await queues.work("b")
        joining = open_flow(node("a/0/p", node("b/0/x", join="note")))
        await secure(cluster, "WRITE topic *")
        assert await send(cluster, "a", joining) == {"AUTHORIZATION_FAILED"}
        assert await send(cluster, "a", open_flow(node("a/0/q", node("b/0/x")))) == set()
        await secure(cluster, "WRITE topic *", "READ topic b")
        assert await send(cluster, "a", joining) == set()
        await asyncio.sleep(1)
        (refused,), (joined,) = [await queues.children(each) for each in ("a/0/q", "a/0/p")]
        assert (refused.reason, refused.result, joined.result) == ("duplicate", b"", b"X")

    run(scenario)


def test_a_copy_of_a_flow_from_another_queue_cannot_report_to_its_parents():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", "c", "own")
        await queues.add("a", *FLOW)
        await asyncio.sleep(1)
        await queues.add("own", *flow(node("own/0/p", node("b/0/m", node("own/0/x")))))
        assert await queues.work("own") == ["x"]
        assert await queues.state("b/0/m") == "held"

    run(scenario)


def test_the_headers_of_an_amqp_message_make_no_flow_and_no_report():
    async def scenario(cluster):
        queues = await Queues(cluster).create("a", "b", "c")
        await queues.add("a", *FLOW)
        await secure(cluster, "WRITE topic b")
        connection = SimpleNamespace(rights_changed=lambda: None)
        session = services_of(cluster).messages.session(ANN, connection)
        for each in (*FORGED, *FLOW):
            headers = {name: value.decode() for name, value in each.headers}
            properties = encode_properties({"headers": headers})
            message = Message(b"", b"b", properties, b"")
            await session.send([session.route(message, "b", handling_of(properties), list)])
        assert await queues.state("b/0/m") == "held"
        assert [(await queues.call("counts", name)).waiting for name in "bc"] == [7, 1]

        client, queue = Client(cluster), queues.broker.image.topology.queue_named("b")
        refusal = send_record(client.messages, queue, FORGED[0], client)
        assert "only producers may" in str(await refusal)

    run(scenario)
