"""The quorum simulation with an operator of rights."""

from __future__ import annotations

import pytest

from tests.sim.quorum.simulation import run_seed


@pytest.mark.parametrize(("seed", "fault"), list(enumerate(("cut", "one_way", "crash"))))
def test_a_revoked_right_ends_on_every_node(seed, fault):
    outcome = run_seed(seed, faults=("rights", "reset", fault))
    assert not outcome.problems
    assert outcome.counts["write with a right acknowledged"]
    assert outcome.counts["write without a right refused"]


@pytest.mark.parametrize("seed", [115, 119])
def test_a_node_whose_heartbeats_pass_and_whose_log_stalls_ends_a_revoked_right(seed):
    assert not run_seed(seed, faults=("rights", "reset", "cut", "one_way", "crash")).problems
