"""Bytes from values, and back."""

from __future__ import annotations

import json
from dataclasses import dataclass
from datetime import UTC, date, datetime, time, timedelta
from decimal import Decimal
from enum import Enum
from pathlib import Path
from uuid import UUID

import pydantic
import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_client import (
    App,
    InvalidRecordError,
    SerializationError,
    json_deserializer,
    json_serializer,
    string_deserializer,
)
from logd_client.serializers import plain_bytes, serialized, wire_headers

from tests.unit.wire.codecs import outcome

_JSON = st.recursive(
    st.none()
    | st.booleans()
    | st.integers()
    | st.text()
    | st.floats(allow_nan=False, allow_infinity=False),
    lambda inner: st.lists(inner, max_size=3) | st.dictionaries(st.text(), inner, max_size=3),
    max_leaves=10,
)


@given(_JSON)
def test_json_round_trip(value: object) -> None:
    assert json_deserializer(json_serializer(value)) == value


@given(
    _JSON,
    st.sampled_from(["%s", " %s", "%s\n", "%s x", "[%s"]),
    st.sampled_from(["utf-8", "utf-8-sig", "utf-16", "utf-16-le", "utf-32-be"]),
)
def test_json_is_read_as_the_standard_library_reads_it(
    value: object, form: str, encoding: str
) -> None:
    data = (form % json.dumps(value, ensure_ascii=False)).encode(encoding)
    assert outcome(json_deserializer, data) == outcome(json.loads, data)


def test_json_refuses_what_is_no_json() -> None:
    with pytest.raises(ValueError, match="JSON"):
        json_serializer(float("nan"))
    with pytest.raises(ValueError, match="Expecting"):
        json_deserializer(b"{")


def test_plain_values() -> None:
    assert plain_bytes("value", b"b") == b"b"
    assert plain_bytes("value", "ä") == "ä".encode()
    assert plain_bytes("value", bytearray(b"x")) == b"x"
    assert plain_bytes("value", memoryview(b"xy")[1:]) == b"y"
    assert string_deserializer(b"\xc3\xa4") == "ä"
    with pytest.raises(SerializationError, match="choose key_serializer="):
        plain_bytes("key", 5)


def test_a_serializer_may_return_text() -> None:
    assert serialized("value", str, 5) == b"5"
    with pytest.raises(SerializationError, match="of type int"):
        serialized("value", lambda value: value, 5)


def test_headers() -> None:
    assert wire_headers({"a": "b", "c": b"d", "e": None}) == (("a", b"b"), ("c", b"d"), ("e", None))
    assert wire_headers([("a", b"1"), ("a", b"2")]) == (("a", b"1"), ("a", b"2"))
    for wrong in ([("a",)], {"a": 1}, [(b"a", b"b")], 5):
        with pytest.raises(InvalidRecordError):
            wire_headers(wrong)  # type: ignore[arg-type]


class Size(Enum):
    SMALL = "s"


@dataclass
class Line:
    price: Decimal
    size: Size


class Order(pydantic.BaseModel):
    placed_at: datetime = pydantic.Field(alias="placedAt")
    token: pydantic.SecretStr | None = None


NOON = datetime(2026, 1, 2, 12, tzinfo=UTC)


@given(_JSON | st.dictionaries(st.none() | st.integers(), st.tuples(_JSON)))
def test_json_is_written_as_the_standard_library_writes_it(value):
    expected = json.dumps(value, separators=(",", ":"), ensure_ascii=False).encode()
    assert json_serializer(value) == expected
    assert json_serializer([Size.SMALL, value]) == b'["s",%s]' % expected


@pytest.mark.parametrize(
    ("hint", "value"),
    [
        (datetime, NOON),
        (tuple[date, time, timedelta], (NOON.date(), NOON.time(), timedelta(seconds=1.5))),
        (dict[UUID, Path], {UUID(int=1): Path("a/b")}),
        (dict[Size, list[Line]], {Size.SMALL: [Line(Decimal("1.10"), Size.SMALL)]}),
        (Order, Order(placedAt=NOON)),
    ],
)
def test_json_is_written_as_a_job_has_it(hint, value):
    def handler(value): ...

    handler.__annotations__ = {"value": hint}
    job = App("unused.invalid:1").queue("q").task(handler).job(value)
    assert json_serializer({"value": value}) == job.value


@pytest.mark.parametrize("value", [b"", {1}, object(), Line, range(2)])
def test_json_names_a_type_that_it_cannot_hold(value):
    with pytest.raises(TypeError, match=f"type {type(value).__name__} is not JSON"):
        json_serializer([NOON, value])


def test_json_refuses_a_masked_secret_and_a_cycle():
    with pytest.raises(ValueError, match="token would arrive with another value"):
        json_serializer(Order(placedAt=NOON, token="hush"))
    cycle = [NOON]
    cycle.append(cycle)
    with pytest.raises(ValueError, match="contains itself"):
        json_serializer(cycle)
