"""A share consumer waits through a rolling upgrade from a release without share groups."""

from __future__ import annotations

import pytest
from confluent_kafka import ShareConsumer
from logd_client import Producer

from logd.model.levels import SHARE_LEVEL
from logd.runtime.groups.coordinator import partition_of
from tests.acceptance.test_upgrade import NEW, restart, versions
from tests.support.quorum import RealCluster, wait_for
from tests.support.releases import RELEASES, install_release

pytestmark = [pytest.mark.acceptance, pytest.mark.long]

GROUP, OLD_LEVEL = "workers", 20


def test_a_share_group_begins_when_the_last_old_node_has_gone(tmp_path):
    old, cluster = install_release(RELEASES[OLD_LEVEL], tmp_path), RealCluster(tmp_path)
    for node in cluster.nodes.values():
        node.with_kafka().installation = old
    with cluster, cluster.admin() as admin:
        admin.create_topic("t", partitions=1)
        admin.group_offsets(GROUP)
        # librdkafka gives up at a coordinator that lacks the requests, so that one goes first.
        state = admin.describe_topic("__consumer_offsets").partitions[partition_of(GROUP)]
        first, second, last = state.replicas
        for number in (first, second):
            restart(cluster, number, None)
        admin.transfer_leader("__consumer_offsets", state.partition, first)
        member = ShareConsumer({"bootstrap.servers": cluster.nodes[first].kafka, "group.id": GROUP})
        member.subscribe(["t"])

        def is_refused():
            assert not member.poll(0.1)
            refusal = f"node {last} reads metadata versions up to {OLD_LEVEL}"
            return refusal in cluster.nodes[first].log_path.read_text()

        wait_for("the refusal", is_refused)
        assert (versions(cluster)[0], admin.list_groups()) == (OLD_LEVEL, [])
        restart(cluster, last, None)
        with Producer(cluster.bootstrap) as producer:

            def gets_a_record():
                producer.send("t", b"v")
                return any(each.value() == b"v" for each in member.poll(0.5))

            wait_for("a delivery", gets_a_record)
        member.close()
        assert versions(cluster) == (SHARE_LEVEL, NEW, NEW, NEW)
