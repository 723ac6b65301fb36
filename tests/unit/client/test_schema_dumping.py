"""A model is written as Pydantic dumps it, and comes back equal."""

import json
from datetime import datetime, timedelta
from decimal import Decimal
from typing import Annotated, Generic, NamedTuple, TypeVar
from uuid import UUID

import avro.schema
import pydantic
import pytest
from logd_client import SerializationError
from logd_client.schemas import (
    AvroSerializer,
    JsonSchemaSerializer,
    SchemaDeserializer,
    SchemaNotFoundError,
    SchemaVersion,
    avro_schema,
    json_schema,
)
from pydantic import AliasChoices, AliasPath, BaseModel, Field, PlainSerializer, create_model
from typing_extensions import TypeAliasType, TypedDict

from tests.support.generated_models import Models
from tests.unit.client.test_schema_into import LONG, STYLES, as_model, logical, record
from tests.unit.client.test_schema_models import BOTH, NOON, Line, Shelf, Size, passed

T = TypeVar("T")


class Page(BaseModel, Generic[T]):
    items: list[T]


def stored(serializer, value, schema=None):
    shelf = Shelf()
    return SchemaDeserializer(shelf)(serializer(shelf, "t-value", schema or type(value))(value))


@BOTH
@pytest.mark.parametrize("seed", range(40))
def test_values_of_generated_models_come_back(serializer, seed):
    (kind, make), shelf = Models(seed).model(), Shelf()
    write, read = serializer(shelf, "t-value", kind), SchemaDeserializer(shelf, into=kind)
    as_dict = SchemaDeserializer(shelf)
    for value in (make() for _ in range(5)):
        data = write(value)
        assert read(data) == value
        assert write(read(data)) == write(as_dict(data)) == data


@BOTH
@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (Annotated[Decimal, Field(max_digits=8)], "19.99"),
        (Annotated[Decimal, Field(max_digits=12)], "123456789012"),
        (pydantic.HttpUrl, "https://example.com/a"),
        (pydantic.NaiveDatetime, "2026-01-02T03:04"),
        (timedelta, -0.5),
        (Page[Line], {"items": [Line("a")]}),
        (frozenset[Line], [Line("a")]),
        (pydantic.Base64Bytes, "YWJjZA=="),
        (pydantic.Base64Str, "YWJjZA=="),
        (pydantic.RootModel[dict[str, int]], {"root": 1}),
    ],
)
def test_pydantics_types_come_back(serializer, kind, value):
    row = as_model(kind)(f=value)
    assert passed(serializer, row) == row


def test_a_generic_model_has_a_valid_avro_name():
    assert avro.schema.parse(avro_schema(Page[list[Line]]).text).name == "Page_list_Line"


@BOTH
def test_fields_that_a_model_reads_elsewhere_come_back(serializer):
    class Row(BaseModel, use_enum_values=True):
        one: int = Field(0, validation_alias=AliasChoices("a", "b"))
        two: int = Field(0, validation_alias=AliasPath("c", 1), serialization_alias="d")
        size: Size

    row = Row(b=1, c=[0, 2], size=Size.LARGE)
    assert passed(serializer, row) == row


@BOTH
def test_what_a_model_hides_is_not_written(serializer):
    class User(BaseModel):
        optional: str = Field("", exclude=True)
        required: str = Field(exclude=True)
        no_schema: object = Field(None, exclude=True)
        sometimes: str = Field("", exclude_if=bool)
        masked: Annotated[str, PlainSerializer(lambda _: "*")]
        in_json: str

        @pydantic.field_serializer("in_json", when_used="json")
        def mask(self, _):
            return "*"

    user = User(**dict.fromkeys(User.model_fields, "hidden"))
    (written,) = stored(serializer, as_model(list[User])(f=[user]))["f"]
    assert {key: each for key, each in written.items() if each} == user.model_dump(mode="json")


@pytest.mark.parametrize("derive", [avro_schema, json_schema])
def test_excluding_a_field_with_a_default_keeps_the_schema(derive):
    one, other = (create_model("Row", f=(str, Field("", exclude=it))) for it in (False, True))
    assert derive(one) == derive(other)


