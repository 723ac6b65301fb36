"""`logd produce --from`, `--key-field` and `--time-field`."""

from __future__ import annotations

import io
import json
import sys
import uuid
from datetime import UTC, date, datetime
from decimal import Decimal

import polars as pl
import pytest
from logd_wire.errors import InvalidRecordError

from logd.cli.input import csv_rows
from logd.cli.input.csv_types import CsvOptions
from logd.cli.input.record_fields import time_of
from logd.cli.input.record_parser import Recipe
from logd.cli.input.row_parser import RowParser
from logd.cli.input.tables import open_csv

CLEAN = """\
zip,name,total,count,paid,day
01067,"Müller, Ann",1234.5,1200,true,2026-02-01
10115,Bob; Jr.,0.25,3,false,2026-11-30
80331,,,,,
"""
GERMAN = """\ufeff\
zip;name;total;count;paid;day;\r
01067;Müller, Ann;1.234,50;1.200;WAHR;01.02.2026;\r
10115;"Bob; Jr.";0,25;3;FALSCH;30.11.2026;\r
;;;;;;\r
80331;;;;;;\r
"""
VALUES = [
    '{"zip":"01067","name":"Müller, Ann","total":1234.5,"count":1200,"paid":true,'
    '"day":"2026-02-01"}',
    '{"zip":"10115","name":"Bob; Jr.","total":0.25,"count":3,"paid":false,"day":"2026-11-30"}',
    '{"zip":"80331","name":null,"total":null,"count":null,"paid":null,"day":null}',
]
NOON = datetime(2026, 11, 1, 12, tzinfo=UTC)
NOON_MS = 1_793_534_400_000


def values_of(data, **options):
    parser = RowParser(
        Recipe(), print, lambda it: open_csv(it, CsvOptions(**options), print), skip=0
    )
    stream = io.BytesIO(data.encode() if isinstance(data, str) else data)
    return [each.value.decode() for chunk in parser.chunks(stream) for each in chunk.records]


@pytest.fixture
def topic(node):
    name = f"t{uuid.uuid4().hex}"
    node.out("topic", "create", name, "-p", "1")
    return name


def stored(node, topic):
    lines = map(json.loads, node.out("consume", topic, "-e", "-J").splitlines())
    return [(each["key"], each["ts"], each["payload"]) for each in lines]


def parquet(frame):
    frame.write_parquet(file := io.BytesIO())
    return file.getvalue()


@pytest.mark.parametrize(
    "data",
    [
        CLEAN,
        GERMAN,
        "sep=;\n" + GERMAN[1:],
        GERMAN[1:].replace("; Jr", "|").replace(";", "\t").replace("|", "; Jr").encode("utf-16"),
    ],
    ids=["clean", "German", "declared", "Unicode text"],
)
def test_a_spreadsheet_gives_the_records_of_a_clean_file(data):
    assert values_of(data) == VALUES


@pytest.mark.parametrize(
    ("cells", "options", "expected"),
    [
        (["1", "007"], {}, ["1", "007"]),
        (["+4930123", "12"], {}, ["+4930123", "12"]),
        (["1", "12345678901234567890"], {}, ["1", "12345678901234567890"]),
        (["9007199254740993", " -1 "], {}, [9007199254740993, -1]),
        (["1", "0.30000000000000004", "1e-3"], {}, [1.0, 0.30000000000000004, 0.001]),
        (["48.053808600000004", "1.000000000000000056e-01"], {}, [48.0538086, 0.1]),
        (["10.0.0.1", "1.2.3"], {}, ["10.0.0.1", "1.2.3"]),
        (["1.10", "2"], {"text": ("^a$",)}, ["1.10", "2"]),
        (["1", "NA"], {"missing": ("NA",)}, [1, None]),
        (["DE", "NA"], {}, ["DE", "NA"]),
        (['"1,234"', "5"], {"decimal": "."}, [1234, 5]),
        (['"1,234"', "5"], {"decimal": ","}, [1.234, 5.0]),
        (["1/2/2026"], {"date_format": "%m/%d/%Y"}, ["2026-01-02"]),
        (["20260201"], {"date_format": "%Y%m%d"}, ["2026-02-01"]),
        (["1.2.2026 10:30"], {}, ["2026-02-01T10:30:00"]),
        (['"two\n""lines"""', '5" disk'], {}, ['two\n"lines"', '5" disk']),
    ],
)
def test_a_column_has_one_type(cells, options, expected):
    data = "".join(f"{cell},x\n" for cell in ["^a$", *cells])
    found = [json.loads(each)["^a$"] for each in values_of(data, **options)]
    assert repr(found) == repr(expected)


