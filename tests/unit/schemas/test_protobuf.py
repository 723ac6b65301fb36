"""Protobuf schemas: both encodings, imports, errors and the rules of compatibility."""

import base64
import os
import tempfile
from pathlib import Path

import pytest
from google.protobuf import descriptor_pb2, struct_pb2, timestamp_pb2
from google.protobuf.descriptor_pb2 import FileDescriptorProto
from logd_client.schemas import Schema as ClientSchema
from logd_client.schemas._protobuf import FormatCodec
from logd_proto.v1 import common_pb2

from logd.model.schemas import RegistryCode, Resolved, Schema, SchemaError, SchemaType
from logd.schemas.protobuf import parse, problems

PROTO = Path(__file__).parents[3] / "proto"
P3 = 'syntax = "proto3";'

PROTO2 = r"""
syntax = "proto2";
package a.b;
import "google/protobuf/descriptor.proto";
option java_package = "x\"y\né";
option optimize_for = CODE_SIZE;
extend google.protobuf.FieldOptions {
  repeated int32 marks = 50001; optional Note note = 50002; optional double weight = 50003;
}
message Note { optional string text = 1; repeated Note more = 2; }
message M {
  message First {}
  map<string, First> by_name = 1;
  message Second { enum E { option allow_alias = true; A = 0; B = 0 [deprecated = true];
                            C = -1; reserved 5, 9 to max; reserved "D"; } }
  required bytes raw = 2 [default = "\000\377\"", json_name = "RAW"];
  optional string s = 3 [(note) = { text: "é}" more {} }, (marks) = 2, (marks) = 1, default = "\\"];
  optional double d = 4 [default = -inf, (weight) = 1e-9];
  optional Second.E e = 5 [default = C];
  repeated group Item = 6 { optional int32 n = 1; }
  oneof choice { int32 x = 7; group Y = 8 {} }
  message Last {}
  repeated int32 packed_numbers = 9 [packed = true];
  extensions 100 to 199, 1000 to max;
  reserved 20, 30 to 40; reserved "old";
  extend M { optional int32 inner = 100; }
}
extend M { optional group Outer = 101 {} }
service S {
  option deprecated = true;
  rpc A(M) returns (stream M);
  rpc B(stream M) returns (M) { option idempotency_level = IDEMPOTENT; }
}
"""
PROTO3 = """
syntax = "proto3";
import "confluent/meta.proto";
import "confluent/type/decimal.proto";
import public "google/type/date.proto";
import "google/protobuf/timestamp.proto";
message M {
  optional int32 a = 1 [(confluent.field_meta) = { params: [{ key: "k", value: "v" }] }];
  oneof o { google.type.Date b = 2; google.protobuf.Timestamp c = 3; }
  confluent.type.Decimal price__in_2_ = 4;
  map<int32, string> one = 5; map<int32, M> two = 6;
}
"""
EDITION = """
edition = "2023";
option features.field_presence = IMPLICIT;
message M {
  int32 a = 1 [features.field_presence = LEGACY_REQUIRED];
  message N {}
  N n = 2 [features.message_encoding = DELIMITED];
  reserved old;
}
"""
EDITION_2024 = 'edition = "2024"; local message M { export enum E { E_A = 0; } }'


def stored(text, imports=()):
    parsed = parse(text, imports, normalize=False)
    return Schema(SchemaType.PROTOBUF, parsed.text, (), parsed.serialized, b"")


def encoded(serialized):
    return base64.b64encode(serialized).decode()


def assert_round_trip(text, imports=()):
    first = parse(text, imports, normalize=False)
    second = parse(encoded(first.serialized), imports, normalize=False)
    assert first.text == text
    assert FileDescriptorProto.FromString(second.serialized) == FileDescriptorProto.FromString(
        first.serialized
    )
    assert second.canonical == first.canonical
    assert parse(text, imports, normalize=True).text == second.text


def refusal(text, imports=()):
    with pytest.raises(SchemaError) as caught:
        parse(text, imports, normalize=False)
    assert caught.value.registry_code is RegistryCode.INVALID_SCHEMA
    assert "logd-schemas-" not in str(caught.value)
    return str(caught.value)


@pytest.mark.parametrize("text", [PROTO2, PROTO3, EDITION, EDITION_2024], ids=range(4))
def test_printed_text_compiles_to_the_same_descriptor(text):
    assert_round_trip(text)