@BOTH
def test_extra_fields_are_written_or_named(serializer):
    row = create_model("Row", __config__={"extra": "allow"})(more=1)
    schema = record(more="int") if serializer is AvroSerializer else row.model_json_schema()
    assert stored(serializer, row, schema) == {"more": 1}
    with pytest.raises(SerializationError, match="more"):
        stored(serializer, row)


def test_the_schema_decides_on_a_serializer_that_changes_the_type(caplog):
    seconds = Annotated[datetime, PlainSerializer(lambda it: int(it.timestamp()))]
    row = as_model(seconds, "Tick")(f=NOON)
    assert stored(AvroSerializer, row, record(f="long")) == row.model_dump()
    assert stored(JsonSchemaSerializer, row, {"type": "object"}) == row.model_dump()
    assert not caplog.text
    assert stored(AvroSerializer, row, record(f=logical("long", "timestamp-micros"))) == {"f": NOON}
    assert passed(JsonSchemaSerializer, row) == row
    assert caplog.text.count("Tick.f") == 1


def test_a_given_schema_gets_aliases_computed_fields_and_whole_dumps():
    class Square(BaseModel):
        side: int = Field(serialization_alias="Side")

        @pydantic.computed_field
        def area(self) -> int:
            return self.side**2

    class Label(BaseModel):
        text: str

        @pydantic.model_serializer
        def dump(self):
            return {"label": self.text}

    schema = Square.model_json_schema(mode="serialization")
    assert stored(JsonSchemaSerializer, Square(side=2), schema) == {"Side": 2, "area": 4}
    assert stored(JsonSchemaSerializer, Square(side=2)) == {"side": 2}
    assert stored(AvroSerializer, Label(text="a"), record(label="string")) == {"label": "a"}


def test_a_secret_is_neither_written_nor_replaced_by_stars():
    with pytest.raises(SerializationError, match="f: JSON cannot hold a SecretStr"):
        stored(JsonSchemaSerializer, as_model(pydantic.SecretStr)(f="a"), {"type": "object"})


def test_a_decimal_is_a_json_number_where_the_schema_wants_one():
    schema = {"properties": {"f": {"type": "number"}, "g": {"type": "string"}}}
    value = dict.fromkeys("fg", Decimal(LONG))
    read = stored(JsonSchemaSerializer, value, schema)
    assert read == {"f": Decimal(LONG), "g": LONG}
    assert stored(JsonSchemaSerializer, read, {"type": "object"}) == read


@STYLES
def test_json_refuses_an_event_that_would_be_read_as_another(style):
    made, gone = style(int, "Made"), style(int, "Gone")
    event = style(made | gone)
    assert passed(JsonSchemaSerializer, event(f=made(f=1))).f == made(f=1)
    with pytest.raises(SerializationError, match="f: this Gone would be read as Made"):
        passed(JsonSchemaSerializer, event(f=gone(f=1)))


def test_a_subject_with_max_digits_as_its_precision_is_found():
    class Registered(Shelf):
        def lookup(self, subject, schema, **_):
            if json.loads(schema.text)["fields"][0]["type"]["precision"] != 20:
                raise SchemaNotFoundError("no such schema")
            return SchemaVersion(subject, 1, self.register(subject, schema), schema)

    row = as_model(Annotated[Decimal, Field(max_digits=20)])
    assert AvroSerializer(Registered(), "t-value", row, auto_register=False).prepare() == 0


class Early(BaseModel):
    later: "Pair"


class Pair(NamedTuple):
    count: int
    raw: bytes


class Keyed(TypedDict):
    raw: bytes


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        (Early, {"later": (1, b"abc")}),
        (Keyed, {"raw": b"abc"}),
        (TypeAliasType("Blobs", list[bytes]), [b"abc"]),
        (dict[UUID, bytes], {UUID(int=1): b"abc"}),
        (Annotated[bytes, PlainSerializer(lambda it: it.hex())], b"ab"),
    ],
)
def test_bytes_come_back_from_any_place_in_a_given_json_schema(kind, value):
    row, shelf = as_model(kind)(f=value), Shelf()
    data = JsonSchemaSerializer(shelf, "t-value", {"type": "object"})(row)
    assert SchemaDeserializer(shelf, into=type(row))(data) == row
