"""The two servers, each started once and with the topic `compacted` of the scenario."""

from __future__ import annotations

import pytest
from logd_client import Admin

from tests.compat.kafka_clients import scenario
from tests.compat.kafka_clients.programs import kafka_broker, running
from tests.support.nodes import RealNode


@pytest.fixture(scope="package")
def node(tmp_path_factory):
    with RealNode(tmp_path_factory.mktemp("logd") / "data").with_kafka() as started:
        yield started
        assert "Traceback" not in started.log_path.read_text()


@pytest.fixture(scope="package")
def on_logd(node):
    with Admin(node.address) as admin:
        admin.list_topics()
        with running("confluent-classic", node.kafka) as client:
            scenario.fill_compacted(client)
            admin.compact_topic("compacted", now=True)
            client.eventually("read compacted 9", *scenario.COMPACTED)
    return node.kafka


@pytest.fixture(scope="package")
def on_kafka(tmp_path_factory):
    with kafka_broker(tmp_path_factory.mktemp("kafka")) as address:
        with running("confluent-classic", address) as client:
            # Kafka compacts only closed segments. With this, each append closes one.
            scenario.fill_compacted(client, **{"max.compaction.lag.ms": 1})
            client.eventually("read compacted 9", *scenario.COMPACTED)
        yield address
