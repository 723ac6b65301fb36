"""logd_client.schemas on a real node, beside the serializers of confluent-kafka."""

import asyncio
import json
import re
import subprocess
import sys
from dataclasses import dataclass
from datetime import UTC, datetime
from decimal import Decimal
from importlib import import_module

import pytest
from confluent_kafka.schema_registry import SchemaRegistryClient, avro, json_schema, protobuf
from confluent_kafka.serialization import SerializationContext
from logd_client import Admin, ConfigError, Consumer, Producer, aio
from logd_client.schemas import (
    AvroSerializer,
    IncompatibleSchemaError,
    InvalidSchemaError,
    JsonSchemaSerializer,
    ProtobufSerializer,
    Reference,
    Schema,
    SchemaDeserializer,
    SchemaNotFoundError,
    SchemaRegistry,
    avro_schema,
)

from logd.testing import serve
from tests.integration.cli.conftest import ROOT, clean_environ

NOON = datetime(2026, 1, 2, 12, tzinfo=UTC)
PROTOS = {
    "shop_money.proto": "message Money { int64 cents = 1; }",
    "shop_order.proto": """
        import "shop_money.proto"; import "google/protobuf/timestamp.proto";
        message Other {}
        message Order { message Line { Money price = 1; google.protobuf.Timestamp at = 2; } }""",
}


@dataclass
class Order:
    id: int
    total: Decimal
    at: datetime
    note: str | None = None


ORDER = Order(1, Decimal("2.50"), NOON, "é")


@pytest.fixture(scope="module")
def node():
    with serve(schema_registry=True) as served:
        yield served


@pytest.fixture(params=["url", "admin"])
def registry(request, node):
    with Admin(node.grpc) as admin:
        yield SchemaRegistry(admin if request.param == "admin" else node.schema_registry)


@pytest.fixture
def topic(request):
    return re.sub(r"\W", "_", request.node.name)


@pytest.fixture
def theirs(node):
    with SchemaRegistryClient({"url": node.schema_registry}) as client:
        yield client


@pytest.fixture(scope="module")
def line_class(tmp_path_factory):
    folder = tmp_path_factory.mktemp("protos")
    for name, text in PROTOS.items():
        (folder / name).write_text(f'syntax = "proto3"; package shop; {text}')
    protoc = [sys.executable, "-m", "grpc_tools.protoc", "-I.", "--python_out=.", *PROTOS]
    subprocess.run(protoc, cwd=folder, check=True)
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(folder)
        return import_module("shop_order_pb2").Order.Line


def test_the_life_of_a_subject(registry, topic):
    subject = f"{topic}/é ?"
    first = registry.register(subject, Schema('"int"'))
    second = registry.register(subject, Schema('"long"'))
    assert registry.by_id(first) == Schema('"int"')
    assert (registry.get(subject).id, registry.lookup(subject, Schema('"int"')).id) == (
        second,
        first,
    )
    assert registry.check(subject, Schema('"double"')) == []
    assert registry.check(subject, Schema('"string"'))
    with pytest.raises(IncompatibleSchemaError):
        registry.register(subject, Schema('"string"'))
    with pytest.raises(InvalidSchemaError):
        registry.register(subject, Schema("{"))
    assert registry.compatibility(subject) == "BACKWARD"
    assert registry.compatibility(subject, inherited=False) is None
    registry.set_compatibility("NONE", subject)
    assert registry.check(subject, Schema('"string"')) == []
    assert registry.delete(subject, 1) == [1]
    assert (registry.versions(subject), registry.versions(subject, deleted=True)) == ([2], [1, 2])
    assert registry.delete(subject) == [2]
    assert subject in set(registry.subjects(deleted=True)) - set(registry.subjects())
    with pytest.raises(SchemaNotFoundError) as missing:
        registry.get(subject)
    assert missing.value.registry_code == 40401


def test_the_import_mode_keeps_id_and_version(registry, topic):
    id = 5000 * len(topic)
    registry.set_mode("IMPORT", topic)
    assert (registry.mode(topic), registry.mode()) == ("IMPORT", "READWRITE")
    schema = Schema(json.dumps({"type": "fixed", "name": topic, "size": 1}))
    assert registry.register(topic, schema, id=id, version=7) == id
    assert registry.versions(topic) == [7]
    registry.set_mode(None, topic)
    assert registry.mode(topic, inherited=False) is None


def test_a_serializer_may_only_look_up_or_take_the_latest(registry, topic):
    looking = AvroSerializer(registry, topic, Order, auto_register=False)
    with pytest.raises(SchemaNotFoundError):
        looking(ORDER)
    data = AvroSerializer(registry, topic, Order)(ORDER)
    assert looking(ORDER) == AvroSerializer(registry, topic)(vars(ORDER)) == data
    with pytest.raises(ConfigError, match="type AVRO, not JSON"):
        JsonSchemaSerializer(registry, topic).prepare()


def test_avro_references_are_followed(registry, topic):
    registry.register(f"{topic}-order", avro_schema(Order))
    schema = Schema('["null", "Order"]', references=(Reference("Order", f"{topic}-order", 1),))
    data = AvroSerializer(registry, topic, schema)(ORDER)
    assert SchemaDeserializer(registry, into=Order)(data) == ORDER