def test_the_files_of_logd_survive_a_round_trip():
    left = {p.relative_to(PROTO).as_posix(): p.read_text() for p in PROTO.rglob("*.proto")}
    assert left
    imports = ()
    while left:
        name = next(n for n, t in left.items() if not any(f'import "{o}"' in t for o in left))
        text = left.pop(name)
        assert_round_trip(text, imports)
        imports += ((name, stored(text, imports)),)


def test_generated_code_and_its_source_are_one_schema():
    source = parse((PROTO / "logd/v1/common.proto").read_text(), (), normalize=False)
    generated = parse(encoded(common_pb2.DESCRIPTOR.serialized_pb), (), normalize=False)
    assert generated.canonical == source.canonical


@pytest.mark.parametrize("module", [descriptor_pb2, struct_pb2, timestamp_pb2])
def test_a_well_known_file_can_be_registered_and_referred_to(module):
    name = module.DESCRIPTOR.name
    imports = ((name, stored(encoded(module.DESCRIPTOR.serialized_pb))),)
    used = next(iter(module.DESCRIPTOR.message_types_by_name.values())).full_name
    assert_round_trip(f'{P3} import "{name}"; message M {{ {used} a = 1; }}', imports)


def test_layout_does_not_count_and_a_name_does():
    def canonical(text):
        return parse(text, (), normalize=False).canonical

    plain = canonical(P3 + "message M { int32 a = 1; }")
    assert canonical(f"\ufeff{P3}\r\n// Why.\r\nmessage M {{int32 a=1;}}") == plain
    assert canonical(P3 + "message M { int32 b = 1; }") != plain


@pytest.mark.parametrize(
    ("text", "said"),
    [
        (" \n", "empty"),
        ("hello", "neither .proto text nor"),
        (P3 + "\nmessage {{{", "line 2, column 9: Expected message name"),
        (P3 + "message M { int32 a = 1; int32 b = 1; }", "number 1 has already been used"),
        (P3 + "message M { Gone a = 1; }", '"Gone" is not defined'),
        (P3 + 'import "other.proto";', "as a reference"),
        (P3 + 'import "default";', "recursively imports itself"),
        (P3 + "message M {" * 500 + "}" * 500, "recursion limit"),
    ],
    ids=range(8),
)
def test_bad_text_is_refused_with_its_cause(text, said):
    assert said in refusal(text)


@pytest.mark.parametrize(
    ("fields", "said"),
    [
        ({"dependency": ["other.proto"]}, "'other.proto' was not found"),
        ({"message_type": [{"name": "M {} message N"}]}, "invalid name"),
        ({"message_type": [{"name": "M", "field": [{"name": "a", "type_name": ".X"}]}]}, "Invalid"),
    ],
)
def test_a_bad_descriptor_is_refused(fields, said):
    assert said in refusal(encoded(FileDescriptorProto(**fields).SerializeToString()))


