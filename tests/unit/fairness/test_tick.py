"""The tick asks for fewer batches while replicated runs wait anyway."""

from types import SimpleNamespace

import pytest

from logd.fairness.crowd import CENSUS_MS
from logd.node.network.tick import PollTick


@pytest.mark.parametrize(("delayed_runs", "pause_ms"), [(0, 0), (1, 2)])
def test_two_batches_are_worth_a_tick_only_beside_delayed_runs(delayed_runs, pause_ms):
    clock = SimpleNamespace(monotonic_ms=lambda: 0)
    hub = SimpleNamespace(take_senders=lambda: 100, batches=CENSUS_MS, settled=CENSUS_MS)
    tails = SimpleNamespace(delayed_runs=delayed_runs)
    tick = PollTick(hub, tails, clock, tick_ms=2, commit_interval_ms=8)
    clock.monotonic_ms = lambda: CENSUS_MS
    tick.count()
    assert tick.poll_pause_ms() == pause_ms
