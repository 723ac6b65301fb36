"""`into=` reads other producers' records as they were written, or names the field."""

import base64
from dataclasses import field, make_dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from io import BytesIO
from typing import Annotated, Any, Literal
from uuid import UUID, uuid4

import fastavro
import pytest
from google.protobuf import descriptor_pb2, descriptor_pool, message_factory
from logd_client import SerializationError
from logd_client.schemas import AvroSerializer, Schema, SchemaDeserializer
from pydantic import (
    AliasChoices,
    AliasPath,
    BaseModel,
    BeforeValidator,
    Field,
    create_model,
    model_validator,
)

from tests.unit.client.test_schema_models import KEY, NOON, Shelf

HEADER = bytes(5)
LONG = "12345678901234567890.123456789"
COLOUR = {"type": "enum", "name": "Colour", "symbols": ["RED"]}


def as_dataclass(kind, name="Row"):
    return make_dataclass(name, [("f", kind)])


def as_model(kind, name="Row"):
    return create_model(name, f=(kind, ...))


STYLES = pytest.mark.parametrize("style", [as_dataclass, as_model])


def record(name="a.Written", **fields):
    fields = [{"name": key, "type": kind} for key, kind in fields.items()]
    return {"type": "record", "name": name, "fields": fields}


def logical(kind, name, /, **more):
    return {"type": kind, "logicalType": name, **more}


def from_avro(schema, value, into=None):
    shelf, stream = Shelf(), BytesIO()
    AvroSerializer(shelf, "t-value", schema).prepare()
    fastavro.schemaless_writer(stream, schema, value)
    return SchemaDeserializer(shelf, into=into)(HEADER + stream.getvalue())


def from_json(text, into=None):
    shelf = Shelf()
    shelf.register("t-value", Schema("{}", "JSON"))
    return SchemaDeserializer(shelf, into=into)(HEADER + text.encode())


@STYLES
@pytest.mark.parametrize(
    ("schema", "written", "kind", "read"),
    [
        ("string", "19.99", Decimal, Decimal("19.99")),
        ("string", "abcd", bytes, b"abcd"),
        ("bytes", b"abcd", str, "abcd"),
        ("int", 3, float, 3.0),
        ("string", NOON.isoformat(), datetime, NOON),
        (COLOUR, "RED", str, "RED"),
        (["null", COLOUR], "RED", Literal["RED"] | None, "RED"),
        (logical("string", "uuid"), KEY, str, str(KEY)),
        (logical("fixed", "decimal", name="D", size=2, precision=3), b"\0\7", Decimal, Decimal(7)),
        (logical("bytes", "decimal", precision=2, scale=2), b"\x7f", Decimal, Decimal("1.27")),
        (logical("long", "timestamp-millis"), 2**62, int, 2**62),
        (logical("long", "timestamp-nanos"), 0, datetime, datetime(1970, 1, 1, tzinfo=UTC)),
        ({"type": "int", "connect.name": "io.debezium.time.Date"}, 1, date, date(1970, 1, 2)),
        ({"type": "int", "connect.name": "io.debezium.time.Date"}, 1, Any, 1),
        (record("Inner", c=COLOUR), {"c": "RED"}, dict, {"c": "RED"}),
    ],
)
def test_an_avro_value_arrives(style, schema, written, kind, read):
    got = from_avro(record(f=schema), {"f": written}, style(kind)).f
    assert (got, type(got)) == (read, type(read))


@STYLES
@pytest.mark.parametrize(
    ("schema", "written", "kind"),
    [
        ("bytes", b"\7\xcf", Decimal),
        ("int", 19_000, date),
        ("double", 1.5, int),
        (["null", "long"], None, int),
        (logical("int", "date"), 2**30, date),
        (logical("int", "time-millis"), -1, time),
        (logical("long", "timestamp-nanos"), 1, datetime),
    ],
)
def test_an_avro_value_that_would_change_is_named(style, schema, written, kind):
    with pytest.raises(SerializationError, match=r"no Row: f\[0\]: "):
        from_avro(record(f={"type": "array", "items": schema}), {"f": [written]}, style(list[kind]))


@pytest.mark.parametrize("kind", [datetime, date, time, timedelta])
@pytest.mark.parametrize("text", ["1712011200000", '"1712011200000"'])
def test_a_dataclass_guesses_no_unit(kind, text):
    with pytest.raises(SerializationError, match="f: expected"):
        from_json(f'{{"f": {text}}}', as_dataclass(kind))


def test_a_model_reads_a_number_as_pydantic_does():
    model, value = as_model(datetime), {"f": 1_700_000_000_000}
    assert from_avro(record(f="long"), value, model) == model(**value)