def test_the_last_row_of_a_long_file_decides_a_type(monkeypatch):
    monkeypatch.setattr(csv_rows, "_BLOCK_BYTES", 0)
    values = values_of("a,b\n" + "10115,1\n" * 40_000 + "01067,0.5\n")
    assert (len(values), values[0]) == (40_001, '{"a":"10115","b":1.0}')


@pytest.mark.parametrize(
    ("data", "said"),
    [
        ("a;b\n1.234;x\n", "row 2: '1.234' in the column 'a' can be read in several.*--decimal"),
        ('a,b\n1,x\n"1,2",x\n', "row 3: '1,2' .* several ways"),
        ("a;b\n1,5;x\n2.5;x\n", "several ways"),
        ("a,b\n01/02/2026,x\n", "row 2: '01/02/2026' .*--date-format"),
        ("a,b\n1,x\n\n2,x\nTotal,x\n", "row 5: 'Total' .* among numbers.*--missing"),
        ("a;b\n1,50 €;x\n", "no plain number"),
        ("a,b\n99999999999999999.99,x\n", "more digits than a float"),
        ("a,b\n0.5,x\n9007199254740993,x\n", "row 3.*more digits than a float"),
        ("a,b\n0.5,x\n1152921504606846976,x\n", "row 3.*more digits than a float"),
        ("a,b\n48.053808600000001,x\n", "more digits than a float"),
        ("Sales\n\na,b\n1,2\n", "row 3 has 2 cells.*remove a title"),
        ("Sales;;\na;b;c\n", "row 2 has a value in column 2.*remove a title"),
        ("a,b\n1,2\n3", "row 3 has 1 cell"),
        ('a,b\n1,"x\n2,y\n', "row 2 is not CSV"),
        ("a,a\n1,2\n", "names the column 'a' twice"),
        ("1,x\n2,y\n", "add a row of column names"),
        ("a,b\nx,y\na,b\n", "row 3 repeats the header"),
    ],
)
def test_an_ambiguous_file_is_refused_with_its_row(data, said):
    with pytest.raises(InvalidRecordError, match=said):
        values_of(data)


