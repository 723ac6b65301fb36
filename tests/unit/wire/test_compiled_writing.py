"""The compiled codec writes batches and hashes keys as the pure one does."""

from __future__ import annotations

from typing import Any

import pytest
from hypothesis import example, given
from hypothesis import strategies as st
from logd_wire import Compression, WireRecord
from logd_wire.limits import (
    BATCH_RECORDS_MAX,
    HEADER_BYTES_MAX,
    HEADERS_MAX,
    KEY_BYTES_MAX,
    RECORD_BYTES_MAX,
)

from tests.support.needs import needs_both
from tests.unit.wire import twin
from tests.unit.wire.codecs import (
    both,
    outcome,
    same,
)

pytestmark = needs_both

INT64_MAX = 2**63 - 1
NOW = 1_700_000_000_000
CODECS = [Compression.NONE, Compression.GZIP, Compression.ZSTD]


# ---- writing ------------------------------------------------------------------------------------

_odd: st.SearchStrategy[Any] = st.one_of(
    twin.blobs,
    st.binary(max_size=9).map(bytearray),
    st.binary(max_size=9).map(lambda data: memoryview(data)[:]),
    st.sampled_from(["text", 5, 1.5, True]),
    st.sampled_from([KEY_BYTES_MAX, KEY_BYTES_MAX + 1, 2**20]).map(bytes),
)
_odd_headers: st.SearchStrategy[Any] = st.one_of(
    twin.headers,
    twin.headers,
    twin.headers.map(list),
    st.sampled_from(
        [
            (("n", b"v"),) * HEADERS_MAX,
            (("n", b"v"),) * (HEADERS_MAX + 1),
            (("n", bytes(HEADER_BYTES_MAX)),),
            (("n", bytes(HEADER_BYTES_MAX - 1)),),
            (("\ud800", b""),),
            ((b"n", b""),),
            (("n", "v"),),
            (("n", bytearray(b"v")),),
            (["n", b"v"],),
            (("n",),),
            (None,),
            "ab",
        ]
    ),
)
_odd_times: st.SearchStrategy[Any] = st.one_of(
    twin.timestamps,
    twin.timestamps,
    st.sampled_from([-2, INT64_MAX, 2**64, -(2**70), True, 1.5, None, "1"]),
)
_appends = st.lists(st.tuples(_odd_times, _odd, _odd, _odd_headers), max_size=8)
_options = st.fixed_dictionaries(
    {"compression": st.sampled_from([*CODECS, Compression.NONE, Compression.SNAPPY, 0])},
    optional={
        "level": st.sampled_from([None, 1, 99]),
    },
)
_ids = st.one_of(
    st.integers(-1, 2**15 - 1), st.sampled_from([-2, 2**31, 2**63, 2**64, True, None, 1.5])
)
_producers = st.fixed_dictionaries(
    {}, optional={"producer_id": _ids, "producer_epoch": _ids, "base_sequence": _ids}
)


@given(
    appends=_appends,
    options=_options,
    bytes_max=st.one_of(st.integers(0, 2_000), st.integers(-(2**70), 2**70)),
    producer=_producers,
)
@example(
    appends=[(0, None, b"", ()), (0, 5, b"", ())],
    options={"compression": Compression.NONE},
    bytes_max=2_000,
    producer={},
)
def test_builders_fill_alike(
    appends: list[tuple[Any, ...]],
    options: dict[str, Any],
    bytes_max: int,
    producer: dict[str, Any],
) -> None:
    if same(lambda codec: codec.BatchBuilder(**options).count)[0] == "raised":
        return
    made = [codec.BatchBuilder(bytes_max=bytes_max, **options) for codec in both()]

    def alike(name: str, *arguments: Any, **named: Any) -> None:
        first, second = (outcome(getattr(one, name), *arguments, **named) for one in made)
        assert first == second

    for record in appends:
        alike("append", *record)
        assert made[0].count == made[1].count
        assert made[0].size_estimate == made[1].size_estimate
    alike("build", **producer)
    alike("build")


