"""Whole records through the intake, and their callbacks and places, with both codecs."""

from __future__ import annotations

import dataclasses
import gc
from collections import OrderedDict
from types import SimpleNamespace
from typing import Any, NamedTuple

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_wire import decode_batch
from logd_wire.limits import HEADER_BYTES_MAX, HEADERS_MAX, KEY_BYTES_MAX, RECORD_OVERHEAD_BYTES
from logd_wire.partitioner import partition_for_key

from tests.support.lazy_functions import VISIBLE, each_lazy
from tests.support.needs import needs_both
from tests.unit.wire.codecs import both, same

pytestmark = needs_both


@pytest.fixture(params=(0, 1), ids=("pure", "compiled"))
def codec(request: pytest.FixtureRequest) -> SimpleNamespace:
    return both()[request.param]


class Where(NamedTuple):
    topic: object
    partition: int
    offset: int
    timestamp: int
    durable: bool = True


class Topic:
    """An intake with an open batch, which is its number, for each of three partitions."""

    def __init__(self, codec: Any, bytes_max: int = 2**20, limit: int = 2**70) -> None:
        self.codec = codec
        self.budget = codec.Budget(limit)
        self.intake = codec.Intake(self.budget)
        self.builders = [codec.BatchBuilder(bytes_max=bytes_max) for _ in range(3)]
        self.calls: list[list[Any]] = [[], [], []]
        self.intake.route(3, 1)
        for number, builder in enumerate(self.builders):
            self.intake.put(builder, number, number, self.calls[number])

    def add(self, value: object, *rest: object) -> Any:
        made = self.intake.add(value, self.codec.Receipt, lambda: 7_000_000, *rest)
        return made and (made._batch, made._index, made._timestamp_ms)

    def state(self) -> object:
        return [each.count and each.build() for each in self.builders], self.calls, self.budget.used


def mostly(usual: st.SearchStrategy[Any], *odd: object) -> st.SearchStrategy[Any]:
    return st.integers(0, 9).flatmap(lambda draw: usual if draw < 9 else st.sampled_from(odd))


DATA = st.none() | st.binary(max_size=80) | st.text(max_size=80)
PAIRS = st.lists(st.tuples(st.text(max_size=5), DATA), max_size=3)
ODD_HEADERS: tuple[object, ...] = (
    "ab",
    ["ab"],
    [("a",)],
    [("a", b"", b"")],
    [(b"a", b"")],
    {"a": 1},
    {"\ud800": b""},
    {"a": "\ud800"},
    OrderedDict(a=b""),
    [("a", None)] * (HEADERS_MAX + 1),
    [("a", None)] * 1_000,
    {"a": bytes(HEADER_BYTES_MAX)},
)
FIELDS = st.tuples(
    mostly(DATA, 5, "\ud800", bytearray(b"v")),
    mostly(DATA, 5, "\ud800", bytes(KEY_BYTES_MAX + 1), bytes(KEY_BYTES_MAX)),
    mostly(st.none() | PAIRS | PAIRS.map(tuple) | PAIRS.map(dict), [["a", "b"]], *ODD_HEADERS),
    mostly(st.none() | st.integers(0, 2), -1, 3, 2**70, True, "0", 1.0),
    mostly(st.none() | st.integers(-1, 2), -2, 2**63 - 2, 2**63 - 1, 1.0, True),
)
SIZES = st.integers(62, 1_500)


@given(st.lists(st.tuples(FIELDS, st.sampled_from((None, min, max))), max_size=15), SIZES, SIZES)
def test_both_add_alike(records: list[Any], bytes_max: int, limit: int) -> None:
    def run(codec: Any) -> object:
        topic = Topic(codec, bytes_max, limit)
        return [topic.add(*fields, callback) for fields, callback in records], topic.state()

    assert same(run)[0] == "returned"


@given(st.lists(FIELDS | DATA | st.binary(), max_size=20), SIZES, SIZES)
def test_both_extend_alike(items: list[Any], bytes_max: int, limit: int) -> None:
    def run(codec: Any) -> object:
        topic, kind = Topic(codec, bytes_max, limit), codec.RecordFields
        records = [kind(*each) if isinstance(each, tuple) else each for each in items]
        runs: list[Any] = []
        stops = [-1]
        while stops[-1] < len(records):
            stops.append(topic.intake.extend(records, stops[-1] + 1, 1, kind, runs))
        rows = codec.locate(runs, {0: ("t", 0, -1, 0), 1: ("t", 1, 0, 0), 2: ("t", 2, 2**62, 0)})
        return stops, runs, rows, topic.state()

    assert same(run)[0] == "returned"


@pytest.mark.parametrize("shape", [dict, list, tuple])
def test_a_record_goes_whole_to_the_partition_of_its_key(codec: Any, shape: Any) -> None:
    topic = Topic(codec)
    empty = sum(each.size_estimate for each in topic.builders)
    for key in ("", "ann", "bob", "zoë", "日本"):
        partition, index, _ = topic.add("välue", key, shape([("ä", "ö"), ("none", None)]))
        assert partition == partition_for_key(key.encode(), 3)
        assert decode_batch(topic.builders[partition].build())[index][1:] == (
            7,
            key.encode(),
            "välue".encode(),
            (("ä", "ö".encode()), ("none", None)),
        )
    grown = sum(each.size_estimate for each in topic.builders) - empty
    assert topic.budget.used == grown + 5 * RECORD_OVERHEAD_BYTES