@pytest.mark.parametrize("value", [NOON_MS, NOON_MS // 1000, NOON_MS / 1000, "2026-11-01T13:00+01"])
def test_a_time_has_several_spellings(value):
    assert time_of(value) == NOON_MS


@pytest.mark.parametrize("value", [None, True, 20261101, "20261101", NOON_MS * 1000, "1.11.2026"])
def test_a_time_is_not_guessed(value):
    with pytest.raises(ValueError, match="write 2026-11-01T10:00:00Z"):
        time_of(value)


def test_all_formats_give_the_same_key_and_time(node, topic):
    fields = ("--key-field", "id", "--time-field", "at")
    lines = b'{"id": 7, "at": "2026-11-01T12:00:00Z"}\n\n{"id": null, "at": 1793534400}\n'
    node.out("produce", topic, *fields, stdin=lines)
    cells = b"id,at\n7,2026-11-01T12:00:00Z\n,2026-11-01 13:00:00+01:00\n"
    node.out("produce", topic, *fields, "--from", "csv", stdin=cells)
    rows = parquet(pl.DataFrame({"id": [7, None], "at": [NOON, NOON]}))
    node.out("produce", topic, *fields, "--from", "parquet", stdin=rows)
    found = stored(node, topic)
    assert [each[:2] for each in found] == [("7", NOON_MS), (None, NOON_MS)] * 3
    assert found[0][2] == lines.decode().split("\n")[0]


def test_parquet_keeps_its_values_and_takes_the_other_options(node, topic, tmp_path):
    row = {"n": 2**63 - 1, "price": Decimal("0.10"), "day": date(2026, 2, 1), "tags": ["a"]}
    (file := tmp_path / "rows.parquet").write_bytes(parquet(pl.DataFrame([row] * 3)))
    options = ("--from", "parquet", "-l", str(file), "-k", "all", "-H", "a=b", "--skip", "1")
    assert json.loads(node.out("produce", topic, *options, "-Fjson"))["last_line"] == 3
    value = '{"n":9223372036854775807,"price":"0.10","day":"2026-02-01","tags":["a"]}'
    assert (
        node.out("consume", topic, "-e", "-f", r"%k %h %v\n").decode() == f"all a=b {value}\n" * 2
    )


def test_rows_are_written_with_a_schema(node, topic, tmp_path):
    fields = [{"name": "id", "type": "long"}]
    (file := tmp_path / "a.avsc").write_text(
        json.dumps({"type": "record", "name": "A", "fields": fields})
    )
    node.out("schema", "add", topic, str(file))
    node.out("produce", topic, "--from", "csv", "--schema", topic, stdin=b"id\n7\n")
    assert node.out("consume", topic, "-e").startswith(b"\0")
    assert json.loads(node.out("consume", topic, "-e", "--decode")) == {"id": 7}


@pytest.mark.parametrize(
    ("options", "data", "code", "said"),
    [
        ("--from parquet", pl.DataFrame({"a": [0.5] * 20_000 + [float("inf")]}), 1, "row 20001"),
        ("--from parquet", b"a,b\n1,2\n", 1, "no whole Parquet file"),
        ("--from csv", pl.DataFrame({"a": [1]}), 1, "needs --from parquet"),
        ("--from csv", "a\nMüller\n".encode("cp1252"), 1, "line 2 is not UTF-8"),
        (
            "--from csv --time-field a",
            b"a,b\n2026-11-01,1\n\n,2\n",
            1,
            "row 4: column 'a': the time",
        ),
        ("--from csv --key-field A", b"a\n1\n", 2, "no column 'A', only 'a'"),
        ("--from csv --text A", b"a\n1\n", 2, "no column 'A'"),
        ("--from csv --date-format %d%H", b"a\nx\n", 2, "--date-format '%d%H'"),
        ("--from csv --date-format %Q", b"a\nx\n", 2, "--date-format '%Q'"),
        ("--from csv -K :", b"", 2, "--from excludes"),
        ("--missing NA", b"", 2, "no effect without --from csv"),
        ("--key-field a -k b", b"", 2, "excludes --key-field"),
        ("--key-field a", b'{"b": 1}\n', 1, "line 1: there is no field 'a', only 'b'"),
        ("--key-field a", b'{"a": 1.0}\n', 1, "neither text nor an integer"),
        ("--key-field a", b'{"a": 18446744073709551617}\n', 1, "neither text nor an integer"),
    ],
    ids=lambda each: each if isinstance(each, str) else "",
)
def test_nothing_of_a_bad_input_is_sent(node, topic, options, *, data, code, said):
    data = data if isinstance(data, bytes) else parquet(data)
    done = node.run("produce", topic, *options.split(), stdin=data)
    assert (done.returncode, said in done.stderr.decode()) == (code, True), done.stderr
    assert stored(node, topic) == []


@pytest.mark.parametrize("words", [("produce", "t", "--from", "csv"), ("export", "t", "lake")])
def test_a_missing_extra_is_named(shell, monkeypatch, words):
    monkeypatch.setitem(sys.modules, "pyarrow", None)
    done = shell.run(*words)
    assert done.returncode == 2
    assert b"extra `dataframes`: run `" in done.stderr and b"pyarrow`" in done.stderr
