"""Records as JSON: what is shown is written back unchanged, and a line is stored or refused."""

import base64
import json
from decimal import Decimal
from io import BytesIO
from random import Random

import fastavro
import pytest
from google.protobuf import text_format
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from logd_client import SerializationError
from logd_client.schemas import JsonView, Schema
from logd_client.schemas._formats import new_codec
from logd_wire import exact_json

from tests.support.schema_samples import AvroSamples
from tests.unit.client.test_schema_codecs import (
    COLOR,
    HEADER,
    INSTANT,
    MONEY,
    array,
    avro,
    json_codec,
    logical,
    record,
)

EVENTS = [record("bank.In", n="long"), record("bank.Out", n="long")]
LONGS = {"type": "map", "values": "long"}
WIDE = logical("bytes", "decimal", precision=38, scale=18)
UUID = logical("string", "uuid")
CLOCK = logical("int", "time-millis")


def line(text):
    return JsonView(json.loads(text, parse_float=exact_json.number), is_stored=False)


def written(schema, value):
    stream = BytesIO()
    fastavro.schemaless_writer(stream, schema, value)
    return HEADER + stream.getvalue()


@pytest.mark.parametrize(
    ("kind", "stored", "shown"),
    [
        (EVENTS, ("bank.In", {"n": 1}), {"bank.In": {"n": 1}}),
        (EVENTS, ("bank.Out", {"n": 1}), {"bank.Out": {"n": 1}}),
        (["int", "long"], ("int", 5), 5),
        (["int", "long"], ("long", 5), {"long": 5}),
        (["int", "long", LONGS], ("long", 5), {"avro:long": 5}),
        (["int", "long", LONGS], ("map", {"long": 5}), {"long": 5}),
        (["null", LONGS], ("map", {"avro:map": 5}), {"avro:map": 5}),
        (["string", "bytes"], ("bytes", b"\0"), {"bytes": "AA=="}),
        (["string", COLOR], ("Color", "RED"), {"Color": "RED"}),
        ([UUID, "bytes"], ("bytes", b""), ""),
        ([UUID, "bytes"], ("string", ""), {"string": ""}),
        (["null", INSTANT], 2**63 - 1, 2**63 - 1),
        (logical("int", "date"), -(2**31), -(2**31)),
        (CLOCK, 86_400_000, 86_400_000),
        (CLOCK, -1, -1),
        (["null", UUID], "", ""),
        (UUID, "A" * 32, "A" * 32),
        (MONEY, (123456789).to_bytes(4), "1234567.89"),
        (logical("fixed", "duration", name="D", size=12), bytes(12), "A" * 16),
    ],
)
def test_an_avro_value_is_shown_and_copied(kind, stored, shown):
    codec, data = avro(record(f=kind)), written(record(f=kind), {"f": stored})
    assert codec.decode_json(data) == {"f": shown}
    assert codec.encode(codec.view(data)) == data


def test_random_avro_unions_keep_their_branches():
    for seed in range(100):
        schema, draw = AvroSamples(Random(seed)).union(2)
        codec = avro(schema)
        for data in (written(schema, draw()) for _ in range(8)):
            assert codec.encode(line(json.dumps(codec.decode_json(data)))) == data, seed


def test_nested_unions_of_like_records_stay_bare_and_are_tried_once():
    other = record("B", next=["null", "A", "B"], tag="string")
    codec, value = avro(record("A", next=["null", "A", other], tag="int")), None
    for _ in range(95):
        value = {"next": value, "tag": 1}
    assert codec.decode_json(codec.encode(value)) == value


def test_branches_are_named_once_trying_them_costs_too_much():
    codec = avro(array(["int", "long", *(COLOR | {"name": f"E{n}"} for n in range(200))]))
    data = written(array(["int", "long"]), [("long", 1)] * 600)
    shown = codec.decode_json(data)
    assert (shown[0], shown[-1], codec.encode(shown)) == ({"long": 1}, {"avro:long": 1}, data)


def test_text_that_is_not_utf_8_is_shown_but_not_copied():
    codec = avro(record(f="string", n="int"))
    view = codec.view(HEADER + b"\2\xff\2")
    assert view.value == {"f": "\udcff", "n": 1}
    with pytest.raises(SerializationError, match="f: expected string"):
        codec.encode(view)


