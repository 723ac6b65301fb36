"""`decode_span`: where a span ends, and that both codecs make the same rows of it."""

from __future__ import annotations

import gc
import sys
from typing import Any

import pytest
from crc32c import crc32c
from hypothesis import example, given, settings
from hypothesis import strategies as st
from logd_wire import Compression, WireRecord, empty_batch, encode_batch, stamp
from logd_wire.batch import APPEND_TIME_BIT, CONTROL_BIT

from tests.support.needs import needs_both
from tests.unit.wire.codecs import Row, both, same, span_of

pytestmark = needs_both

PLENTY = (1_000, 2**20)
#: Few and alike, so that neighbours often share one, or nearly do.
VALUES = st.sampled_from([None, b"", b"a", b"b", b"ab", b"a" * 200])
HEADERS = st.lists(st.tuples(st.sampled_from(["", "a", "b", "ab", "é", "Ã©"]), VALUES), max_size=3)
RECORDS = st.lists(st.tuples(st.integers(0, 99), VALUES, VALUES, HEADERS), min_size=1, max_size=5)
CODECS = st.sampled_from([Compression.NONE, Compression.ZSTD, Compression.GZIP])
BATCHES = st.lists(st.tuples(RECORDS, CODECS), min_size=1, max_size=4)


def batch(*offsets: int, compression: Compression = Compression.NONE) -> bytes:
    records = [
        WireRecord(n, 1_000 + n, b"key", b"v" * 100, (("same", b"xy"), ("own", b"%02d" % n)))
        for n in offsets
    ]
    return encode_batch(records, base_offset=offsets[0], compression=compression)


def changed(data: bytes, index: int, byte: int) -> bytes:
    """The batch with one other byte, and a CRC that is right for it."""
    made = bytearray(data)
    made[index] = byte
    made[17:21] = crc32c(made[21:]).to_bytes(4, "big")
    return bytes(made)


def encoded(batches: Any) -> tuple[list[bytes], list[Any]]:
    parts: list[bytes] = []
    rows: list[Any] = []
    for epoch, (records, codec) in enumerate(batches):
        wire = [WireRecord(n, t, k, v, tuple(h)) for n, (t, k, v, h) in enumerate(records)]
        base = len(rows)
        parts.append(stamp(encode_batch(wire, compression=codec), base, epoch))
        rows += [("t", 1, base + n, k, v, h, t, epoch, None) for n, t, k, v, h in wire]
    return parts, rows


def ends(data: bytes, start: Any = (0, 0), enough: Any = PLENTY) -> tuple[list[int], int, int]:
    found: Any = same(span_of, data, start, enough)[1]
    return [row[2] for row in found[0]], found[1], found[2]


@given(BATCHES, st.slices(20), st.integers(-25, 25))
@example(
    [([(0, None, None, [(name, b"")]) for name in ("Ã©", "é")], Compression.NONE)], slice(2), 0
)
def test_rows_are_what_was_written(batches: Any, some: slice, index: int) -> None:
    parts, expected = encoded(batches)
    data = b"".join(parts)
    for codec in both():
        rows, *behind = codec.decode_span(data, (0, 0), Row, ("t", 1), PLENTY)
        assert behind == [len(data), len(rows)]
        assert (list(rows), rows[some]) == (expected, expected[some])
        assert list(map(hash, rows)) == list(map(hash, expected))
        if -len(rows) <= index < len(rows):
            assert (type(rows[index]), rows[index]) == (Row, expected[index])
        else:
            with pytest.raises(IndexError):
                rows[index]


@given(BATCHES, st.data())
def test_damage_and_limits_end_a_span_alike(batches: Any, data: st.DataObject) -> None:
    parts, _ = encoded(batches)
    which = data.draw(st.integers(0, len(parts) - 1))
    index = data.draw(st.integers(0, len(parts[which]) - 1))
    parts[which] = changed(parts[which], index, data.draw(st.integers(0, 255)))
    enough = data.draw(st.tuples(st.integers(-1, 20), st.integers(-1, 2_000)))
    for limits in (enough, PLENTY):
        assert same(span_of, b"".join(parts), (0, 0), limits)[0] == "returned"


UNUSUAL = {
    "cut": batch(2, 3)[:-1],
    "wrong CRC": batch(2, 3).replace(b"key", b"kex"),
    "a record too many": changed(batch(2, 3), 60, 1),
    "a damaged last record": changed(batch(2, 3), -3, 100),
    "not zstd": changed(batch(2, 3), 22, Compression.ZSTD),
    "control": changed(batch(2, 3), 22, CONTROL_BIT),
    "overlapping": batch(1, 2),
}