def test_avro_has_the_bytes_of_confluent(registry, theirs, topic):
    context = SerializationContext(topic, "value")
    data = avro.AvroSerializer(theirs, avro_schema(Order).text)(vars(ORDER), context)
    assert AvroSerializer(registry, f"{topic}-value", Order)(ORDER) == data
    assert avro.AvroDeserializer(theirs)(data, context) == vars(ORDER)
    assert SchemaDeserializer(registry)(data) == vars(ORDER)


def test_json_goes_both_ways_with_confluent(registry, theirs, topic):
    context = SerializationContext(topic, "value")
    ours = JsonSchemaSerializer(registry, f"{topic}-value", Order)(ORDER)
    value = json_schema.JSONDeserializer(None, schema_registry_client=theirs)(ours, context)
    text = registry.get(f"{topic}-value").schema.text
    data = json_schema.JSONSerializer(text, theirs)(value, context)
    assert data[:5] == ours[:5]
    assert SchemaDeserializer(registry, into=Order)(data) == ORDER


def test_protobuf_has_the_bytes_of_confluent(registry, theirs, topic, line_class):
    context = SerializationContext(topic, "value")
    line = line_class(price={"cents": 5}, at={"seconds": 60})
    data = ProtobufSerializer(registry, f"{topic}-value", line_class)(line)
    (reference,) = registry.get(f"{topic}-value").schema.references
    assert reference == Reference("shop_money.proto", "shop_money.proto", 1)
    assert protobuf.ProtobufSerializer(line_class, theirs)(line, context) == data
    assert protobuf.ProtobufDeserializer(line_class)(data, context) == line
    assert SchemaDeserializer(registry, into=line_class)(data) == line
    assert registry.decode_json(data) == {"price": {"cents": "5"}, "at": "1970-01-01T00:01:00Z"}


def test_the_clients_call_the_registry_from_their_serializers(node, registry, topic):
    options = {
        "key_serializer": AvroSerializer(registry, f"{topic}-key", '"long"'),
        "value_serializer": AvroSerializer(registry, f"{topic}-value", Order),
    }
    with Producer(node.grpc, **options) as producer:
        producer.send(topic, ORDER, key=1)
        producer.send(topic, None, key=1)
    with Consumer(
        topic,
        bootstrap_servers=node.grpc,
        auto_offset_reset="earliest",
        key_deserializer=SchemaDeserializer(registry),
        value_deserializer=SchemaDeserializer(registry, into=Order),
    ) as consumer:
        read = [(each.key, each.value) for _, each in zip(range(2), consumer, strict=False)]
    assert read == [(1, ORDER), (1, None)]


async def test_an_asyncio_admin_serves_a_call_from_its_own_loop(node, topic):
    async with aio.Admin(node.grpc) as admin:
        registry = SchemaRegistry(admin)
        write = JsonSchemaSerializer(registry, f"{topic}-value", Order)
        async with aio.Producer(node.grpc, value_serializer=write) as producer:
            await producer.send(topic, ORDER)
        read = SchemaDeserializer(registry, into=Order)
        await asyncio.to_thread(read.prepare, f"{topic}-value")
    # The Admin is closed, so the record decodes only if `prepare` has fetched its schema.
    async with aio.Consumer(
        topic, bootstrap_servers=node.grpc, auto_offset_reset="earliest", value_deserializer=read
    ) as consumer:
        assert (await anext(aiter(consumer))).value == ORDER


def test_a_delivery_callback_is_refused_and_does_not_hang(node, topic):
    refusals = []

    def ask(*_):
        with pytest.raises(ConfigError, match="I/O thread") as refusal:
            SchemaRegistry(admin).subjects()
        refusals.append(refusal)

    with Admin(node.grpc) as admin, Producer(node.grpc) as producer:
        producer.send(topic, b"", on_delivery=ask)
        producer.flush()
    assert len(refusals) == 1


def test_a_forked_child_asks_the_registry_again(node, tmp_path):
    program = """if True:
        import os, sys
        from logd_client import Admin
        from logd_client.schemas import SchemaRegistry
        registries = [SchemaRegistry(Admin()), SchemaRegistry(sys.argv[1])]
        ask = lambda: print(*(each.mode() for each in registries), flush=True)
        ask()
        if os.fork():
            os.wait()
        ask()"""
    done = python(node, tmp_path, "-c", program, node.schema_registry)
    assert done.stdout == "READWRITE READWRITE\n" * 3


def python(node, tmp_path, *arguments):
    environ = clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.grpc}
    command = [sys.executable, *arguments]
    done = subprocess.run(command, env=environ, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stderr
    return done


def test_the_example_prints_what_its_page_shows(node, tmp_path):
    done = python(node, tmp_path, ROOT / "examples/schemas/evolve.py", node.schema_registry)
    assert f"```text\n{done.stdout}```" in (ROOT / "examples/schemas/README.md").read_text()
    assert re.search("Refused: .*country", done.stderr)
