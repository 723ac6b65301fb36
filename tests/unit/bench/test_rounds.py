"""The records, the rounds and the table of `make bench`, on modelled servers."""

import json
from contextlib import nullcontext

import pytest

from bench import rounds, table
from bench.drivers.worker import check_count
from bench.fleet import Setup
from bench.runs import RunError, Running
from bench.workloads import Lane, Row, Workload
from logd.cli.benchmark.events import KEY_BYTES, Deliveries, events
from tools.processes import Processes


def test_everyday_records_are_as_documented() -> None:
    records = events(5_000)
    assert records == events(5_000)
    keys, values, headers = zip(*records, strict=True)
    assert [json.loads(value)["id"] for value in values] == list(range(5_000))
    assert set(map(len, values)) == set(range(100, 501))
    assert len(set(keys)) > 4_900
    assert set(map(len, keys)) == {KEY_BYTES}
    assert [len(set(each)) for each in zip(*headers, strict=True)] == [1, 5_000]


def test_a_run_that_lost_records_has_no_result():
    deliveries = Deliveries()
    deliveries.note(None, None)
    deliveries.note(OSError("refused"), None)
    with pytest.raises(SystemExit, match="1 of 2 records were acknowledged: refused"):
        check_count(deliveries, 2)


@pytest.mark.parametrize(
    ("speeds", "compiling", "count"),
    [([100] * 20, [], 10), ([100] * 20, [1, 8], 13), ([50] * 5 + [100] * 15, [], 13)],
)
def test_a_jvm_is_warm_when_it_neither_compiles_nor_gains(speeds, compiling, count):
    warm_up, seen = rounds.WarmUp(), 0
    while not warm_up.is_over:
        warm_up.add([7, speeds[seen]], compiling=seen in compiling)
        seen += 1
    assert seen == count


class ModelledFleet:
    def __contains__(self, setup):
        return True

    def get(self, setup):
        return Running(Processes(None), "", setup.system)

    def rest(self, server):
        pass

    def keep_only(self, setups):
        pass


@pytest.fixture
def order():
    """The systems, as they take their rounds."""
    return []


def lane(order, system, *figures):
    left = iter(figures)

    def one_round():
        order.append(system)
        if isinstance(figure := next(left), Exception):
            raise figure
        return {"rate": figure, "median_ms": figure}

    return Lane(system, Setup(system), lambda server, seconds: nullcontext(one_round))


def rows_of(warm_up_s=600, **lanes):
    rows = Row("rate"), Row("wait", "median_ms")
    workloads = {name: Workload(rows, *sides) for name, sides in lanes.items()}
    found = rounds.run_all(workloads, ModelledFleet(), rounds.Plan(3, 1, warm_up_s), print)
    return table.results(workloads, found).splitlines()[2:]


def test_warm_sides_alternate_and_a_ratio_above_one_favours_logd(order):
    sides = lane(order, "logd", 1, 20, 60, 40), lane(order, "kafka", *[1] * 10, 10, 20, 10)
    assert rows_of(a=sides) == [
        "| `a` | rate | kafka | 40 | 10 | 3.00 | 2.00 to 4.00 |",
        "| `a` | wait | kafka | 40 | 10 | 0.33 | 0.25 to 0.50 |",
    ]
    assert order[11:] == ["logd", "kafka", "kafka", "logd", "logd", "kafka"]


def test_a_jvm_that_did_not_get_warm_is_marked(order):
    sides = lane(order, "logd", *[1] * 4), lane(order, "kafka", *[1] * 4)
    assert "| kafka, not yet warm |" in rows_of(warm_up_s=-1, a=sides)[0]


def test_the_run_goes_on_past_a_failure(order):
    failing = lane(order, "logd", 1, 1, RunError("lost")), None
    assert rows_of(a=failing, b=(lane(order, "logd", *[5] * 4), None))[::2] == [
        "| `a` | rate |  | failed |  |  |  |",
        "| `b` | rate |  | 5 |  |  |  |",
    ]
