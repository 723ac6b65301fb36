"""The release without transactions under load: upgraded, taken back, and upgraded for good."""

from __future__ import annotations

import re

import pytest
from logd_client import LogdError, Producer
from logd_wire.errors import ErrorCode

from logd.model.levels import TRANSACTIONS_LEVEL
from logd.model.names import TRANSACTION_TOPIC
from tests.acceptance.test_upgrade import NEW, last_words, old_cli, restart, versions
from tests.acceptance.upgrade_load import KeyedLoad
from tests.support.load import read_all
from tests.support.quorum import RealCluster, wait_for
from tests.support.releases import install_release

pytestmark = [pytest.mark.acceptance, pytest.mark.long]

WITHOUT_TRANSACTIONS = "3738dc2a"
TOPIC = "invoices"


@pytest.fixture(scope="module")
def old(tmp_path_factory):
    return install_release(WITHOUT_TRANSACTIONS, tmp_path_factory.mktemp("release"))


def commit(address, value):
    with Producer(address, transactional_id="billing") as producer, producer.transaction():
        producer.send(TOPIC, value)


def check_refusals(cluster):
    """Whichever node a producer is given, it learns which ones are old."""
    old_nodes = {number for number, node in cluster.nodes.items() if node.installation}
    for node in cluster.nodes.values():
        with pytest.raises(LogdError) as caught:
            commit(node.address, b"refused")
        error = caught.value
        assert error.code is ErrorCode.UNSUPPORTED_VERSION, error
        if node.installation:
            assert "no transactions" in error.message and node.address in str(error)
        else:
            assert set(map(int, re.findall(r"node (\d+)", error.message))) == old_nodes, error


def roll(cluster, load, order, installation):
    for number in order:
        restart(cluster, number, installation)
        load.wait_for_progress()
        if any(node.installation for node in cluster.nodes.values()):
            check_refusals(cluster)


@pytest.mark.parametrize("controller", ["first", "last"])
def test_transactions_wait_for_the_last_old_node(old, tmp_path, controller, record_figure):
    cluster = RealCluster(tmp_path)
    for node in cluster.nodes.values():
        node.installation = old
    with cluster:
        order = sorted(
            cluster.nodes, key=cluster.controller().__eq__, reverse=controller == "first"
        )
        old_cli(old, cluster, "topic", "create", TOPIC, "--partitions", "1")
        level, load = versions(cluster)[0], KeyedLoad(cluster.bootstrap)
        with load.running():
            roll(cluster, load, order, None)
            wait_for("all versions are known", lambda: versions(cluster) == (level, NEW, NEW, NEW))
            # Neither refused transactions nor a look at them keep the old release out.
            with cluster.admin() as admin:
                assert admin.list_transactions() == []
                topics = admin.list_topics(include_internal=True)
                assert TRANSACTION_TOPIC not in [each.name for each in topics]
            cluster.nodes[order[0]].kill()
            roll(cluster, load, order, old)
            roll(cluster, load, order, None)
            commit(cluster.bootstrap, b"committed")
            assert versions(cluster) == (TRANSACTIONS_LEVEL, NEW, NEW, NEW)
            load.wait_for_progress()
        (records,) = read_all(cluster.bootstrap, TOPIC, 1).values()
        assert [each.value for each in records] == [b"committed"]
        assert old_cli(old, cluster, "consume", TOPIC, "-o", "start", "-e") == "committed\n"
        assert not any("Traceback" in path.read_text() for path in tmp_path.glob("*.log"))

        assert cluster.nodes[order[0]].stop() == 0
        assert re.search("newer|upgrade", last_words(cluster.nodes[order[0]], old)[-600:])
        restart(cluster, order[0], None)
        commit(cluster.bootstrap, b"again")
    record_figure("records sent, stored and read", len(load.acknowledged))
    record_figure("sends failed", len(load.failed))
    record_figure("slowest send, seconds", load.slowest_send_s)
