"""The two tiers of the tests: their lists, the choice by cost, and what pytest makes of both."""

import itertools
import json
import subprocess
import sys

import pytest

from tests.architecture.sources import ROOT
from tests.support.samples import with_each_value
from tools.tiers.__main__ import rewrite
from tools.tiers.choice import Cost, slow_functions
from tools.tiers.lists import Tiers, function_of, read_list


@pytest.mark.whole_tree
def test_every_essential_test_exists_outside_the_proofs(collected):
    tests = {*collected.tests, *map(function_of, collected.tests)}
    assert Tiers.read().essential - tests == set()


def test_the_two_targets_select_every_test_once():
    makefile = (ROOT / "Makefile").read_text()
    assert "-m 'not slow and not proof' --costs" in makefile
    assert "-m 'slow and not proof' --costs" in makefile


def test_an_essential_case_of_a_slow_function_is_not_slow():
    tiers = Tiers(slow=frozenset({"a.py::f"}), essential=frozenset({"a.py::f[1]"}))
    tests = ["a.py::f[1]", "a.py::f[2]", "a.py::f", "a.py::new"]
    assert list(map(tiers.is_slow, tests)) == [False, True, True, False]


def test_a_sample_of_combinations_has_each_value_and_spreads_the_others():
    values = {"fault": ["kill", "cut", "pause", "full"], "kind": [[], [1]], "count": [1, 8]}
    cases = [dict(zip(values, each, strict=True)) for each in itertools.product(*values.values())]
    kept = [cases[number] for number in with_each_value(cases)]
    assert len(kept) == 4
    for name, choices in values.items():
        assert {[case[name] for case in kept].count(each) for each in choices} == {
            4 // len(choices)
        }


def test_a_function_is_slow_by_its_cases_or_by_their_number():
    costs = [Cost("cheap", 0.01, {}), Cost("costly", 2, {})]
    costs += [Cost(f"few[{n}]", 0.01, {}) for n in range(5)]
    costs += [Cost(f"many[{n}]", 0.01, {}) for n in range(500)]
    assert slow_functions(costs, set()) == ["costly", "many"]


def test_users_share_the_set_up_of_a_fixture():
    def users(name, count):
        return [Cost(f"{name}{n}", 0, {name: 0 if n else 2}) for n in range(count)]

    assert slow_functions(users("a", 2) + users("b", 200), set()) == ["a0", "a1"]


def test_a_function_near_the_bound_keeps_its_tier():
    costs = [Cost("listed", 0.1, {}), Cost("unlisted", 0.1, {}), Cost("mended", 0.01, {})]
    assert slow_functions(costs, {"listed", "mended"}) == ["listed"]


def test_the_list_keeps_what_was_not_measured_and_drops_what_is_gone(tmp_path):
    here = "tests/architecture/test_tiers.py::"
    unmeasured = here + "test_users_share_the_set_up_of_a_fixture"
    cheap = here + "test_a_function_near_the_bound_keeps_its_tier"
    costly = here + "test_the_two_targets_select_every_test_once"
    (path := tmp_path / "slow.txt").write_text(f"{unmeasured}\n{cheap}\ngone.py::test_gone\n")
    said = rewrite(path, [Cost(cheap, 0.001, {}), Cost(costly, 5, {})])
    assert read_list(path) == {unmeasured, costly}
    assert said == "2 slow functions: 1 came, 2 left"


def test_a_run_records_costs_and_counts_what_it_leaves_out(tmp_path):
    command = [sys.executable, "-m", "pytest", "-q", "-n1", f"--costs={tmp_path}/costs.jsonl"]
    slow = "tests/sim/test_seeds.py::test_every_named_state_is_reached"
    quick = f"{__file__}::test_users_share_the_set_up_of_a_fixture"
    command += ["-m", "not slow and not proof", f"{slow}[raft]", f"{slow}[flows]", quick]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=True)
    # The case `flows` is a proof, and so in neither tier.
    assert "`make test-slow` has 1 more tests." in done.stdout
    assert " s  tests/architecture/test_tiers.py\n" in done.stdout.partition("costliest files")[2]
    [line] = (tmp_path / "costs.jsonl").read_text().splitlines()
    assert Cost(*json.loads(line)).test.endswith("test_users_share_the_set_up_of_a_fixture")
