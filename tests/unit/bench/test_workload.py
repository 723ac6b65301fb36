"""The everyday records, reading in laps, and the end of the warm-up."""

from __future__ import annotations

import json

import pytest

from bench.drivers.worker import Laps, check_count
from bench.task import Task
from bench.warm_up import WarmUp, still_rising
from logd.cli.benchmark.events import KEY_BYTES, Deliveries, events

TASK = Task(role="consume", address="", topic="t", api="poll", size=100, records=30_000)


def test_everyday_records_are_as_documented() -> None:
    records = events(5_000)
    assert records == events(5_000)
    keys, values, headers = zip(*records, strict=True)
    assert [json.loads(value)["id"] for value in values] == list(range(5_000))
    assert set(map(len, values)) == set(range(100, 501))
    assert len(set(keys)) > 4_900
    assert set(map(len, keys)) == {KEY_BYTES}
    assert [len(set(each)) for each in zip(*headers, strict=True)] == [1, 5_000]


def test_a_reader_rewinds_exactly_at_the_end() -> None:
    laps = Laps(TASK, 30_000)
    steps = [step for _ in range(4) for step in laps.during(0)]
    assert steps == [(False, 20_000), (False, 10_000), (True, 20_000), (False, 10_000)]
    assert laps.done == 10_000, "earlier calls are the warm-up"


def test_a_run_that_lost_records_has_no_result() -> None:
    with pytest.raises(SystemExit, match="29999 are stored"):
        Laps(TASK, 29_999)
    deliveries = Deliveries()
    deliveries.note(None, None)
    deliveries.note(OSError("refused"), None)
    with pytest.raises(SystemExit, match="1 of 2 records were acknowledged: refused"):
        check_count(deliveries, 2)


@pytest.mark.parametrize(
    ("rates", "rising"),
    [
        ([100, 90], True),
        ([100, 90, 150], True),
        ([100, 150, 150], True),
        ([100, 150, 155, 140], False),
    ],
)
def test_the_warm_up_ends_after_two_rounds_without_gain(rates: list[int], rising: bool) -> None:
    assert still_rising([(rate, 7) for rate in rates]) == rising
    assert still_rising([(7, rate) for rate in rates]) == rising


def test_a_pause_of_the_compiler_does_not_end_the_warm_up():
    compiled = [False, True, True, False, True, False, False, False, False]
    warm_up = WarmUp()
    for compiling in compiled:
        assert not warm_up.is_over
        warm_up.add(100, compiling=compiling)
    assert warm_up.is_over
    warm_up.add(120, compiling=False)
    assert not warm_up.is_over
