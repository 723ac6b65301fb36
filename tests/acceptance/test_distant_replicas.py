"""Three real nodes that reach each other over links with delay, little bandwidth and drops."""

from contextlib import ExitStack, contextmanager

import pytest
from logd_client import Consumer, Producer

from tests.support.nodes import free_port
from tests.support.proxy import Proxy
from tests.support.quorum import LONG_SESSIONS, RealCluster


@contextmanager
def linked_cluster(folder, settings):
    cluster, links = RealCluster(folder, settings=settings), {}
    with ExitStack() as stack:
        for number, node in cluster.nodes.items():
            links[number] = stack.enter_context(Proxy(port := free_port()))
            node.set("LOGD__LISTENERS__PEER", f"127.0.0.1:{port}")
            node.set("LOGD__LISTENERS__PEER_ADVERTISED", links[number].address)
        peers = ",".join(f"{number}@{link.address}" for number, link in links.items())
        for node in cluster.nodes.values():
            node.set("LOGD__CLUSTER__PEERS", peers)
        with cluster, cluster.admin() as admin:
            admin.create_topic("t", replication_factor=3, config={"min.insync.replicas": 3})
            yield cluster, list(links.values())


def acknowledged(cluster, count, size):
    values = [bytes([number]) * size for number in range(count)]
    with Producer(cluster.bootstrap, compression_type="none") as producer:
        for sent in [producer.send("t", value, partition=0) for value in values]:
            sent.result()
    return values


def stored(cluster, count):
    with Consumer("t", bootstrap_servers=cluster.bootstrap, auto_offset_reset="earliest") as reader:
        return [record.value for _, record in zip(range(count), reader, strict=False)]


def test_every_replica_gets_its_records_over_a_long_link_that_forgets(tmp_path):
    with linked_cluster(tmp_path, LONG_SESSIONS) as (cluster, links):
        for link in links:
            link.round_trip_s = 0.1
        values = acknowledged(cluster, 12, 900_000)
        for link in links:
            link.forget()
        values += acknowledged(cluster, 2, 100)
        assert stored(cluster, len(values)) == values


@pytest.mark.long
def test_a_record_that_takes_seconds_between_nodes_causes_no_election(tmp_path):
    with linked_cluster(tmp_path, {}) as (cluster, links):
        term = cluster.term(1)
        for link in links:
            link.rates = {"up": 125_000, "down": 125_000}
        values = acknowledged(cluster, 1, 900_000)
        assert (stored(cluster, 1), cluster.term(1)) == (values, term)