def test_a_decimal_beyond_its_precision_is_not_rounded():
    assert avro(MONEY).decode(written(MONEY, (123456789).to_bytes(4))) == Decimal("1234567.89")


@pytest.mark.parametrize(
    ("kind", "text", "shown"),
    [
        (WIDE, "1.123456789012345678", "1.123456789012345678"),
        (["double", WIDE], "1.123456789012345678", "1.123456789012345678"),
        ([WIDE, "double"], "1.50", 1.5),
        ("double", "1" + "0" * 23, 1e23),
        ([logical("int", "date"), "long"], "5", 5),
        (INSTANT, '"2024-04-01 12:00:00.001000000+02:00"', "2024-04-01T10:00:00.001000+00:00"),
        (EVENTS, '{"Out": {"n": 1}}', {"bank.Out": {"n": 1}}),
    ],
)
def test_an_avro_line_is_stored_as_given(kind, text, shown):
    codec = avro(kind)
    assert codec.decode_json(codec.encode(line(text))) == shown


@pytest.mark.parametrize(
    ("kind", "text"),
    [
        (EVENTS, '{"n": 1}'),
        ([LONGS, EVENTS[0]], '{"n": 1}'),
        ([COLOR, COLOR | {"name": "Alert"}], '"RED"'),
        ([MONEY, {"type": "fixed", "name": "F", "size": 3}], '"1234"'),
        (INSTANT, '"1712011200000"'),
        (INSTANT, '"2024-04-01+02:00"'),
        (INSTANT, '"2024-04-01T12:00:00.0001Z"'),
        (logical("long", "timestamp-micros"), '"2024-04-01T12:00:00.0000001Z"'),
        (logical("long", "local-timestamp-millis"), '"2024-04-01T12:00+02:00"'),
        (CLOCK, '"1200"'),
        (CLOCK, '"12:00+02:00"'),
        (MONEY, "1.0000000000000000001"),
        (MONEY, "1234567"),
        (UUID, '""'),
        ("double", "1e999"),
        ("double", "9007199254740993"),
        ("float", "1e-60"),
        ("float", "16777217"),
        ("bytes", '"not base64"'),
    ],
)
def test_an_avro_line_that_would_change_is_refused(kind, text):
    with pytest.raises(SerializationError, match=r": f: (expected|it fits both)"):
        avro(record(f=kind)).encode(line(f'{{"f": {text}}}'))


@pytest.mark.parametrize(
    ("field", "payload", "value"),
    [
        ({"type": "string", "default": None}, b"\2a", "a"),
        ({"type": ["null", "int"], "default": "null"}, b"\2\2", 1),
        ({"type": COLOR | {"default": "NONE"}}, b"\0", "RED"),
        ({"type": logical("bytes", "decimal", precision=64, scale=127)}, b"\2a", b"a"),
        ({"type": logical("bytes", "decimal")}, b"\2a", b"a"),
        ({"type": logical("fixed", "decimal", name="F", size=1, precision=9)}, b"a", b"a"),
        ({"type": logical("int", "timestamp-millis")}, b"\2", 1),
    ],
)
def test_invalid_defaults_and_logical_types_hinder_no_record(field, payload, value):
    codec, data = avro(record() | {"fields": [{"name": "f"} | field]}), HEADER + payload
    assert codec.decode(data) == {"f": value}
    assert codec.encode(codec.view(data)) == data
    with pytest.raises(SerializationError, match="f: the field is missing"):
        codec.encode({})


def test_bytes_inside_a_default_are_not_base64():
    codec = avro(
        record() | {"fields": [{"name": "f", "type": array("bytes"), "default": ["abcd"]}]}
    )
    assert codec.decode(codec.encode({})) == {"f": [b"abcd"]}


def test_json_keeps_its_digits_and_reports_what_it_cannot_show():
    codec, data = json_codec({}), HEADER + b'[1.123456789012345678,1.10,1e999,"\\ud800"]'
    assert codec.encode(codec.view(data)) == data
    for payload, words in ((b"[NaN]", "NaN is shown as text"), (b'{"a":1,"a":2}', "given twice")):
        view = codec.view(HEADER + payload)
        with pytest.raises(SerializationError, match=words):
            codec.encode(view)


