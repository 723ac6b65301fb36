"""A share group through lost responses and failovers."""

from __future__ import annotations

import pytest

from tests.sim.shares.checker import History, Hold, broken_rules
from tests.sim.shares.run import run_seed
from tests.support.samples import sampled
from tests.support.shares import Held


@pytest.mark.parametrize("seed", sampled(range(200), 1))
def test_no_record_is_skipped_held_twice_or_returns_after_its_answer(seed):
    broken, counts = run_seed(seed)
    assert broken == []
    assert counts["deliveries"] > counts["records"] > counts["letters"] > 0


def test_the_checker_finds_each_fault():
    record = Held(0, 0, 1, b"v")
    holds = [Hold(record, "leader", 0, 1, 5), Hold(record, "leader", 3, 4, 8)]
    history = History(holds, {(0, 0)}, {(0, 0): 2})
    skipped, returned, twice = broken_rules(history, {(0, 0): b"v", (0, 1): b"w"}, {})
    assert "skipped" in skipped and "returned" in returned and "held twice" in twice
