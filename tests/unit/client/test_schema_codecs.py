"""The codecs of the three formats, without a registry."""

import base64
import json
import sys
from datetime import UTC, date, datetime
from decimal import Decimal
from uuid import UUID

import pytest
from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from logd_client import ConfigError, SerializationError
from logd_client.schemas import InvalidSchemaError, Schema, is_framed, schema_id
from logd_client.schemas._formats import new_codec

HEADER = b"\0\0\0\0\7"
HUGE = b"\xfe" + b"\xff" * 7 + b"\x7f"


def avro(schema, **imports):
    imported = {name: Schema(json.dumps(each)) for name, each in imports.items()}
    return new_codec(7, Schema(json.dumps(schema)), imported)


def record(name="R", /, **fields):
    listed = [{"name": key, "type": kind} for key, kind in fields.items()]
    return {"type": "record", "name": name, "fields": listed}


def array(items):
    return {"type": "array", "items": items}


def logical(kind, name, /, **more):
    return {"type": kind, "logicalType": name, **more}


MONEY = logical("bytes", "decimal", precision=6, scale=2)
INSTANT = logical("long", "timestamp-millis")
NOON = datetime(2026, 1, 2, 12, tzinfo=UTC)
COLOR = {"type": "enum", "name": "Color", "symbols": ["RED"]}


def test_the_framing_is_byte_0_and_the_id():
    assert avro("string").encode("a") == HEADER + b"\2a"
    assert schema_id(HEADER) == 7
    assert [is_framed(each) for each in (HEADER, None, b"\0", b"hello")] == [True] + [False] * 3
    with pytest.raises(SerializationError, match="byte 0"):
        schema_id(b"hello")


@pytest.mark.parametrize(
    ("kind", "as_json", "as_python"),
    [
        (MONEY, "12.50", Decimal("12.50")),
        (["null", MONEY], "-0.01", Decimal("-0.01")),
        (["null", INSTANT], "2026-01-02T12:00:00+00:00", NOON),
        (logical("int", "date"), "2026-01-02", date(2026, 1, 2)),
        (logical("string", "uuid"), str(UUID(int=5)), UUID(int=5)),
        ("bytes", "AP8=", b"\0\xff"),
        ({"type": "fixed", "name": "F", "size": 2}, "AP8=", b"\0\xff"),
        (array("double"), ["-Infinity", 0.5], [float("-inf"), 0.5]),
        (["bytes", "string"], "AP8=", "AP8="),
        (["float", "double"], 0.1, 0.1),
        (["null", COLOR], "RED", "RED"),
        ([record("A", a="int"), record("B", b="bytes")], {"b": "AA=="}, {"b": b"\0"}),
        (["null", {"type": "map", "values": "long"}], {"a": 2**62}, {"a": 2**62}),
        (["null", "R"], {"f": None}, {"f": None}),
        (array("null"), [None] * 3, [None] * 3),
    ],
)
def test_avro_values_go_both_ways(kind, as_json, as_python):
    codec = avro(record(f=kind))
    data = codec.encode({"f": as_json})
    assert codec.encode({"f": as_python}) == data
    assert codec.decode(data) == {"f": as_python}
    assert codec.decode_json(data) == {"f": as_json}


def test_avro_takes_defaults_wrapped_unions_and_times_without_a_zone():
    schema = record(at=INSTANT, note=["null", "string"], raw="bytes")
    schema["fields"][2]["default"] = "\xff"
    codec = avro(schema)
    data = codec.encode({"at": "2026-01-02T12:00", "note": {"string": "a"}})
    assert codec.decode(data) == {"at": NOON, "note": "a", "raw": b"\xff"}


@pytest.mark.parametrize(
    ("kind", "value", "words"),
    [
        ("int", 2**31, "f: expected int"),
        ("long", True, "f: expected long"),
        ("float", 1e300, "f: expected float"),
        (MONEY, "1.234", "f: expected a decimal of 6 digits"),
        (MONEY, "12345", "f: expected a decimal of 6 digits"),
        (COLOR, "red", "f: expected one of RED"),
        (["null", "int"], "1", "f: expected null or int, got '1'"),
        (["null", array(record("L", n="int"))], [{"n": 1}, {"n": "x"}], "f[1].n: expected int"),
        (record("L", n="int"), {}, "f.n: the field is missing"),
        (record("L", n="int"), {"n": 1, "m": 2}, "f.m: L has no such field"),
    ],
)
def test_an_avro_refusal_names_the_field(kind, value, words):
    with pytest.raises(SerializationError) as refusal:
        avro(record(f=kind)).encode({"f": value})
    assert words in str(refusal.value)


def doubling(levels):
    schema = record("N0")
    for level in range(1, levels):
        schema = record(f"N{level}", a=schema, b=f"N{level - 1}")
    return schema


