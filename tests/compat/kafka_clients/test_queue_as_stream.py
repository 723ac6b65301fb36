"""Kafka's clients and logd's oldest release read the jobs of a worked-off queue, and no more."""

import random

import pytest
from logd_client import Admin

from logd.storage.dump import dump_file
from tests.compat.kafka_clients.programs import HEAVY, LIGHT, running
from tests.support.nodes import RealNode
from tests.support.quorum import wait_for
from tests.support.worked_queue import add_and_settle

pytestmark = [pytest.mark.long, pytest.mark.xdist_group("kafka-clients")]

VALUES = [b"%d" % number for number in range(6000)]


def headers(value):
    """Ids that do not compress make a checkpoint of several parts."""
    return [("trace", b"h"), ("logd-id", random.Random(value).randbytes(125).hex().encode())]


@pytest.fixture(scope="module")
def worked(tmp_path_factory):
    """Twice 3000 jobs, each followed by 3 MB of decisions; then a checkpoint."""
    data = tmp_path_factory.mktemp("queue") / "data"
    with RealNode(data).with_kafka() as node, Admin(node.address) as admin:
        config = {"queue": "true", "queue.keep_done": "-1", "flush": "none", "cleanup.policy": ""}
        admin.create_topic("q", config=config | {"retention.ms": "1s"})
        offsets = []
        for half in (VALUES[:3000], VALUES[3000:]):
            offsets += add_and_settle(node.address, "q", half, result=b"r" * 1000, headers=headers)

        def ends_with_checkpoint():
            largest = max(data.rglob("0*.log"), key=lambda path: path.stat().st_size)
            last = [entry.fields for entry in dump_file(largest)][-5:]
            return sum("control" in each and each["size"] > 256 * 1024 for each in last) > 1

        wait_for("a checkpoint of several parts is written", ends_with_checkpoint)
        yield node, admin, offsets


@pytest.mark.parametrize(
    ("name", "isolation"),
    [
        *((name, "read_uncommitted") for name in (*LIGHT, *HEAVY)),
        *((name, "read_committed") for name in (*LIGHT, "java-classic", "java-consumer")),
    ],
)
def test_a_kafka_client_reads_every_job_once_and_has_no_lag(worked, name, isolation):
    node, admin, offsets = worked
    jobs = [f"0,1,k,{int(value)},h@{at}" for value, at in zip(VALUES, offsets, strict=True)]
    group = f"{name}-{isolation}"
    with running(name, node.kafka, CLIENT_ISOLATION=isolation) as client:
        client.expect("config q queue", "true")
        # The others read until their position is the end offset.
        stops_at_a_record = name in {"kafkajs", "franz-go", "sarama"}
        last = offsets[-1] if stops_at_a_record else int(client.ask("offset q -1")) - 1
        assert client.ask(f"read q {last}").split() == jobs
        client.expect(f"join q {group}", "ok")
        wait_for("the group has read all", lambda: client.ask("consumed").split() == sorted(jobs))
        client.expect("leave", "ok")
    assert [each.records for each in admin.group_lag(group)] == [0]
