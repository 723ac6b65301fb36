"""`produce` calls a line uncertain only if it may be stored."""

import io
import json

import pytest
from logd_client import Acl, Admin, LogdError, Producer

from logd.cli.actions.record_sender import Sender
from logd.cli.input.record_parser import Parser, Recipe
from logd.cli.views.produce_view import extent
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.nodes import RealNode
from tests.support.quorum import RealCluster, wait_for

LINES = b"a\nb\nc\n"


def check_refused(done, why):
    summary, said = json.loads(done.stdout), done.stderr.decode()
    assert (summary["refused_lines"], summary["unacknowledged_lines"]) == ([[1, 3]], [])
    assert done.returncode and "logd: lines 1 to 3: refused\n" in said and why in said


def test_lines_at_a_quota_are_refused(node):
    node.out("produce", "full", stdin=LINES)
    node.out("quota", "set", "--topic", "full", "--stored", "1", "--partitions", "99")
    wait_for("the quota refuses", lambda: node.run("produce", "full", stdin=LINES).returncode)
    check_refused(node.run("produce", "full", "-F", "json", stdin=LINES), "exceed the quota")
    lifted = node.run("quota", "delete", "--topic", "full", "--stored")
    assert lifted.stderr == b"stored quota for topic full deleted\n"


def test_lines_without_the_right_are_refused(tmp_path):
    (tmp_path / "password").write_text("made-up")
    settings = {"LOGD__SECURITY__ADMIN_PASSWORD_FILE": str(tmp_path / "password")}
    with RealNode(tmp_path / "data", settings=settings) as node:
        with Admin(node.address, sasl_plain_username="admin", sasl_plain_password="made-up") as it:
            it.create_topic("t")
            it.create_user("ann", "made-up")
            it.create_acls([Acl("User:ann", "READ", "TOPIC", "t")])
        login = {"LOGD_SASL_USERNAME": "ann", "LOGD_SASL_PASSWORD": "made-up"}
        shell = Shell(clean_environ(tmp_path) | login | {"LOGD_BOOTSTRAP": node.address})
        check_refused(shell.run("produce", "t", "-F", "json", stdin=LINES), "may not WRITE")


def fate_of_lines(producer):
    def ignore(*_):
        pass

    sender = Sender(producer, "t", rate_per_second=0, on_progress=ignore, on_refused=ignore)
    with pytest.raises(LogdError):
        sender.run(Parser(Recipe(), pytest.fail).chunks(io.BytesIO(LINES)))
    sender.finish(0)
    return extent(sender, "line", 0).removeprefix("lines 1 to 3: ")


def impatient(address):
    producer = Producer(address, delivery_timeout_ms=2_000, request_timeout_ms=1_000)
    producer.partitions_for("t")
    return producer


def wait_for_fate(address, fate):
    """A try may be under way just as the time ends, and its lines are then uncertain indeed."""
    wait_for(fate, lambda: fate_of_lines(impatient(address)) == fate)


def test_lines_that_wait_in_vain_for_a_full_disk_are_refused(tmp_path):
    with RealNode(tmp_path / "data") as node:
        with Admin(node.address) as admin:
            admin.create_topic("t", partitions=1)
        node.stop()
        node.set("LOGD__DISK__FREE_BYTES_MIN", str(2**60))
        wait_for_fate(node.start().address, "refused")


def test_lines_that_wait_in_vain_for_a_replica_are_refused(tmp_path):
    with RealCluster(tmp_path) as cluster, cluster.admin() as admin:
        admin.create_topic("t", partitions=1, config={"min.insync.replicas": "3"})
        cluster.nodes[3].stop()
        wait_for("it is out of sync", lambda: len(admin.describe_topic("t").partitions[0].isr) < 3)
        wait_for_fate(cluster.bootstrap, "refused")


def test_only_lines_that_a_silent_node_has_got_are_uncertain(tmp_path):
    with RealNode(tmp_path / "data") as node:
        with Admin(node.address) as admin:
            admin.create_topic("t", partitions=1)
        connected, new = impatient(node.address), impatient(node.address)
        wait_for("it writes", lambda: connected.send_and_wait("t", b"first"))
        node.freeze()
        assert fate_of_lines(connected) == "not acknowledged, may or may not be stored"
        assert fate_of_lines(new) == "not sent"
