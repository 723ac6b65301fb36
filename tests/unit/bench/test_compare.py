"""The intervals, verdicts and turns of `bench.compare`, on modelled measurements."""

from __future__ import annotations

import math
from random import Random

import pytest

from bench.compare import rig
from bench.compare.ratios import Ratio, ratio_of
from bench.compare.tables import Results
from bench.compare.workloads import WORKLOADS


def noisy(random, truth, rounds=8):
    return ratio_of([truth * random.lognormvariate(0, 0.03) for _ in range(rounds)])


@pytest.mark.parametrize("rounds", [2, 4, 8, 12])
def test_one_interval_in_a_hundred_misses_the_truth(rounds):
    random = Random(rounds)
    found = [noisy(random, 1.1, rounds) for _ in range(2_000)]
    assert 8 <= sum(not each.low < 1.1 < each.high for each in found) <= 32


@pytest.mark.parametrize(("truth", "verdict"), [(1, "same"), (1.15, "slower"), (0.87, "faster")])
def test_a_change_is_told_from_noise(truth, verdict):
    random = Random(0)
    assert {noisy(random, truth).verdict for _ in range(100)} == {verdict}


def test_too_little_evidence_is_not_called_the_same():
    assert ratio_of([2.0]) == Ratio(2.0, 0, math.inf)
    assert {ratio_of(each).verdict for each in ([2.0], [0.8, 1.25] * 4)} == {"unsure"}


def results_with(node_cost):
    figures = {"base.nodes": 100, "tree.nodes": node_cost, "base.client": 50, "tree.client": 50}
    return Results({"lone": [figures] * 3}, {"lone": figures | {"tree.nodes": 200}})


def test_the_report_names_the_slower_part():
    row = "| lone | nodes | slower | 100 | 115 | 1.15 | 1.15 to 1.15 | 100 | 200 | 2.00 |"
    assert row in results_with(115).table()
    assert results_with(115).conclusion() == "Slower: lone (nodes)."
    assert results_with(101).conclusion() == "No difference."


def test_a_longer_wait_is_slower_too():
    results = Results({"quiet": [{"base.p95": 4_000, "tree.p95": 6_000}] * 3})
    row = "| quiet | p95 | slower | 4 000 | 6 000 | 1.50 | 1.50 to 1.50 |  |  |  |"
    assert row in results.table()
    assert results.judged("slower") == ["quiet (p95)"]


class ModelledSide:
    """A side whose first turn is expensive."""

    def __init__(self, cost, order):
        self.cost, self.order, self.total = cost, order, 0

    def take_turn(self, workload):
        self.total += workload.messages * (self.cost if self.total else 1_000)
        self.order.append(self.cost)

    def used(self, _part):
        return self.total


def test_the_sides_alternate_and_warming_is_not_counted():
    order = []
    sides = {"base": ModelledSide(3, order), "tree": ModelledSide(4, order)}
    assert rig.measure(sides, WORKLOADS["kafka"], 5) == {"base.nodes": 3, "tree.nodes": 4}
    assert order == [3, 4] * 7
