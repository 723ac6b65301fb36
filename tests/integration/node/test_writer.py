"""The writer of a stream: its answers run inside a round of the disk, and it remembers names."""

import asyncio
import logging
from dataclasses import replace

import pytest
from logd_wire import Compression, encode_batch
from logd_wire.errors import AuthError, InvalidRequestError
from logd_wire.limits import BATCH_HEADER_BYTES, PARTITIONS_PER_TOPIC_MAX

from logd.metadata import SetUser
from logd.node.services.produce_writer import Batch
from logd.observe import RequestMeters
from logd.testing import run
from tests.support.flows import Queues, batch_of, flow, node, record
from tests.support.kafka import batch
from tests.support.rights import ANN, PASSWORD, ROOT, secure, services_of


def writer_of(cluster, caller, answer=None):
    meter = RequestMeters().of("Produce")
    return services_of(cluster).records.writer(caller, answer, meter=meter, where="test")


def test_an_answer_that_raises_is_an_incident_and_stops_nothing(caplog):
    async def scenario(cluster):
        await cluster.create_topic("t")
        results = asyncio.Queue()

        def answer(sent, result):
            results.put_nowait(result.base_offset)
            assert sent.id, "a defect of the edge"

        writer = writer_of(cluster, ROOT, answer)
        topic_id = writer.topic_id("t")
        await writer.write([Batch(number, topic_id, 0, -1, -1, batch(b"v")) for number in (0, 1)])
        assert [await results.get(), await results.get()] == [0, 1]
        assert cluster.process.node.failure is None

    with caplog.at_level(logging.ERROR, "logd.node.incidents"):
        run(scenario)
    assert [each.exc_info[0] for each in caplog.records if each.exc_info] == [AssertionError]


@pytest.mark.parametrize("compression", [Compression.NONE, Compression.GZIP])
def test_jobs_start_at_once_and_a_flow_waits_for_its_queue_with_those_behind_it(compression):
    async def scenario(cluster):
        await Queues(cluster).create("q")
        results = asyncio.Queue()
        writer = writer_of(cluster, ROOT, lambda *answer: results.put_nowait(answer))
        job = batch_of([record(name="task", priority=1)])
        records = enumerate(flow(node("q/0/p", node("missing/0/x"))))
        lost = encode_batch([it._replace(offset=n) for n, it in records], compression=compression)
        sent = [Batch(0, writer.topic_id("q"), 0, -1, -1, each) for each in (job, job, lost, job)]
        assert [writer.start([each]) for each in sent[:2]] == [None, None]
        assert [each.records for each in sent[:2]] == [b"", b""]
        rest = writer.start(sent[2:])
        assert all(each.records for each in sent[2:]), "they wait for the controller's metadata"
        await rest
        found = dict([await results.get() for _ in sent])
        assert "does not exist" in str(found.pop(sent.pop(2)))
        assert sorted(sent, key=lambda each: found[each].base_offset) == sent

    run(scenario)


def test_a_name_follows_its_topic_and_the_rights():
    async def scenario(cluster):
        services = services_of(cluster)
        await cluster.create_topic("t")
        user = await services.security.set_user(ROOT, SetUser("ann", PASSWORD))
        writer = writer_of(cluster, replace(ANN, user_id=user.user_id))
        first = writer.topic_id("t")
        await cluster.process.node.broker.topics.delete_topic("t")
        await cluster.create_topic("t")
        assert first != writer.topic_id("t") == services.topics.describe(ROOT, "t").topic_id
        await secure(cluster)
        with pytest.raises(AuthError):
            writer.topic_id("t")

    run(scenario)


@pytest.mark.parametrize(
    "fault",
    [
        {"topic_id": b"short"},
        {"partition": -1},
        {"partition": PARTITIONS_PER_TOPIC_MAX},
        {"leader_epoch": -2},
        {"leader_epoch": 2**31},
        {"acks": 2},
        {"records": bytes(BATCH_HEADER_BYTES - 1)},
    ],
)
def test_a_bad_field_is_refused_behind_a_batch_that_has_passed(fault):
    async def scenario(cluster):
        await cluster.create_topic("t")
        results = asyncio.Queue()
        writer = writer_of(cluster, ROOT, lambda _, result: results.put_nowait(result))
        good = Batch(0, writer.topic_id("t"), 0, -1, -1, batch(b"v"))
        await writer.write([good, replace(good, **fault)])
        assert type(await results.get()) is InvalidRequestError
        assert (await results.get()).base_offset == 0

    run(scenario)
