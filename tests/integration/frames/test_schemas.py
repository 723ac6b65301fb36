"""Records with a schema in the registry get its types."""

import json
import math
from datetime import UTC, date, datetime, time
from decimal import Decimal

import polars as pl
import pytest
from logd_client import Consumer, Producer, Record, SerializationError
from logd_client._frames.reading import FrameReader
from logd_client._frames.registered import RegisteredRows
from logd_client.schemas import (
    AvroSerializer,
    JsonSchemaSerializer,
    Schema,
    SchemaDeserializer,
    SchemaRegistry,
)

NOON = datetime(2027, 1, 2, 12, 0, 0, 1000, UTC)


def logical(kind, name, **more):
    return {"type": kind, "logicalType": name, **more}


#: The name of a field, its type in Avro and in Polars, and a value.
PLAIN = [
    ("count", "int", pl.Int32, -7),
    ("id", ["null", "long"], pl.Int64, 2**63 - 1),
    ("note", ["string", "null"], pl.String, "é"),
    ("gap", ["null", "string"], pl.String, None),
    ("paid", "boolean", pl.Boolean, True),
    ("share", "float", pl.Float32, 0.5),
    ("limit", "double", pl.Float64, math.inf),
    ("hash", "bytes", pl.Binary, b"\xff"),
    ("state", ["null", {"type": "enum", "name": "S", "symbols": ["A", "B"]}], pl.String, "B"),
    ("day", logical("int", "date"), pl.Date, date(2027, 1, 2)),
    ("at", logical("long", "timestamp-millis"), pl.Datetime("ms", "UTC"), NOON),
]
LINE = {"type": "record", "name": "Line", "fields": [{"name": "n", "type": "int"}]}
OTHERS = [
    ("sum", logical("bytes", "decimal", precision=9, scale=2), pl.Decimal(9, 2), Decimal("2.50")),
    ("clock", logical("int", "time-millis"), pl.Time, time(12, 30)),
    ("lines", {"type": "array", "items": LINE}, pl.List(pl.Struct({"n": pl.Int32})), [{"n": 1}]),
    ("tags", {"type": "map", "values": "long"}, pl.Map(pl.String, pl.Int64), {"a": 1}),
    ("either", ["long", "string"], pl.String, "x"),
    ("parent", ["null", "Order"], pl.String, None),
]


@pytest.fixture
def registry(admin):
    return SchemaRegistry(admin)


def avro(registry, subject, **fields):
    fields = [{"name": name, "type": kind} for name, kind in fields.items()]
    return AvroSerializer(registry, subject, {"type": "record", "name": "Order", "fields": fields})


def stored(node, topic, values, schema=None, **options):
    with Producer(node.grpc) as producer:
        for value in values:
            producer.send(topic, value, partition=0)
    with Consumer(topic, bootstrap_servers=node.grpc, **options) as consumer:
        return consumer.read_dataframe(schema=schema).select(pl.exclude("^_.*$"))


@pytest.mark.parametrize("fields", [PLAIN, PLAIN + OTHERS], ids=["plain", "nested"])
def test_avro_goes_both_ways(node, registry, topic, fields, monkeypatch):
    serializer = avro(registry, topic, **{name: kind for name, kind, _, _ in fields})
    frame = pl.DataFrame([pl.Series(name, [value] * 3, dtype) for name, _, dtype, value in fields])
    if fields is PLAIN:
        # These are converted by columns, and no row becomes a dict.
        monkeypatch.setattr(AvroSerializer, "_written", None)
        monkeypatch.delattr(RegisteredRows, "_as_json")
    with Producer(node.grpc, value_serializer=serializer) as producer:
        producer.send_dataframe(topic, frame).result()
    for parse in (None, SchemaDeserializer(SchemaRegistry(node.schema_registry))):
        found = stored(node, topic, [], value_deserializer=parse)
        assert (found.schema, found.rows()) == (frame.schema, frame.rows())


def test_a_row_that_the_schema_refuses_is_named(node, registry, topic):
    producer = Producer(node.grpc, value_serializer=avro(registry, topic, count="int"))
    with producer, pytest.raises(SerializationError, match=r"row 1 .*count"):
        producer.send_dataframe(topic, pl.DataFrame({"count": [1, None]}))
    assert stored(node, topic, []).is_empty()


def test_versions_plain_json_and_tombstones_share_their_columns(node, registry, topic):
    old, new = (
        avro(registry, f"{topic}1", a="int"),
        avro(registry, f"{topic}2", a="long", b="string"),
    )
    values = [old({"a": 1}), new({"a": 2**40, "b": "x"}), None, b'{"c":true}', old({"a": 3})]
    assert stored(node, topic, values).to_dict(as_series=False) == {
        "a": [1, 2**40, None, None, 3],
        "b": [None, "x", None, None, None],
        "c": [None, None, None, True, None],
    }


