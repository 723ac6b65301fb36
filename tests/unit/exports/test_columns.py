"""Every value of a record is in its column, in `_rest` or in `_value`."""

import io
import json

import polars as pl
import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_client import Record

from logd.exports.columns import Columns, survey
from logd.exports.parquet import read_schema, write_file

FIRST = {"n": 1, "x": 0.5, "who": {"id": 1}, "^text$": "a"}


def records(values):
    plain = (json.dumps(it).encode() if isinstance(it, dict) else it for it in values)
    return [Record("t", 0, at, None, each, (), 0) for at, each in enumerate(plain)]


def exported(surveyed, values):
    """The rows after their way through a file, and the fields that were named."""
    head, file, named = io.BytesIO(), io.BytesIO(), set()
    write_file(head, survey(map(records, surveyed), None), (), 1, dict)
    schema = read_schema(head.getvalue())
    columns = Columns(schema, None, lambda field, _: named.add(field))
    write_file(file, schema, [columns.frame(records(values))], 1, dict)
    frame = pl.read_parquet(file.getvalue())
    assert frame.schema == schema
    return frame.to_dicts(), named


def test_values_without_fields_are_kept():
    others = [b"text", b"[1]", b"\0\xff", b"", b'{"a": 2}\n{"a": 3}', b'{"a": "\\ud800"}']
    values = [*others, {"a": 1}, None, {}]
    rows, named = exported([values], values)
    assert [(row["a"], row["_tombstone"], row["_value"]) for row in rows] == [
        *((None, False, each) for each in others),
        (1, False, None),
        (None, True, None),
        (None, False, None),
    ]
    assert named == {None}


@pytest.mark.parametrize("others", [(), (b"text",)], ids=["as a frame", "one by one"])
@pytest.mark.parametrize(
    ("changes", "column_keeps"),
    [
        ({"late": "x", "_rest": 1, "_offset": 2, "*": [1]}, {}),
        ({"who": {"id": 1, "late": True}}, {}),
        ({"n": 2.5}, {"n": None}),
        ({"n": "007"}, {"n": None}),
        ({"x": 2**53 + 1}, {"x": None}),
        ({"who": [1]}, {"who": None}),
    ],
    ids=str,
)
def test_what_does_not_fit_the_columns_is_kept_as_json(changes, column_keeps, others):
    (changed, same, *_), named = exported([[FIRST]], [FIRST | changes, FIRST, *others])
    assert changed.items() >= (FIRST | column_keeps).items()
    assert json.loads(changed["_rest"]) == changes
    assert same.items() >= (FIRST | {"_rest": None}).items()
    assert named - {None} == changes.keys()


_NAMES = st.sampled_from("abc")
_JSON = st.recursive(
    st.sampled_from([None, True, 1, 2**53 + 1, 2**70, 0.5, "x", "007"]),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(_NAMES, inner, max_size=2),
    max_leaves=4,
)
_VALUES = st.lists(st.dictionaries(_NAMES, _JSON), min_size=1, max_size=4)


def is_same(cell, value):
    """A text column has other values as their JSON, and a struct has nulls for absent fields."""
    if isinstance(cell, str) and not isinstance(value, str):
        return json.loads(cell) == value
    if isinstance(cell, dict) and isinstance(value, dict):
        return all(is_same(cell.get(name), value.get(name)) for name in cell | value)
    if isinstance(cell, list) and isinstance(value, list):
        return len(cell) == len(value) and all(map(is_same, cell, value))
    return cell == value and isinstance(cell, bool) == isinstance(value, bool)


@given(st.lists(_VALUES, max_size=3), _VALUES)
def test_no_field_is_lost_whatever_came_before(surveyed, values):
    for row, value in zip(exported(surveyed, values)[0], values, strict=True):
        rest = json.loads(row["_rest"] or "{}")
        for name, each in value.items():
            assert is_same(row.get(name), each) or is_same(rest.get(name), each), row