BANK = """
syntax: "proto3"
dependency: ["google/protobuf/timestamp.proto", "google/protobuf/duration.proto",
  "google/protobuf/any.proto", "google/protobuf/wrappers.proto", "google/protobuf/struct.proto"]
enum_type { name: "E" value { name: "A" number: 0 } }
message_type { name: "In"
  field { name: "the_sum" number: 1 type: TYPE_INT64 }
  field { name: "raw" number: 2 type: TYPE_BYTES label: LABEL_REPEATED }
  field { name: "single" number: 3 type: TYPE_FLOAT }
  field { name: "kind" number: 4 type_name: ".E" }
  field { name: "at" number: 5 type_name: ".google.protobuf.Timestamp" }
  field { name: "span" number: 6 type_name: ".google.protobuf.Duration" }
  field { name: "any" number: 7 type_name: ".google.protobuf.Any" }
  field { name: "boxed" number: 8 type_name: ".google.protobuf.BytesValue" }
  field { name: "free" number: 9 type_name: ".google.protobuf.Value" }
  field { name: "out" number: 10 type_name: ".Out" } }
message_type { name: "Out" field { name: "the_sum" number: 1 type: TYPE_INT64 } }
"""


@pytest.fixture(scope="module")
def bank():
    file = text_format.Parse(BANK, FileDescriptorProto())
    return new_codec(7, Schema(base64.b64encode(file.SerializeToString()).decode(), "PROTOBUF"), {})


@pytest.mark.parametrize(
    ("field", "text", "shown"),
    [
        ("the_sum", "9007199254740993.0", "9007199254740993"),
        ("raw", '["_w", "/w=="]', ["/w==", "/w=="]),
        ("single", "3.4028235e38", 3.4028235e38),
        ("at", '{"seconds": 1e15}', {"seconds": str(10**15), "nanos": 0}),
        ("span", '{"seconds": 1, "nanos": -1}', {"seconds": "1", "nanos": -1}),
        ("any", '{"type_url": "x/Y", "value": "CAE="}', {"type_url": "x/Y", "value": "CAE="}),
        ("any", '{"@type": "x/Out", "theSum": 1}', {"@type": "x/Out", "the_sum": "1"}),
        ("free", '{"a": [1.50]}', {"a": [1.5]}),
    ],
)
def test_a_protobuf_value_is_stored_shown_and_copied(bank, field, text, shown):
    data = bank.encode(line(f'{{"{field}": {text}}}'))
    assert bank.decode_json(data)[field] == shown
    assert bank.encode(bank.view(data)) == data


@pytest.mark.parametrize(
    ("field", "text"),
    [
        ("the_sum", "1.0000000000000000001"),
        ("the_sum", '1, "theSum": 2'),
        ("raw", '["hello, world!"]'),
        ("boxed", '"a b c d"'),
        ("single", '"1e300"'),
        ("single", "true"),
        ("kind", "1.5"),
        ("span", '"1.0000000001s"'),
        ("free", "9007199254740993"),
        ("out", '""'),
    ],
)
def test_a_protobuf_line_that_would_change_is_refused(bank, field, text):
    with pytest.raises(SerializationError, match=rf"In\.{field}"):
        bank.encode(line(f'{{"{field}": {text}}}'))


def test_a_protobuf_view_keeps_its_message(bank):
    view = bank.view(data := bank.encode({"the_sum": 5}, message="Out"))
    assert bank.encode(view) == data
    with pytest.raises(SerializationError, match="it is a Out, not a In"):
        bank.encode(view, message="In")
    with pytest.raises(SerializationError, match="no message Other"):
        bank.encode(view._replace(message="Other"))


@pytest.mark.parametrize("payload", [b"", b"\x08\5", b"\x08\5\x12\4\0\0\0\0"])
def test_protobuf_without_indexes_is_the_first_message(bank, payload):
    assert bank.encode(bank.view(HEADER + payload)) == HEADER + b"\0" + payload
    message = bank.decode(HEADER + payload)
    assert bank.decode_into(HEADER + payload, type(message)) == message


def test_an_imported_symbol_that_is_no_name_is_read_and_written():
    state = {"type": "enum", "name": "State", "symbols": ["free", "in-use"]}
    codec, data = avro(record("Desk", state=["null", state])), HEADER + b"\x02\x02"
    assert codec.decode(data) == codec.decode_json(data) == {"state": "in-use"}
    assert codec.encode({"state": "in-use"}) == data