def test_a_changed_type_raises_unless_the_schema_overrides_it(node, registry, topic):
    old, new = avro(registry, f"{topic}1", a="int"), avro(registry, f"{topic}2", a="string")
    with pytest.raises(SerializationError, match=r"offset 2.*'a' is String here, and Int32"):
        stored(node, topic, [old({"a": 1}), old({"a": 2}), new({"a": "x"})])
    assert stored(node, topic, [], {"a": pl.String})["a"].to_list() == ["1", "2", "x"]


NESTINGS = {
    "plain": (lambda kind: kind, lambda value: value),
    "array": (lambda kind: {"type": "array", "items": kind}, lambda value: [value]),
    "map": (lambda kind: {"type": "map", "values": kind}, lambda value: {"k": value}),
    "record": (
        lambda kind: (
            LINE | {"fields": [{"name": "id", "type": "long"}, {"name": "n", "type": kind}]}
        ),
        lambda value: {"id": 2**63 - 1, "n": value},
    ),
}


@pytest.mark.parametrize("nesting", NESTINGS)
@pytest.mark.parametrize("chunk", [1, 9], ids=["next chunk", "same chunk"])
def test_a_long_that_another_version_would_round_is_named(registry, topic, nesting, chunk):
    kind, nested = NESTINGS[nesting]
    versions = {
        int: avro(registry, f"{topic}1", a=kind("long")),
        float: avro(registry, f"{topic}2", a=kind("double")),
    }

    def read(*numbers):
        values = [versions[type(each)]({"a": nested(each)}) for each in numbers]
        records = [Record("t", 3, 100 + at, None, it, (), 7) for at, it in enumerate(values)]
        reader, starts = FrameReader(None, registry), range(0, len(records), chunk)
        return reader.joined([reader.frame(records[at : at + chunk]) for at in starts])

    assert read(1, 0.5, 2**60)["a"].to_list() == [nested(each) for each in (1.0, 0.5, 2.0**60)]
    for numbers in [(1, 0.5, 2**53 + 1, 2), (1, 2, 2**63 - 1, 0.5)]:
        with pytest.raises(SerializationError, match=r"t\[3\], offset 102.*'a'.*rounded") as caught:
            read(*numbers)
        assert (caught.value.partition, caught.value.offset) == (3, 102)


@pytest.mark.parametrize(
    "damage",
    [lambda it: it[:-1], lambda it: it + b"\2", lambda it: it + it, lambda it: b"\0\x7f" + it[2:]],
    ids=["short", "long", "twice", "unknown id"],
)
def test_a_damaged_record_is_named_and_shifts_no_other(node, registry, topic, damage):
    value = avro(registry, topic, a="long", b="long")({"a": 1, "b": 2})
    with pytest.raises(SerializationError, match="offset 1,"):
        stored(node, topic, [value, damage(value), value])


def test_json_schema_gives_its_types_and_other_fields_are_guessed(node, registry, topic):
    properties = {
        "price": {"type": "number"},
        "at": {"anyOf": [{"type": "string", "format": "date-time"}, {"type": "null"}]},
        "line": {"$ref": "#/$defs/line"},
        "note": {"type": ["string", "null"]},
    }
    line = {"type": "object", "properties": {"n": {"type": "integer"}}}
    schema = {"type": "object", "properties": properties, "$defs": {"line": line}}
    serializer = JsonSchemaSerializer(registry, topic, json.dumps(schema))
    frame = stored(node, topic, [serializer({"price": 2, "at": NOON, "more": True})])
    assert frame.rows() == [(2.0, NOON, None, None, True)]
    assert frame.dtypes[:4] == [
        pl.Float64,
        pl.Datetime("us", "UTC"),
        pl.Struct({"n": pl.Int64}),
        pl.String,
    ]


def test_protobuf_gives_the_types_of_each_message(node, registry, topic):
    text = """syntax = "proto3"; import "google/protobuf/timestamp.proto";
        message Order {
          uint64 id = 1; google.protobuf.Timestamp at = 2; repeated float shares = 3;
          map<int32, bytes> parts = 4;
        }
        message Refund { uint64 id = 1; optional string why = 2; }"""
    codec = registry.codec(registry.register(topic, Schema(text, "PROTOBUF")))
    order = {"id": 2**64 - 1, "at": NOON.isoformat(), "shares": [0.5], "parts": {"1": "eA=="}}
    frame = stored(node, topic, [codec.encode(order), codec.encode({"id": 1}, message="Refund")])
    assert frame.rows() == [(2**64 - 1, NOON, [0.5], {"1": b"x"}, None), (1, *[None] * 4)]
    assert frame.dtypes[:3] == [pl.UInt64, pl.Datetime("ns", "UTC"), pl.List(pl.Float32)]