def test_odd_headers_are_declined_without_a_trace(codec: Any) -> None:
    topic = Topic(codec)
    for headers in ODD_HEADERS:
        assert topic.add(b"v", None, headers, None, None, print) is None
    assert topic.state() == Topic(codec).state()


def test_a_partition_that_is_gone_or_has_no_batch_takes_nothing(codec: Any) -> None:
    topic = Topic(codec)
    for partitions, partition in ((2, 2), (9, 3), (0, None)):
        topic.intake.route(partitions, -1)
        assert topic.add(b"v", b"k", None, partition) is None
        assert topic.add(b"v") is None


def test_callbacks_are_kept_as_runs_and_called_for_their_records(codec: Any) -> None:
    class Service:
        def __init__(self) -> None:
            self.told: list[object] = []

        def delivered(self, error: object, where: Where) -> None:
            self.told.append(error or where[2:4])

    topic, one, other = Topic(codec), Service(), Service()
    for stamp, who in ((1, None), (1, one), (1, one), (2, one), (2, other), (2, None), (2, one)):
        topic.add(b"v", None, None, 0, stamp, who and who.delivered)
    assert topic.calls[0][::3] == [1, 3, 4, 5, 6]
    codec.call_back(topic.calls[0], 7, Where("t", 0, 100, -1), pytest.fail)
    assert one.told == [(101, 1), (102, 1), (103, 2), (106, 2)]
    error = ValueError()
    codec.call_back(topic.calls[0], 7, error, pytest.fail)
    assert other.told == [(104, 2), error]


def test_a_callback_that_raises_does_not_stop_the_others(codec: Any) -> None:
    def leave(_: object, where: Where) -> None:
        raise SystemExit(where.offset)

    raised: list[SystemExit] = []
    codec.call_back([0, 5, leave], 3, Where("t", 0, 0, -1), raised.append)
    assert [each.code for each in raised] == [0, 1, 2]
    assert all(each.__traceback__ for each in raised)


def test_a_lazy_callback_is_declined_or_its_result_is_handed_over(codec: Any) -> None:
    topic = Topic(codec)
    for callback in each_lazy(forms=VISIBLE):
        assert topic.add(b"v", None, None, 0, 1, callback) is None
    for callback in (*each_lazy(forms=["lambda"]), slice):
        assert topic.add(b"v", None, None, 0, 1, callback) is not None
    made: list[Any] = []
    codec.call_back(topic.calls[0], 4, Where("t", 0, 0, -1), made.append)
    assert [type(each).__name__ for each in made] == ["coroutine", "generator", "async_generator"]
    made[0].close()


def test_rows_are_ordinary_tuples(codec: Any) -> None:
    rows = codec.locate(["b", 1, 2, 9], {"b": Where("t", 0, 10, -1)})
    assert set(rows) == {Where("t", 0, 11, 9), Where("t", 0, 12, 9)}
    assert type(rows[0]) is Where
    assert gc.is_tracked(codec.locate(["b", 0, 1, 9], {"b": Where([], 0, 10, -1)})[0])


@pytest.mark.parametrize("named", [{}, {"key": 1}, {"timestamp": 1, "headers": 2}, {"other": 1}])
@pytest.mark.parametrize("positional", [0, 1, 2, 5, 6])
def test_both_store_the_same_fields(positional: int, named: dict[str, int]) -> None:
    names = ["value", "key", "headers", "partition", "timestamp"]

    def run(codec: Any) -> object:
        kind = dataclasses.make_dataclass(
            "Kind", names, bases=(codec.RecordFields,), init=False, frozen=True, slots=True
        )
        return dataclasses.astuple(kind(*range(positional), **named))

    fits = positional <= 5 and set(named) <= set(names[positional:])
    assert same(run)[0] == ("returned" if fits else "raised")


def test_the_compiled_one_checks_what_it_reads_in_place() -> None:
    _, speed = both()
    intake, kind = Topic(speed).intake, speed.RecordFields
    assert intake.extend([kind.__new__(kind)], 0, 0, kind, []) == 0
    calls: list[tuple[Any, ...]] = [
        (intake.extend, [1], 0, 0, int, []),
        (intake.extend, [b""], 0, 0, kind, ()),
        (intake.put, speed.BatchBuilder(), None, 0, ()),
        (speed.Intake, object()),
        (speed.locate, [0, 0, 1, 0], {0: (1, 2, 3)}),
        (speed.locate, [0, 0, 1, 0], {0: [1, 2, 3, 4]}),
        (speed.call_back, ["0", 0, print], 1, ValueError(), print),
    ]
    for call, *arguments in calls:
        with pytest.raises(TypeError):
            call(*arguments)
