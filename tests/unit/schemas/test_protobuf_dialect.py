"""Text that Confluent's libraries print or accept, and that protoc alone refuses."""

import base64

import pytest
from logd_client.schemas import Schema as ClientSchema
from logd_client.schemas._protobuf import FormatCodec

from logd.model.schemas import Resolved, Schema, SchemaError, SchemaType
from logd.schemas.protobuf import parse, problems, write_out
from logd.schemas.protobuf.compiler import compile_text

P3 = 'syntax = "proto3";'
META = 'import "confluent/meta.proto";'
DECIMAL = 'import "confluent/type/decimal.proto";'
SCALE = '{ params: [ { value: "2", key: "scale" } ] }'


def entry(name, value="string", key="string", label=""):
    fields = f"{label} {key} key = 1; {label} {value} value = 2;"
    return f"message {name} {{ option map_entry = true; {fields} }}"


def parsed(text, imports=(), normalize=False):
    return parse(text, imports, normalize=normalize)


def stored(text, imports=()):
    return Schema(SchemaType.PROTOBUF, text, (), parsed(text, imports).serialized, b"")


SAME = {
    "maps between messages": (
        f"""{P3} package p; message M {{ repeated .p.M.AEntry a = 1; repeated bEntry b = 2;
            message X {{}} {entry("AEntry", "X")} message Y {{}} {entry("bEntry")}
            message Z {{ repeated CEntry c = 1 [deprecated = true]; {entry("CEntry")} }} }}""",
        f"""{P3} package p; message M {{ message X {{}} map<string, X> a = 1; message Y {{}}
            map<string, string> b = 2;
            message Z {{ map<string, string> c = 1 [deprecated = true]; }} }}""",
    ),
    "proto2": (
        f"""message M {{ repeated AEntry a = 1; {entry("AEntry", label="optional")} // }}
            optional bytes b = 2 [default = ab]; optional float c = 3 [default = -1e-9];
            optional group G = 4 {{ optional string s = 1 [default = "];//"]; }} }}""",
        """message M { map<string, string> a = 1;
            optional bytes b = 2 [default = "ab"]; optional float c = 3 [default = -1e-9];
            optional group G = 4 { optional string s = 1 [default = "];//"]; } }""",
    ),
    "a decimal in a package that hides its name": (
        f"""{P3} package io.confluent; {DECIMAL} {DECIMAL}
            message M {{ confluent.type.Decimal a = 1 [(confluent.field_meta) = {SCALE}]; }}""",
        f"""{P3} package io.confluent; {META} {DECIMAL}
            message M {{ .confluent.type.Decimal a = 1 [(.confluent.field_meta) = {SCALE}]; }}""",
    ),
    "a list as an option": (
        f'{P3} option (confluent.file_meta).tags = ["a", "b"];',
        f'{P3} {META} option (confluent.file_meta) = {{ tags: ["a", "b"] }};',
    ),
    "a type without its import": (
        P3 + "message M { map<int32, google.type.Date> a = 1; }",
        P3 + 'import "google/type/date.proto"; message M { map<int32, google.type.Date> a = 1; }',
    ),
    "aliases and a late zero": (
        P3 + "enum E { B = 1; C = 1; A = 0; }",
        P3 + "enum E { option allow_alias = true; A = 0; B = 1; C = 1; }",
    ),
}


@pytest.mark.parametrize(("sent", "source"), SAME.values(), ids=SAME)
def test_it_is_the_schema_of_the_equivalent_file(sent, source):
    assert parsed(sent) == (
        sent,
        compile_text(source, ()).SerializeToString(),
        parsed(source).canonical,
    )
    assert parsed(sent, normalize=True) == parsed(source, normalize=True)


@pytest.mark.parametrize(
    ("body", "payload", "value"),
    [
        ("int32 line_1 = 1; int32 line1 = 2;", "0801 1002", {"line_1": 1, "line1": 2}),
        (
            "E e = 1; F f = 2; enum E { A = 0; } enum F { B = 0; A = 1; }",
            "1001",
            {"e": "A", "f": "A"},
        ),
        ("E e = 1; enum E { A = 3; }", "0803", {"e": "A"}),
        ("oneof a { int32 a = 1; }", "0801", {"a": 1}),
        ("reserved 1 to 3; int32 a = 1;", "0801", {"a": 1}),
        (f"E e = 1; {entry('E')}", "0a03 0a0161", {"e": {"key": "a", "value": ""}}),
    ],
)
def test_its_records_are_read_and_written_and_it_can_be_imported(body, payload, value):
    schema = stored(f"{P3} message M {{ {body} }}")
    codec = FormatCodec(
        1, ClientSchema(base64.b64encode(schema.serialized).decode(), "PROTOBUF"), {}
    )
    record = bytes.fromhex(f"0000000001 00 {payload}")
    assert codec.decode_json(record) == value
    assert codec.encode(value) == record
    parsed(P3 + 'import "m.proto"; message N { M m = 1; }', (("m.proto", schema),))


def test_the_order_in_which_java_prints_does_not_count_for_a_lookup():
    def form(imports, body):
        return write_out(Resolved(stored(f"{P3} {imports} message M {{ {body} }}"), ()))

    source = form(DECIMAL + META, "oneof o { int32 a = 1; } int32 b = 2;")
    assert form(META + DECIMAL, "int32 b = 2; oneof o { int32 a = 1; }") == source
    assert form(META + DECIMAL, "int32 a = 1; oneof o { int32 b = 2; }") != source


def test_an_enum_with_a_taken_name_may_be_removed():
    first = P3 + "enum E { A = 0; }"
    assert not problems(*(Resolved(stored(e), ()) for e in (first, first + "enum F { A = 0; }")))


def test_unknown_options_stay_in_the_text_and_count_for_the_id():
    text = P3 + 'import "rules.proto"; message M { int32 a = 1 [(rules).least = 5, unit = "m"]; }'
    assert parsed(text, normalize=True).text == text
    assert parsed(text).canonical == parsed(text.replace(" ", "\n")).canonical
    assert parsed(text).canonical != parsed(text.replace("5", "6")).canonical


@pytest.mark.parametrize(
    ("field", "said"),
    [
        ("Gone b = 2;", 'line 2, column 3: "Gone" is not defined'),
        ("int32 b = 1;", "line 2, column 13: Field number 1 has already been used"),
        ("int32 b = 2 [(confluent.field_meta).tag = 'a'];", "line 2, column 16: Option"),
        ("int32 b = 2 [packed = 7];", "line 2, column 25: Value must be"),
        ("int32 b = 2", 'Expected ";"'),
    ],
)
def test_a_real_mistake_is_refused_at_its_place(field, said):
    with pytest.raises(SchemaError, match=said):
        parsed(f"{P3} message M {{ repeated AEntry a = 1; {entry('AEntry')}\n  {field} }}")
