"""A frame's Avro records are those of the serializer, byte for byte."""

import json
import math
from datetime import date

import polars as pl
import pytest
from logd_client._frames.avro_values import avro_records
from logd_client.schemas import Schema
from logd_client.schemas._avro import FormatCodec

LONGS = [0, -1, 63, 64, -64, -65, 2**31, 2**63 - 1, -(2**63)]
FLOATS = [0.0, -0.0, 0.1, math.inf, math.nan]
UNITS = [-1_000_001_000, -1000, 0, 1_999_000]


def logical(kind, name):
    return {"type": kind, "logicalType": name}


def codec(**fields):
    fields = [{"name": name, "type": kind} for name, kind in fields.items()]
    text = json.dumps({"type": "record", "name": "Row", "fields": fields})
    return FormatCodec(7, Schema(text, "AVRO"), {})


@pytest.mark.parametrize("union", ["none", "null first", "null last"])
@pytest.mark.parametrize(
    ("kind", "dtype", "cells"),
    [
        ("long", pl.Int64, LONGS),
        ("long", pl.UInt64, [2**63 - 1]),
        ("int", pl.Int64, [-(2**31), 2**31 - 1, *range(2100)]),
        ("boolean", pl.Boolean, [True, False]),
        ("double", pl.Float64, FLOATS),
        ("float", pl.Float32, FLOATS),
        ("string", pl.String, ["", "é" * 100]),
        ({"type": "enum", "name": "S", "symbols": ["A", "B"]}, pl.String, ["B", "A"]),
        ("bytes", pl.Binary, [b"", b"\xff"]),
        (logical("int", "date"), pl.Date, [date.min, date.max]),
        *(
            (logical("long", f"{local}timestamp-{name}"), pl.Datetime(unit, zone), UNITS)
            for local, zone in [("", "Asia/Kolkata"), ("local-", None)]
            for name in ("millis", "micros")
            for unit in ("ms", "us", "ns")
        ),
    ],
)
def test_plain_fields_need_no_serializer(kind, dtype, cells, union):
    kind = {"none": kind, "null first": ["null", kind], "null last": [kind, "null"]}[union]
    column = pl.Series(cells if union == "none" else [*cells, None], dtype=dtype)
    frame, writer = pl.DataFrame({"b": column}).with_columns(a=5), codec(a="int", b=kind)
    assert avro_records(frame, writer).to_list() == list(map(writer.encode, frame.to_dicts()))


@pytest.mark.parametrize(
    ("kind", "dtype", "cell"),
    [
        ("long", pl.Int64, None),
        (["null", "int"], pl.Int64, 2**31),
        ("long", pl.UInt64, 2**63),
        ("long", pl.Float64, 1.5),
        ("long", pl.Boolean, True),
        ("float", pl.Float64, 1e300),
        (["long", "string"], pl.String, "x"),
        (logical("string", "uuid"), pl.String, "x"),
        ({"type": "enum", "name": "S", "symbols": ["A"]}, pl.String, "x"),
        ({"type": "fixed", "name": "F", "size": 2}, pl.Binary, b"x"),
        (logical("int", "date"), pl.Date, 2_932_897),
        (logical("long", "time-micros"), pl.Time, 1000),
        (logical("long", "timestamp-micros"), pl.Datetime("ms", "UTC"), 2**62),
        (logical("long", "local-timestamp-micros"), pl.Datetime("us", "Asia/Kolkata"), 0),
    ],
)
def test_a_doubtful_column_is_left_to_the_serializer(kind, dtype, cell):
    frame = pl.DataFrame({"a": pl.Series([cell], dtype=dtype)})
    assert avro_records(frame, codec(a=kind)) is None


@pytest.mark.parametrize("names", ["a", "abc"])
def test_other_columns_than_the_fields_are_left_to_the_serializer(names):
    assert avro_records(pl.DataFrame({it: [1] for it in names}), codec(a="int", b="int")) is None
