"""Random schemas and values pass between confluent-kafka, the client and the two commands.

`SCHEMA_SEEDS=N` runs N seeds of each format.
"""

import json
import os
from functools import cache
from random import Random

import pytest
from google.protobuf.message import Message
from logd_client import Producer
from logd_client.schemas import (
    AvroSerializer,
    JsonSchemaSerializer,
    ProtobufSerializer,
    SchemaDeserializer,
    SchemaRegistry,
)

from logd import testing
from logd.cli.input.envelopes import read_envelope
from tests.compat.kafka_clients.test_schema_serializers import confluent, value_of
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.schema_samples import AvroSamples, json_object, protobuf_messages

SEEDS = range(int(os.environ.get("SCHEMA_SEEDS", "2")))
VALUES = 25


@pytest.fixture(scope="module")
def node():
    with testing.serve(schema_registry=True) as served:
        yield served


@pytest.fixture(scope="module")
def theirs(node):
    client = confluent("schema_registry_client").SchemaRegistryClient
    with client({"url": node.schema_registry}) as opened:
        yield opened


@pytest.fixture(scope="module")
def ours(node):
    return SchemaRegistry(node.schema_registry)


@pytest.fixture
def copied(node, tmp_path):
    """What `consume --decode -J | produce -J` makes of stored values."""
    shell = Shell(clean_environ(tmp_path) | {"LOGD_BOOTSTRAP": node.grpc})

    def copy(topic, values):
        shell.out("topic", "create", topic, "-p", "1")
        with Producer(node.grpc) as producer:
            for value in values:
                producer.send(topic, value)
        printed = shell.out("consume", topic, "-eJ", "--decode")
        shell.out("produce", topic, "-J", "--schema", f"{topic}-value", stdin=printed)
        lines = shell.out("consume", topic, "-eJ").splitlines()[len(values) :]
        shell.out("topic", "delete", topic, "--yes")
        return [read_envelope(line)[0] for line in lines]

    return copy


def exact(value):
    """A form in which NaN equals NaN, and 1 differs from 1.0 and True. Branch names are dropped."""
    if isinstance(value, Message):
        return value.DESCRIPTOR.full_name, value.SerializeToString(deterministic=True)
    if isinstance(value, tuple):
        return exact(value[1])
    if isinstance(value, dict):
        return {key: exact(each) for key, each in value.items()}
    return [exact(each) for each in value] if isinstance(value, list) else repr(value)


def with_named_branches(value):
    if isinstance(value, tuple):
        return {f"avro:{value[0]}": with_named_branches(value[1])}
    if isinstance(value, dict):
        return {key: with_named_branches(each) for key, each in value.items()}
    return [with_named_branches(each) for each in value] if isinstance(value, list) else value


@pytest.mark.parametrize("seed", SEEDS)
def test_avro(theirs, ours, copied, seed):
    schema, draw = AvroSamples(Random(seed)).record(3)
    topic, values = f"avro-{seed}", [draw() for _ in range(VALUES)]
    write = confluent("avro").AvroSerializer(theirs, json.dumps(schema))
    stored = [write(value, value_of(topic)) for value in values]
    assert exact(list(map(SchemaDeserializer(ours), stored))) == exact(values)
    assert copied(topic, stored) == stored
    write = AvroSerializer(ours, f"{topic}-value", schema)
    written = [write(with_named_branches(value)) for value in values]
    read = confluent("avro").AvroDeserializer(theirs)
    assert exact([read(data, value_of(topic)) for data in written]) == exact(values)
    assert [data[5:] for data in written] == [data[5:] for data in stored]


@pytest.mark.parametrize("seed", SEEDS)
def test_json_schema(theirs, ours, copied, seed):
    schema, draw = json_object(Random(seed), 3)
    topic, values = f"json-{seed}", [draw() for _ in range(VALUES)]
    write = confluent("json_schema").JSONSerializer(json.dumps(schema), theirs)
    stored = [write(value, value_of(topic)) for value in values]
    assert exact(list(map(SchemaDeserializer(ours), stored))) == exact(values)
    written = list(map(JsonSchemaSerializer(ours, f"{topic}-value", schema), values))
    read = confluent("json_schema").JSONDeserializer(None, schema_registry_client=theirs)
    for records in (written, copied(topic, stored)):
        assert exact([read(data, value_of(topic)) for data in records]) == exact(values)


@pytest.mark.parametrize("seed", SEEDS)
def test_protobuf(theirs, ours, copied, seed):
    draw, library = protobuf_messages(Random(seed)), confluent("protobuf")
    topic, values = f"protobuf-{seed}", [draw() for _ in range(VALUES)]
    their_writer = cache(lambda kind: library.ProtobufSerializer(kind, theirs))
    stored = [their_writer(type(value))(value, value_of(topic)) for value in values]
    for records in (stored, copied(topic, stored)):
        assert exact(list(map(SchemaDeserializer(ours), records))) == exact(values)
    our_writer = cache(lambda kind: ProtobufSerializer(ours, f"{topic}-value", kind))
    for value in values:
        read = library.ProtobufDeserializer(type(value))
        assert exact(read(our_writer(type(value))(value), value_of(topic))) == exact(value)