@pytest.mark.parametrize("name", UNUSUAL)
def test_a_span_ends_before_a_batch_that_needs_a_decision(name: str) -> None:
    first = batch(0, 1)
    assert ends(first + UNUSUAL[name]) == ([0, 1], len(first), 2)
    assert ends(first + UNUSUAL[name], (len(first), 2)) == ([], len(first), 2)


def test_a_span_ends_behind_a_compacted_batch() -> None:
    assert ends(batch(0, 2) + batch(3)) == ([0, 2], len(batch(0, 2)), 3)
    assert ends(empty_batch(0, 3, 0) + batch(3)) == ([], 61, 3)


def test_limits_count_records_and_decompressed_bytes() -> None:
    data = b"".join(batch(*range(n, n + 10), compression=Compression.ZSTD) for n in (0, 10, 20))
    assert len(data) < 1_000
    limits = [(10, 9_999), (11, 9_999), (99, 1), (99, 1_000), (99, 2_000), (99, 9_999)]
    assert [ends(data, enough=each)[2] for each in limits] == [10, 20, 10, 10, 20, 30]


def test_rows_carry_the_time_of_the_append_where_the_batch_says_so() -> None:
    for codec in both():
        rows, _, _ = span_of(codec, changed(batch(0, 1), 22, APPEND_TIME_BIT))
        assert [row[6] for row in rows] == [1_001, 1_001]


@pytest.mark.parametrize("start", [(-1, 0), (9_999, 0), (2**70, 0), (0, -1), [0, 0], (0,), None])
def test_odd_arguments_are_treated_alike(start: Any) -> None:
    same(span_of, batch(0), start)
    same(span_of, bytearray(batch(0)), start)


def test_headers_are_shared_and_hidden_from_the_collector() -> None:
    (one, other), _, _ = span_of(both()[1], batch(0) + batch(1))
    assert one[5][0] is other[5][0]
    assert one[5][1][0] is other[5][1][0]
    assert not any(map(gc.is_tracked, (one, one[5], *one[5])))


def test_nothing_of_a_span_is_left_behind() -> None:
    data = batch(0) + batch(1, compression=Compression.ZSTD) + UNUSUAL["a damaged last record"]
    blocks = []
    for _ in range(2):
        for _ in range(2_000):
            span_of(both()[1], data + b"x")
        gc.collect()
        blocks.append(sys.getallocatedblocks())
    assert blocks[1] - blocks[0] < 500


def parts_of(row: Any) -> list[Any]:
    return [None, row, *row[3:6], *row[5], *(value for _, value in row[5])]


ALIKE = [(0, b"k%d" % n, b"v%d" % n, [("a", b"h%d" % n)]) for n in range(7)]


@pytest.mark.parametrize("sliced", [False, True])
@settings(max_examples=15)
@given(BATCHES)
@example([(ALIKE, Compression.NONE)])
@example([([(0, None, None, [(name, b"xy")]) for name in "abcde"], Compression.NONE)])
def test_reusing_dropped_rows_changes_nothing_that_is_kept(sliced: bool, batches: Any) -> None:
    parts, expected = encoded(batches)
    rows, _, _ = both()[1].decode_span(b"".join(parts), (0, 0), Row, ("t", 1), PLENTY)
    kept, wanted = [], []
    # Slices reuse a row 1 024 rows later.
    for step in range(1_200 if sliced else 100):
        index = step % len(rows)
        row = rows[index : index + 1][0] if sliced else rows[index]
        assert (row, hash(row)) == (expected[index], hash(expected[index]))
        kept.append(parts_of(row)[step % 11 :][:1])
        wanted.append(parts_of(expected[index])[step % 11 :][:1])
    assert kept == wanted


def test_a_row_is_reused_only_for_its_own_class_and_length() -> None:
    data = batch(*range(1_100))
    for row, before in [(Row, ()), (Row, ("t", 1)), (tuple, ("t", 1)), (tuple, ("u", 2))]:
        rows, _, _ = both()[1].decode_span(data, (0, 0), row, before, PLENTY)
        assert {(type(each), each[:-7]) for each in rows[:]} == {(row, before)}


def test_only_small_rows_are_kept_for_reuse() -> None:
    def references(value: bytes, headers: int) -> int:
        data = encode_batch([WireRecord(0, 0, None, value, (("a", b""),) * headers)])
        row = both()[1].decode_span(data, (0, 0), Row, (), PLENTY)[0][:][0]
        return sys.getrefcount(row)

    assert references(bytes(2_000), 0) == references(b"", 9) == references(b"", 0) - 1