@pytest.mark.parametrize(
    ("schema", "payload", "words"),
    [
        (array("null"), HUGE + b"\0", "too many values"),
        (array(record()), HUGE + b"\0", "too many values"),
        (array("int"), HUGE + b"\0", "end too early"),
        ("string", HUGE, "end too early"),
        (doubling(50), b"", "too many values"),
        (record(next=["null", "R"]), b"\2" * 500_000 + b"\0", "too deep"),
        (record(next="R"), b"", "too deep"),
        (MONEY, b"\x80\x80\x40" + b"\1" * 2**19, "a decimal has 524288 bytes"),
        ("int", b"\2\2", "1 bytes are left"),
        (["null", "int"], b"\x08", "do not fit schema 7"),
    ],
    ids=range(10),
)
def test_a_hostile_avro_payload_is_refused(schema, payload, words):
    with pytest.raises(SerializationError, match=words):
        avro(schema).decode_json(HEADER + payload)


def test_avro_finds_imported_types_under_any_root():
    line, order = record("shop.Line", n="int"), record("shop.Order", a="Line", b="shop.Line")
    codec = avro(["shop.Order", "shop.Line"], line=line, order=order)
    for value in ({"n": 1}, {"a": {"n": 1}, "b": {"n": 2}}):
        assert codec.decode_json(codec.encode(value)) == value


def test_an_unusable_schema_is_a_typed_error():
    with pytest.raises(InvalidSchemaError, match="Nowhere"):
        avro(record(f="Nowhere"))


def test_a_missing_library_names_the_extra(monkeypatch):
    monkeypatch.setitem(sys.modules, "fastavro", None)
    monkeypatch.delitem(sys.modules, "logd_client.schemas._avro", raising=False)
    with pytest.raises(ConfigError, match=r"fastavro.*install .*fastavro"):
        avro("int")


def json_codec(schema, **imports):
    imported = {name: Schema(json.dumps(each), "JSON") for name, each in imports.items()}
    return new_codec(7, Schema(json.dumps(schema), "JSON"), imported)


def test_json_is_validated_with_its_references():
    codec = json_codec({"properties": {"n": {"$ref": "count"}}}, count={"type": "integer"})
    assert codec.encode({"n": 1}) == HEADER + b'{"n":1}'
    with pytest.raises(SerializationError, match="n: 'x' is not of type 'integer'"):
        codec.encode({"n": "x"})


# jsonschema warns when it fetches, and that warning must not be what stops it.
@pytest.mark.filterwarnings("ignore::DeprecationWarning")
def test_json_fetches_no_ref(tmp_path):
    (tmp_path / "any.json").write_text("{}")
    with pytest.raises(SerializationError, match="Unresolvable"):
        json_codec({"$ref": (tmp_path / "any.json").as_uri()}).encode(1)


def test_decoded_json_is_strict_and_of_bounded_depth():
    assert json_codec({}).decode_json(HEADER + b"[NaN,1e999]") == ["NaN", "Infinity"]
    for depth in (200, 200_000):
        with pytest.raises(SerializationError, match="too deep"):
            json_codec({}).decode_json(HEADER + b"[" * depth + b"]" * depth)


SHOP = """
name: "shop.proto" package: "shop" syntax: "proto3" dependency: "google/protobuf/timestamp.proto"
message_type { name: "Order"
  field { name: "order_id" number: 1 type: TYPE_INT32 }
  field { name: "at" number: 2 type: TYPE_MESSAGE type_name: ".google.protobuf.Timestamp" } }
message_type { name: "Tree" nested_type { name: "Node"
  field { name: "next" number: 1 type: TYPE_MESSAGE type_name: ".shop.Tree.Node" } } }
"""


@pytest.fixture
def shop():
    file = text_format.Parse(SHOP, FileDescriptorProto())
    return new_codec(7, Schema(base64.b64encode(file.SerializeToString()).decode(), "PROTOBUF"), {})


def test_protobuf_names_its_message_by_indexes(shop):
    value = {"order_id": 0, "at": "2026-01-02T12:00:00Z"}
    assert shop.decode_json(shop.encode(value)) == value
    assert shop.encode({"order_id": 1}) == HEADER + b"\0\x08\1"
    nested = shop.encode({"next": {}}, message="Tree.Node")
    assert nested == HEADER + b"\4\2\0" + b"\n\0"
    assert shop.encode(shop.decode(nested)) == nested
    with pytest.raises(SerializationError, match="order_id"):
        shop.encode({"order_id": "x"})
    with pytest.raises(SerializationError, match="no message Nope, but Order, Tree"):
        shop.encode({}, message="Nope")


@pytest.mark.parametrize("payload", [b"\x48\1", HUGE, b"\1", b"\2\1", b"\2\x10", b"\0\xff"])
def test_a_damaged_protobuf_payload_is_refused(shop, payload):
    with pytest.raises(SerializationError, match="do not fit schema 7"):
        shop.decode_json(HEADER + payload)