@given(
    placed=twin.placed_records(),
    odd=st.lists(st.tuples(st.integers(0, 7), _odd_times, _odd, _odd, _odd_headers), max_size=1),
    shift=st.sampled_from([0, 0, 0, 1, -1, BATCH_RECORDS_MAX, -INT64_MAX, -(2**65), 0.0, True]),
    settings=st.tuples(
        _options, st.fixed_dictionaries({}, optional={"leader_epoch": _ids}), _producers
    ).map(lambda parts: {**parts[0], **parts[1], **parts[2]}),
)
@example(
    placed=(2**62 - 1, [WireRecord(at, NOW, None, None, ()) for at in (2**62 - 1, 2**62)]),
    odd=[],
    shift=-INT64_MAX,
    settings={},
)
def test_batches_are_encoded_alike(
    placed: tuple[int, list[WireRecord]],
    odd: list[tuple[Any, ...]],
    shift: Any,
    settings: dict[str, Any],
) -> None:
    base_offset, records = placed
    for at, *content in odd:
        place = at % len(records)
        records[place] = WireRecord(records[place].offset, *content)
    settings = {"base_offset": base_offset + shift, **settings}
    same(lambda codec: codec.encode_batch(records, **settings))
    same(lambda codec: codec.encode_batch(iter(map(list, records)), **settings))


@pytest.mark.parametrize(
    "records",
    [
        [],
        [(0, NOW, None, b"")],
        [(0, NOW, None, b"", (), 1)],
        [None],
        [(None, NOW, None, b"", ())],
        [(1.0, NOW, None, b"", ())],
        [(0, 1.0, None, b"", ())],
        [(True, True, None, b"", ())],
        [(5, NOW, None, b"", ()), (5, NOW, None, b"", ())],
        [(BATCH_RECORDS_MAX, NOW, None, b"", ())],
        [(2**62, NOW, None, b"", ())],
    ],
)
def test_odd_lists_of_records_are_encoded_alike(records: list[Any]) -> None:
    same(lambda codec: codec.encode_batch(records))


def test_a_generator_that_fails_passes_its_error() -> None:
    def failing() -> Any:
        yield WireRecord(0, NOW, None, b"")
        raise IndexError("the caller's own")

    for codec in both():
        with pytest.raises(IndexError, match="the caller's own"):
            codec.encode_batch(failing())


def test_builders_are_full_at_the_same_byte() -> None:
    for bytes_max in range(61, 200):
        for key, value in ((None, b"v"), (b"k" * 20, b"v" * 40), (None, bytes(70))):
            counts = []
            for codec in both():
                builder = codec.BatchBuilder(bytes_max=bytes_max)
                while builder.append(NOW, key, value) >= 0:
                    pass
                counts.append((builder.count, builder.size_estimate))
            assert counts[0] == counts[1]


def test_full_builders_build_alike() -> None:
    pure, speed = both()
    for key, value in ((None, b""), (b"key", b"v" * 100), (None, bytes(2**20))):
        built = []
        for codec in (pure, speed):
            builder = codec.BatchBuilder()
            while builder.append(NOW, key, value) >= 0:
                pass
            built.append((builder.count, builder.size_estimate, builder.build()))
        assert built[0] == built[1]
        assert speed.decode_batch(built[0][2]) == pure.decode_batch(built[0][2])


@given(
    values=st.lists(
        st.one_of(st.binary(max_size=300), st.none(), st.binary(max_size=9).map(bytearray)),
        max_size=40,
    ),
    before=st.integers(0, 3),
    start=st.integers(-1, 42),
    time=st.one_of(st.just(NOW), _odd_times),
    bytes_max=st.integers(0, 4_000),
    closed=st.booleans(),
)
def test_builders_take_many_values_alike(  # noqa: PLR0917 (drawn by name)
    values: list[Any], before: int, start: int, time: Any, bytes_max: int, closed: bool
) -> None:
    results = []
    for codec in both():
        builder = codec.BatchBuilder(bytes_max=bytes_max)
        for number in range(before):
            builder.append(NOW + number, b"k", b"v")
        if closed:
            assert builder.close() == builder.count
        added = outcome(builder.extend, time, values, start)
        results.append((added, builder.count, builder.size_estimate, outcome(builder.build)))
        if closed:
            assert builder.append(NOW, None, b"") == -1
    assert results[0] == results[1]


@pytest.mark.parametrize("fits", [True, False])
def test_the_largest_value_is_the_last_that_is_taken(fits: bool) -> None:
    values = [bytes(RECORD_BYTES_MAX + (not fits))]
    found = same(lambda codec: codec.BatchBuilder().extend(NOW, [b"v", *values, b"v"], 1))
    assert found == ("returned", 1 if fits else 0)


# ---- the partitioner ----------------------------------------------------------------------------


@given(
    key=st.one_of(st.binary(max_size=600), st.binary(max_size=9).map(bytearray)),
    partitions=st.one_of(st.integers(1, 10_000), st.sampled_from([0, -3, 2**31, 2**64])),
)
def test_keys_are_hashed_alike(key: bytes, partitions: int) -> None:
    same(lambda codec: codec.murmur2(key))
    same(lambda codec: codec.partition_for_key(key, partitions))
