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
