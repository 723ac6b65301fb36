"""Pydantic models and dataclasses as schemas and as values, without a registry."""

import json
from dataclasses import dataclass, field, make_dataclass
from datetime import UTC, date, datetime, time
from decimal import Decimal
from enum import Enum
from typing import Literal
from uuid import UUID, uuid4

import avro.schema
import pydantic
import pytest
from logd_client import ConfigError, SerializationError
from logd_client.schemas import (
    AvroSerializer,
    JsonSchemaSerializer,
    SchemaDeserializer,
    SchemaRegistry,
    avro_schema,
)
from logd_client.schemas._formats import new_codec

NOON = datetime(2026, 1, 2, 12, 0, 0, 5, tzinfo=UTC)
KEY = UUID(int=5)
BOTH = pytest.mark.parametrize("serializer", [AvroSerializer, JsonSchemaSerializer])


class Shelf(SchemaRegistry):
    """A registry that takes every schema."""

    def __init__(self):
        self.schemas = []

    def register(self, subject, schema, **_):
        self.schemas.append(schema)
        return len(self.schemas) - 1

    def codec(self, id):
        return new_codec(id, self.schemas[id], {})

    codec_for_writing = codec


def passed(serializer, value, into=None):
    shelf = Shelf()
    data = serializer(shelf, "t-value", type(value))(value)
    return SchemaDeserializer(shelf, into=into or type(value))(data)


class Size(Enum):
    SMALL = 1
    LARGE = 2


class State(Enum):
    OPEN = "open"


@dataclass(frozen=True)
class Line:
    sku: str
    price: Decimal = Decimal("-1.25")


@dataclass
class Everything:
    id: int
    at: datetime = NOON
    day: date = date(2026, 1, 2)
    hour: time = time(1, 2, 3)
    key: UUID = KEY
    price: Decimal = Decimal("12.5")
    raw: bytes = b"\xff"
    size: Size = Size.LARGE
    state: State | None = State.OPEN
    note: str | None = None
    kind: Literal["a", "b"] = "a"
    weight: float = 0.5
    first: Line = Line("x")
    lines: list[Line] = field(default_factory=list)
    tags: dict[str, tuple[int, ...]] = field(default_factory=dict)
    parent: "Everything | None" = None


class Invoice(pydantic.BaseModel):
    invoice_id: UUID = pydantic.Field(alias="invoiceId", default_factory=uuid4)
    total: Decimal = pydantic.Field(max_digits=8, decimal_places=2, gt=0)
    size: Size = Size.SMALL
    lines: list[Line] = []
    at: pydantic.AwareDatetime | None = None


@BOTH
@pytest.mark.parametrize(
    "value",
    [
        Everything(1, lines=[Line("a", Decimal(3))], tags={"a": (1,)}, parent=Everything(2)),
        Invoice(total=Decimal("1.50"), lines=[Line("a")], at=NOON),
    ],
)
def test_a_value_comes_back_as_it_was(serializer, value):
    assert passed(serializer, value) == value


@BOTH
def test_a_newer_class_reads_old_records_with_its_defaults(serializer):
    old = make_dataclass("Old", [("id", int), ("dropped", str)])
    assert passed(serializer, old(1, "x"), into=Everything) == Everything(1)


@BOTH
def test_a_new_field_without_a_default_is_named(serializer):
    with pytest.raises(SerializationError, match="sku"):
        passed(serializer, make_dataclass("Line", [("id", int)])(1), into=Line)


@BOTH
def test_a_wrong_value_is_named_and_none_is_a_tombstone(serializer):
    write = serializer(Shelf(), "t-value", Everything)
    assert write(None) is None
    with pytest.raises(SerializationError, match=r"lines\[0\]\.sku"):
        write(Everything(1, lines=[Line(5)]))


def test_avro_tells_apart_records_of_one_shape():
    made, gone = (make_dataclass(name, [("id", int)]) for name in ("Made", "Gone"))
    event = make_dataclass("Event", [("what", made | gone), ("before", list[made | gone])])
    value = event(gone(1), [made(2), gone(3)])
    assert passed(AvroSerializer, value) == value


def test_the_avro_schema_is_valid_and_the_same_at_each_start():
    assert avro.schema.parse(avro_schema(Everything).text).name == "Everything"
    identity, total, *_, at = json.loads(avro_schema(Invoice).text)["fields"]
    assert identity == {"name": "invoiceId", "type": {"type": "string", "logicalType": "uuid"}}
    assert (total["type"]["precision"], total["type"]["scale"]) == (8, 2)
    assert (at["type"][0], at["default"]) == ("null", None)


@BOTH
@pytest.mark.parametrize("kind", [complex, dict[int, str], list, tuple[int, str]])
def test_a_type_without_a_schema_is_refused_at_once(serializer, kind):
    with pytest.raises(ConfigError, match=r"Odd\.f has no schema"):
        serializer(Shelf(), "t-value", make_dataclass("Odd", [("f", kind)]))
