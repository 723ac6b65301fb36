"""A record stays a named tuple, although the compiled codec reads its fields as members."""

from __future__ import annotations

import pickle

import pytest
from logd_client import Record
from logd_wire import WireRecord, decode_rows, encode_batch

RECORD = Record("t", 1, 2, b"key", None, (("name", b"value"),), 3, 4, 5)


def test_each_name_reads_its_item():
    for record in (RECORD, RECORD._replace(), pickle.loads(pickle.dumps(RECORD))):
        assert tuple(getattr(record, name) for name in Record._fields) == RECORD


def test_no_field_can_be_set():
    for name in Record._fields:
        with pytest.raises(AttributeError):
            setattr(RECORD, name, 0)


def test_a_short_tuple_has_no_fields_behind_its_end():
    short = tuple.__new__(Record, ["t"])
    assert (short, short.topic) == (("t",), "t")
    for name in Record._fields[1:]:
        with pytest.raises((AttributeError, IndexError)):
            getattr(short, name)


def test_a_short_decoded_row_has_no_fields_behind_its_end():
    [short] = decode_rows(encode_batch([WireRecord(0, 1, b"k", b"v")]), 0, Record, (), ())
    assert short == (0, b"k", b"v", (), 1)
    with pytest.raises((AttributeError, IndexError)):
        _ = short.timestamp_ms


def test_a_short_tuple_of_a_subclass_has_no_further_fields():
    class Own(Record):
        key = "own"

    short = tuple.__new__(Own, ["t"])
    assert (short.topic, short.key) == ("t", "own")
    with pytest.raises(IndexError):
        _ = short.value
