"""The first states of every small history; `make test-long` looks at many more."""

from __future__ import annotations

import pytest

from tests.sim.raft.small_scope import SCOPES, Budget, explore_scope

STATES = 5_000


@pytest.mark.parametrize(("name", "is_led", "budget"), SCOPES, ids=[name for name, *_ in SCOPES])
def test_no_short_history_breaks_a_rule(name: str, is_led: bool, budget: Budget) -> None:
    result = explore_scope(is_led, budget, STATES)
    assert not result.problem, f"{name}: {result.problem}\n" + "\n".join(result.path)
    assert result.states == STATES


def test_a_small_scope_is_looked_at_to_its_end() -> None:
    result = explore_scope(False, Budget(timeouts=1, heartbeats=0, proposals=0, crashes=0), 10_000)
    assert not result.problem
    assert 1_000 < result.states < 10_000
