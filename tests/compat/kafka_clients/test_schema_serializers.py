"""confluent-kafka's serializers for the three formats, against a node's schema registry."""

import json
from importlib import import_module

import pytest
from confluent_kafka.serialization import MessageField, SerializationContext
from logd_proto.v1 import admin_pb2

from logd import testing
from tests.support.registry_http import Rest, record


def confluent(module):
    # These modules take long to import, and collecting the tests does not need them.
    return import_module(f"confluent_kafka.schema_registry.{module}")


def value_of(topic):
    return SerializationContext(topic, MessageField.VALUE)


@pytest.fixture(scope="module")
def url():
    with testing.serve(schema_registry=True) as node:
        yield node.schema_registry


@pytest.fixture
def clients(url):
    """A writer's client and a reader's, which has nothing of the writer's in its cache."""
    client = confluent("schema_registry_client").SchemaRegistryClient
    with client({"url": url}) as writer, client({"url": url}) as reader:
        yield writer, reader


def test_avro_evolves_and_an_incompatible_version_is_refused(clients):
    avro, (writer, reader), topic = confluent("avro"), clients, value_of("avro")
    first, second = record("id")["schema"], record("id", note="none")["schema"]
    data = avro.AvroSerializer(writer, first)({"id": "a"}, topic)
    assert avro.AvroDeserializer(reader, second)(data, topic) == {"id": "a", "note": "none"}
    with pytest.raises(confluent("error").SchemaRegistryError, match="incompatible") as caught:
        avro.AvroSerializer(writer, record("id", "owner")["schema"])({"id": "", "owner": ""}, topic)
    assert caught.value.error_code == 409


def test_json_schema_is_fetched_by_its_id(clients):
    formats, (writer, reader), topic = confluent("json_schema"), clients, value_of("json")
    schema = json.dumps({"title": "Order", "properties": {"id": {"type": "integer"}}})
    data = formats.JSONSerializer(schema, writer)({"id": 7}, topic)
    deserialize = formats.JSONDeserializer(None, schema_registry_client=reader)
    assert deserialize(data, topic) == {"id": 7}


def test_protobuf_registers_its_imports_and_is_the_same_schema_as_text(clients, url):
    protobuf, (writer, reader), topic = confluent("protobuf"), clients, value_of("protobuf")
    message = admin_pb2.CreateTopicRequest(name="orders")
    data = protobuf.ProtobufSerializer(type(message), writer)(message, topic)
    read = protobuf.ProtobufDeserializer(type(message), schema_registry_client=reader)(data, topic)
    assert read == message

    # Java's serializer gets and sends text.
    rest, id = Rest(url), int.from_bytes(data[1:5])
    as_text = rest(f"GET /schemas/ids/{id}")
    assert "message CreateTopicRequest {" in as_text["schema"]
    assert "logd/v1/common.proto" in [each["name"] for each in as_text["references"]]
    assert rest("POST /subjects/protobuf-value/versions", as_text)["id"] == id
    assert rest("GET /subjects/protobuf-value/versions") == [1]


def test_an_unknown_level_is_refused_in_the_words_that_clients_match(clients):
    with pytest.raises(confluent("error").SchemaRegistryError, match="Invalid compatibility level"):
        clients[0].set_compatibility(level="SIDEWAYS")
