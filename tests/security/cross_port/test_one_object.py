"""Every changing operation of every port, on every kind of object.

Afterwards nothing acknowledged is missing, and rights hold on every port.
"""

from __future__ import annotations

import contextlib
import itertools
import re
from types import SimpleNamespace

import pytest
from logd_client import Acl

from logd.testing import serve
from tests.integration.cli.conftest import clean_environ
from tests.security.cross_port.clients import DENIED, DONE, PASSWORD, Target, User, outcome_of
from tests.security.cross_port.operations import KEEPING, READS, REMOVING, WRITES
from tests.security.test_every_call_needs_its_right import GRPC, KAFKA

OPERATIONS = KEEPING | REMOVING
CONFIGS = {"topic": {}, "compacted": {"cleanup.policy": "compact"}, "queue": {"queue": "true"}}
KINDS = [*CONFIGS, "amqp queue"]
_numbers = itertools.count()


@pytest.fixture(scope="module")
def users(tmp_path_factory):
    """`owner` may do all to names that begin with `pay`, and `outsider` all to every other."""
    folder = tmp_path_factory.mktemp("ports")
    (folder / "password").write_text(PASSWORD)
    settings = {
        "security.admin_password_file": folder / "password",
        "auto.create.topics.enable": False,
    }
    with serve(settings) as node, contextlib.ExitStack() as stack:

        def user(name):
            return stack.enter_context(User(node, name, clean_environ(folder)))

        root = user("admin")
        for name in ("owner", "outsider"):
            root.admin.create_user(name, PASSWORD)
        root.admin.create_acls(
            [
                Acl("User:owner", "ALL", "TOPIC", "pay", "PREFIXED"),
                Acl("User:owner", "READ", "TOPIC", "amq.direct"),
                Acl("User:outsider", "ALL", "TOPIC", "*"),
                Acl("User:outsider", "ALL", "TOPIC", "pay", "PREFIXED", "DENY"),
            ]
        )
        yield SimpleNamespace(root=root, owner=user("owner"), outsider=user("outsider"))
        assert "Traceback" not in node.log_path.read_text()


def create(root, kind):
    if kind in CONFIGS:
        name = f"pay-{next(_numbers)}"
        root.admin.create_topic(name, partitions=1, config=CONFIGS[kind])
        return Target(name, name)
    name = f"pay: ü/{next(_numbers)}"
    root.channel.queue_declare(name, durable=True)
    (topic,) = [each for each in root.admin.list_topics() if each.config.get("queue.name") == name]
    return Target(name, topic.name)


def write_everywhere(user, it):
    """Write through each port; returns what was acknowledged."""
    values = {name: b"v%d." % next(_numbers) for name in WRITES}
    outcomes = {name: outcome_of(WRITES[name], user, it, values[name]) for name in WRITES}
    return {values[name] for name in WRITES if outcomes[name] == DONE}


def values_in(data):
    return set(re.findall(rb"v\d+\.", data))


def state(root, it):
    topic = root.admin.describe_topic(it.topic)
    jobs = None
    if topic.config.get("queue") == "true":
        counts = root.admin.queue(it.topic).counts()
        jobs = counts.waiting, counts.paused
    starts = [each.start_offset for each in topic.partitions]
    return topic.id, topic.config, starts, jobs


def check_readable(user, it, expected):
    topic = user.admin.describe_topic(it.topic)
    starts = [each.start_offset for each in topic.partitions]
    assert expected <= values_in(user.cli("consume", it.name, "-e"))
    assert expected <= values_in(user.kafka_fetch(it.topic, *starts))
    if topic.config.get("queue") != "true":
        return
    queue = user.admin.queue(it.topic)
    assert expected <= values_in(b"".join(job.record.value for job in queue.jobs("waiting")))
    queue.resume()
    if len(starts) == 1:
        taken = iter(lambda: user.channel.basic_get(it.name, auto_ack=True)[2], None)
        assert expected <= values_in(b"".join(taken))


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("operation", OPERATIONS)
@pytest.mark.each_value
def test_an_operation_keeps_messages_and_rights(users, kind, operation):
    it = create(users.root, kind)
    expected = write_everywhere(users.owner, it)
    assert len(expected) == (5 if "queue" in kind else 3)

    before = state(users.root, it)
    assert outcome_of(OPERATIONS[operation], users.outsider, it) != DONE
    assert state(users.root, it) == before

    outcome = outcome_of(OPERATIONS[operation], users.owner, it)
    assert outcome != DENIED or "as its topic" in operation
    is_gone = it.topic not in [each.name for each in users.root.admin.list_topics()]
    if operation in REMOVING and outcome == DONE and (is_gone or state(users.root, it) != before):
        expected = set()
    if is_gone:
        assert not expected
        assert outcome_of(WRITES["amqp basic.publish"], users.owner, it, b"") != DONE
        assert outcome_of(WRITES["kafka Produce"], users.owner, it, b"") != DONE
        return
    later = write_everywhere(users.owner, it)
    assert len(later) >= 3
    assert not write_everywhere(users.outsider, it)
    assert [
        name for name, read in READS.items() if outcome_of(read, users.outsider, it) == DONE
    ] == []
    check_readable(users.owner, it, expected | later)
    users.root.admin.delete_topic(it.topic)


def test_every_call_that_needs_a_right_to_change_a_topic_is_tried():
    changes = re.compile(r"(CREATE|DELETE|ALTER|ALTER_CONFIGS) topic")
    calls = {
        f"{port} {name.split()[0].rpartition('/')[2]}"
        for port, table in (("grpc", GRPC), ("kafka", KAFKA))
        for name, row in table.items()
        if row.rights and changes.match(row.rights[0])
    }
    assert len(calls) > 10
    assert calls <= {" ".join(name.split()[:2]) for name in OPERATIONS}