def test_no_name_of_an_import_or_a_reference_reaches_a_file(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    file = tmp_path / "near.proto"
    file.write_text(P3)
    climbing = f"../../{os.path.relpath(file, tempfile.gettempdir())}"
    for name in (str(file), climbing, "near.proto", "../imports"):
        assert f'Import "{name}" was not found' in refusal(f'{P3} import "{name}";')
        parse(P3, ((name, stored(P3 + "message M {}")),), normalize=False)
    assert list(tmp_path.iterdir()) == [file]
    assert file.read_text() == P3


def found(reader, writer, syntax=P3):
    return problems(*(Resolved(stored(syntax + text), ()) for text in (reader, writer)))


def fields_found(reader, writer, syntax=P3):
    others = "message N {} message O {} enum E { A = 0; }"
    return found(*(f"message M {{ {body} }} {others}" for body in (reader, writer)), syntax)


@pytest.mark.parametrize(
    ("one", "other"),
    [
        ("int32 a = 1;", "int32 a = 1; string b = 2; enum F { B = 0; }"),
        ("int32 a = 1;", "uint64 renamed = 1;"),
        ("bool a = 1;", "optional int64 a = 1;"),
        ("optional int32 a = 1;", ""),
        ("E a = 1;", "int32 a = 1;"),
        ("sint32 a = 1; fixed32 b = 2;", "sint64 a = 1; sfixed32 b = 2;"),
        ("string a = 1; fixed64 b = 2;", "repeated bytes a = 1; sfixed64 b = 2;"),
        ("M a = 1;", "repeated M a = 1;"),
        ("map<string, int32> a = 1;", "map<string, int64> renamed = 1;"),
        ("map<string, int32> a = 1;", ""),
        ("int32 a = 1;", "oneof o { int32 a = 1; }"),
        ("oneof o { int32 a = 1; N b = 2; }", "oneof renamed { int32 a = 1; N b = 2; }"),
    ],
)
def test_changes_that_pass_both_ways(one, other):
    assert fields_found(one, other) == fields_found(other, one) == []


@pytest.mark.parametrize(
    ("reader", "writer", "rule"),
    [
        ("string a = 1;", "int32 a = 1;", "FIELD_TYPE_CHANGED"),
        ("sint32 a = 1;", "int32 a = 1;", "FIELD_TYPE_CHANGED"),
        ("fixed64 a = 1;", "fixed32 a = 1;", "FIELD_TYPE_CHANGED"),
        ("N a = 1;", "O a = 1;", "FIELD_TYPE_CHANGED"),
        ("E a = 1;", "N a = 1;", "FIELD_TYPE_CHANGED"),
        ("int32 a = 1;", "repeated int32 a = 1;", "FIELD_LABEL_CHANGED"),
        ("oneof o { N b = 2; }", "oneof o { N a = 1; N b = 2; }", "ONEOF_FIELD_REMOVED"),
        ("oneof o { N a = 1; N b = 2; }", "N a = 1; oneof o { N b = 2; }", "FIELD_MOVED_TO_ONEOF"),
        ("oneof o { N a = 1; N b = 2; }", "N a = 1; N b = 2;", "FIELD_MOVED_TO_ONEOF"),
    ],
)
def test_a_refusal_names_the_rule_and_the_field(reader, writer, rule):
    (problem,) = fields_found(reader, writer)
    assert problem.startswith(rule)
    assert "field M.a (number 1)" in problem


@pytest.mark.parametrize(
    ("syntax", "field"),
    [
        ('syntax = "proto2";', "required int32 a = 1;"),
        ('edition = "2023";', "int32 a = 1 [features.field_presence = LEGACY_REQUIRED];"),
    ],
)
def test_a_required_field_neither_comes_nor_goes(syntax, field):
    assert fields_found(field, "", syntax)[0].startswith("REQUIRED_FIELD_ADDED")
    assert fields_found("", field, syntax)[0].startswith("REQUIRED_FIELD_REMOVED")
    assert fields_found(field, field, syntax) == []


def test_a_message_may_be_added_but_not_removed_and_the_package_stays():
    assert found("message M { message N {} }", "message M {}") == []
    assert found("message M {}", "message M { message N {} }") == [
        "MESSAGE_REMOVED: the reader lacks the message M.N"
    ]
    assert found("package a;", "package b;")[0].startswith("PACKAGE_CHANGED")


def test_the_values_of_a_map_are_compared():
    (problem,) = fields_found("map<string, N> a = 1;", "map<string, int32> a = 1;")
    assert "M.AEntry.value" in problem


def test_a_change_in_an_import_counts():
    def using(field):
        imports = (("n.proto", stored(f"{P3} message N {{ {field} N next = 2; }}")),)
        return Resolved(stored(P3 + 'import "n.proto"; message M { N n = 1; }', imports), imports)

    (problem,) = problems(using("string a = 1;"), using("int32 a = 1;"))
    assert "field N.a" in problem


def test_an_imported_message_may_move_to_another_package():
    def using(package, kind):
        imports = (("n.proto", stored(f"{P3} package {package}; message N {{ {kind} a = 1; }}")),)
        text = f'{P3} import "n.proto"; message M {{ {package}.N n = 1; }}'
        return Resolved(stored(text, imports), imports)

    assert problems(using("new", "int32"), using("old", "int32")) == []
    assert "field new.N.a" in problems(using("new", "string"), using("old", "int32"))[0]


def test_the_client_decodes_the_types_that_need_no_reference():
    text = f"""{P3}
        import "confluent/type/decimal.proto"; import "google/type/date.proto";
        message M {{ confluent.type.Decimal price = 1; google.type.Date day = 2; }}"""
    codec = FormatCodec(1, ClientSchema(encoded(stored(text).serialized), "PROTOBUF"), {})
    assert codec.decode_json(bytes.fromhex("0000000001 00 0a07 0a017b 1003 1802 1202 1005")) == {
        "price": {"value": "ew==", "precision": 3, "scale": 2},
        "day": {"year": 0, "month": 5, "day": 0},
    }
