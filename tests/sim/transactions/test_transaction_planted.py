"""Bugs planted into transactions: each is found by one of the first 50 short seeds.

When the source has changed and an anchor is gone, the test fails: move the bug to where its rule
lives now.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sim.seeds import FEW_FROM
from tests.sim.transactions.bugs import BUGS, Bug
from tests.sim.transactions.simulation import run_seed
from tests.support.planting import ROOT, plant_in_copy
from tests.support.samples import sampled
from tests.support.sim_planting import check_found

#: Without it, an editable install gives the copy the compiled codec of another checkout.
COMPILED = tuple(str(it.relative_to(ROOT)) for it in ROOT.glob("client/logd_wire/*.so"))


def test_every_bug_has_its_place() -> None:
    assert [it.name for it in BUGS if (ROOT / it.file).read_text().count(it.anchor) != 1] == []


@pytest.mark.timeout(600)
@pytest.mark.parametrize("bug", sampled(BUGS, first=1), ids=lambda bug: bug.name)
def test_a_planted_bug_is_found(bug: Bug, tmp_path: Path) -> None:
    plant_in_copy(bug, bug.file, tmp_path, COMPILED)

    def check(seeds: str) -> None:
        arguments = ["--seeds", seeds, "--faults", bug.faults]
        check_found(tmp_path, "tests.sim.transactions.run", arguments, bug.found_as, timeout_s=280)

    try:
        check(str(FEW_FROM + bug.seed))
    except AssertionError:
        # Any change of the code changes what a seed does.
        check(f"{FEW_FROM}:{FEW_FROM + 50}")


@pytest.mark.proof
@pytest.mark.parametrize(("faults", "seed"), sorted({(it.faults, it.seed) for it in BUGS}))
def test_the_seed_of_a_bug_passes_without_it(faults: str, seed: int) -> None:
    assert run_seed(FEW_FROM + seed, faults=tuple(faults.split(","))).problems == []
