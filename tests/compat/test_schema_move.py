"""Records that MirrorMaker has copied from a Kafka decode after `logd schema import`."""

from __future__ import annotations

import io
import json

import fastavro
import pytest
from confluent_kafka import Producer
from logd_client.schemas import Reference, Schema, SchemaRegistry

from bench import install
from bench.servers.peers import start_kafka
from tests.compat.kafka_clients.test_mirror_maker import mirroring
from tests.integration.cli.conftest import Shell, clean_environ
from tests.integration.cli.test_schemas import ID, JSON_SCHEMA, NOTE, PROTO, avro, lines_of
from tests.support.needs import need_program
from tests.support.nodes import RealNode, free_port
from tests.support.quorum import PATIENCE_S, wait_for
from tools.processes import Processes

pytestmark = [pytest.mark.long, pytest.mark.timeout(600)]

ROUNDS = 50


@pytest.fixture
def kafka(tmp_path_factory, monkeypatch):
    need_program("java")
    install.ensure("kafka")
    monkeypatch.setenv("_JAVA_OPTIONS", "-Xms64m -Xmx512m -XX:TieredStopAtLevel=1")
    processes = Processes(tmp_path_factory.mktemp("kafka"))
    try:
        yield start_kafka(processes, "default", 1)
    finally:
        processes.kill()


@pytest.fixture
def old_registry(tmp_path):
    """The URL of a registry whose ids a fresh one would not give."""
    address = f"127.0.0.1:{free_port()}"
    whole = avro({"name": "order", "type": "Order"}, name="Whole")
    with RealNode(tmp_path / "old", settings={"LOGD__LISTENERS__SCHEMA_REGISTRY": address}):
        registry = SchemaRegistry(url := f"http://{address}")
        registry.set_mode("IMPORT")
        registry.register("orders-key", Schema('"string"'), id=100_001)
        registry.register("orders-value", Schema(avro(ID)), id=41)
        registry.register("orders-value", Schema(avro(ID, NOTE)), id=42)
        references = (Reference("Order", "orders-value", 2),)
        registry.register("whole", Schema(whole, "AVRO", references), id=7)
        registry.register("proto", Schema(PROTO, "PROTOBUF"), id=300)
        registry.register("json", Schema(JSON_SCHEMA, "JSON"), id=1)
        registry.delete("orders-value", 1)
        yield url


def framed(schema_id, payload):
    return b"\0" + schema_id.to_bytes(4) + payload


def in_avro(text, value):
    fastavro.schemaless_writer(out := io.BytesIO(), json.loads(text), value)
    return out.getvalue()


def values(number):
    """Values that no code of logd has written, each with its JSON."""
    short, order = {"id": number}, {"id": number, "note": "süß"}
    return [
        (framed(41, in_avro(avro(ID), short)), short),
        (framed(42, in_avro(avro(ID, NOTE), order)), order),
        (framed(7, in_avro(avro(ID, NOTE), order)), {"order": order}),
        # The index of the second message, then its fields 1 and 2.
        (framed(300, b"\2\2" + bytes([8, number, 18, 5]) + "süß".encode()), order),
        (framed(1, json.dumps(short).encode()), short),
    ]


def test_mirrored_records_decode_after_an_import(kafka, old_registry, tmp_path):
    producer, expected = Producer({"bootstrap.servers": kafka}), []
    assert producer.list_topics(timeout=PATIENCE_S).brokers
    for number in range(ROUNDS):
        for data, value in values(number):
            key = f"customer-{number}"
            producer.produce("orders", data, framed(100_001, in_avro('"string"', key)), partition=0)
            expected.append((key, value))
    assert not producer.flush(PATIENCE_S)
    with RealNode(tmp_path / "new").with_kafka() as node:
        shell = Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.address})
        read = ("consume", "orders", "-e", "-J")
        with mirroring(kafka, node.kafka, "orders", tmp_path):
            wait_for(
                "the copy", lambda: len(lines_of(shell.run(*read).stdout)) == len(expected), 240
            )
        before = shell.process(*read, "--decode")
        assert before.returncode == 1 and b"logd schema import" in before.stderr
        assert shell.process("schema", "import", old_registry).returncode == 0
        after = shell.process(*read, "--decode")
        assert (after.returncode, after.stderr) == (0, b"")
        assert [(each["key"], each["payload"]) for each in lines_of(after.stdout)] == expected