@STYLES
@pytest.mark.parametrize(
    ("text", "kind", "read"),
    [
        (LONG, Decimal | None, Decimal(LONG)),
        ("1.10", Decimal, Decimal("1.10")),
        (LONG, float, float(LONG)),
        ("1e30", int, 10**30),
        ("[0.5]", Any, [0.5]),
        ('[1, "1.5"]', tuple[int, Decimal], (1, Decimal("1.5"))),
    ],
)
def test_a_json_number_keeps_its_digits(style, text, kind, read):
    assert repr(from_json(f'{{"f": {text}}}', style(kind)).f) == repr(read)


def test_dicts_keep_digits_too():
    read = from_json(f"[{LONG}, 1e999, 1e-999, 0.10000000000000001, {0.1:.25}, 0.0]")
    assert read == [Decimal(LONG), Decimal("1e999"), Decimal("1e-999"), 0.1, 0.1, 0.0]
    schema = logical("bytes", "decimal", precision=2, scale=2)
    assert from_avro(schema, b"\x7f") == Decimal("1.27")


@STYLES
def test_a_far_date_fails_only_those_who_read_it(style):
    schema, value = record(f="int", until=logical("int", "date")), {"f": 1, "until": 2**30}
    assert from_avro(schema, value, style(int)).f == 1
    with pytest.raises(SerializationError, match="until: Python cannot hold"):
        from_avro(schema, value)


@STYLES
def test_a_change_event_fits_classes_of_other_names(style):
    schema = record(before=["null", record("Value", f="int")], f=["null", "Value"])
    row = style(int, "Customer")
    assert from_avro(schema, {"before": None, "f": {"f": 7}}, style(row | None)).f == row(f=7)


@STYLES
def test_one_event_never_becomes_another(style):
    schema = record(f=[record("In", f="int"), record("Out", f="int")])
    paid_in, paid_out, value = style(int, "In"), style(int, "Out"), {"f": ("a.Out", {"f": 1})}
    assert from_avro(schema, value, style(paid_in | paid_out)).f == paid_out(f=1)
    for kind in (paid_in, paid_in | None, paid_in | style(UUID, "Out")):
        with pytest.raises(SerializationError, match="no Row: f"):
            from_avro(schema, value, style(kind))


def test_a_new_field_gets_its_factorys_value():
    row = make_dataclass("Row", [("id", UUID, field(default_factory=uuid4))])
    assert from_avro(record(f="int"), {"f": 1}, row).id.version == 4


class Migrated(BaseModel, extra="allow", populate_by_name=True):
    total: int = Field(0, validation_alias=AliasChoices("total", "amount"))
    named: int = Field(0, alias="Named")
    first: Decimal = Field(0, validation_alias=AliasPath("prices", 0))
    day: Annotated[date, BeforeValidator(lambda it: f"{it[:4]}-{it[8:]}-{it[5:7]}")]
    new: int = 0

    @model_validator(mode="before")
    @classmethod
    def rename(cls, given):
        return given | {"new": given["old"]}


def test_aliases_validators_and_extra_fields_work_as_in_pydantic():
    value = {"amount": 1, "named": 2, "prices": ["1.5"], "day": "2026-01-02", "old": 3}
    prices = {"type": "array", "items": "string"}
    schema = record(amount="int", named="int", prices=prices, day="string", old="int")
    assert from_avro(schema, value, Migrated) == Migrated(**value)
    assert from_json(str(value).replace("'", '"'), Migrated) == Migrated(**value)


def test_a_model_that_forbids_extra_fields_reads_newer_records(caplog):
    closed = create_model("Closed", __config__={"extra": "forbid"}, f=(int, ...))
    assert from_json('{"f": {"f": 1, "g": 2}}', as_model(closed)).f == closed(f=1)
    assert "Closed forbids" in caplog.text


def proto_file(kind):
    fields = [{"name": "f", "number": 1, "type": f"TYPE_{kind}", "label": "LABEL_OPTIONAL"}]
    messages = [{"name": "Row", "field": fields}]
    return descriptor_pb2.FileDescriptorProto(name="a", syntax="proto3", message_type=messages)


@pytest.mark.parametrize(("kind", "value"), [("INT32", 2**40), ("SINT64", 2), ("STRING", 2)])
def test_a_protobuf_class_of_another_type_names_the_field(kind, value):
    shelf, pool = Shelf(), descriptor_pool.DescriptorPool()
    text = base64.b64encode(proto_file("INT64").SerializeToString()).decode()
    codec = shelf.codec(shelf.register("t-value", Schema(text, "PROTOBUF")))
    pool.Add(proto_file(kind))
    row = message_factory.GetMessageClass(pool.FindMessageTypeByName("Row"))
    read = SchemaDeserializer(shelf, into=row)
    fitting = {"f": 2} if kind == "INT32" else {}
    assert read(codec.encode(fitting)) == row(**fitting)
    with pytest.raises(SerializationError, match=": f: "):
        read(codec.encode({"f": value}))
