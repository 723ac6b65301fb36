"""The two servers, each started once and with the topic `compacted` of the scenario."""

from __future__ import annotations

import pytest
from logd_client import Admin

from bench import install
from bench.servers.peers import start_kafka
from tests.compat.kafka_clients import scenario
from tests.compat.kafka_clients.programs import running
from tests.support.needs import need_program
from tests.support.nodes import RealNode
from tools.processes import Processes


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
    need_program("java")
    install.ensure("kafka")
    processes = Processes(tmp_path_factory.mktemp("kafka"))
    try:
        with pytest.MonkeyPatch.context() as patch:
            # Takes precedence over the benchmark's options, which are for speed.
            patch.setenv("_JAVA_OPTIONS", "-Xms64m -Xmx512m -XX:TieredStopAtLevel=1")
            address = start_kafka(processes, "default", 1)
        with running("confluent-classic", address) as client:
            # Kafka compacts only closed segments. With this, each append closes one.
            scenario.fill_compacted(client, **{"max.compaction.lag.ms": 1})
            client.eventually("read compacted 9", *scenario.COMPACTED)
        yield address
    finally:
        processes.kill()
