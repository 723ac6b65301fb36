"""CI runs every proof, and `.ci/run` reports every step that fails."""

import json
import os
import re
import shutil
import subprocess
from dataclasses import replace

import pytest
import yaml

from tests.architecture.sources import ROOT
from tests.support.needs import need_linux
from tools import proof_jobs
from tools.proof_rows import HOUR_S, Proof, of_seeds
from tools.proof_table import PROOFS

#: The most that a matrix of GitHub Actions may have.
JOBS_MAX = 256


def test_the_nightly_jobs_run_each_proof_once(capsys):
    proof_jobs.main()
    jobs = [job["only"].split() for job in json.loads(capsys.readouterr().out)]
    chosen = [each for only in jobs for each in PROOFS if {each.name, each.whole} & set(only)]
    assert chosen == list(PROOFS)
    assert len(jobs) <= JOBS_MAX
    assert max(each.limit_s for each in PROOFS) <= 6 * HOUR_S


def test_the_parts_of_the_workflow_run_each_test_once():
    jobs = yaml.safe_load((ROOT / ".github/workflows/test.yml").read_text())["jobs"]
    quick, *folders, others = jobs["test"]["strategy"]["matrix"]["part"]
    assert (quick["target"], quick["tests"]) == ("test-quick", "")
    assert {part["target"] for part in [*folders, others]} == {"test-slow"}
    assert others["tests"].split() == [f"--ignore={part['tests']}" for part in folders]


def test_a_job_is_filled_by_recorded_times_and_else_by_limits():
    unknown = [Proof(name, "", (), limit_s=hours * HOUR_S) for name, hours in [("a", 6), ("b", 3)]]
    parts = of_seeds("sim", "tests.sim.run", "", parts=6)
    proofs = [*unknown, *(replace(each, limit_s=2 * HOUR_S) for each in parts)]
    results = {
        "b": {"outcome": "FAILED: exit 1", "seconds": 1},
        "sim-3": {"outcome": "passed", "seconds": HOUR_S / 2},
    }
    jobs = [" ".join(each.name for each in job) for job in proof_jobs.cut(proofs, results)]
    assert jobs == ["a", "b sim-1", "sim-2 sim-3 sim-4 sim-5", "sim-6"]


@pytest.mark.parametrize(
    ("failing", "last_line"),
    [
        ("", "3 passed in 1.00s"),
        ("lint", "FAILED: .ci/lint"),
        ("newest-python", "1 failed, 1 passed in 1.00s"),
        ("test", "1 failed, 2 passed in 1.00s"),
        ("test-slow", "1 failed, 3 passed in 1.00s"),
    ],
)
def test_ci_runs_every_step_and_ends_with_a_failure(tmp_path, failing, last_line):
    need_linux("apt and the bash that .ci/run is written for")

    def step(name, tests):
        closing = f"echo {'1 failed, ' * (name == failing)}{tests} passed in 1.00s; "
        return f"echo ran {name}; {closing * bool(tests)}exit {int(name == failing)}\n"

    scripts = {"install": "", "lint": step("lint", 0), "newest-python": step("newest-python", 1)}
    (tmp_path / ".ci").mkdir()
    for name, text in {**scripts, "id": "echo 0"}.items():
        (tmp_path / ".ci" / name).write_text(f"#!/bin/sh\n{text}")
        (tmp_path / ".ci" / name).chmod(0o755)
    rules = f"test:\n\t@{step('test', 2)}test-slow:\n\t@{step('test-slow', 3)}"
    rules += f"types-platforms:\n\t@{step('types-platforms', 0)}"
    (tmp_path / "Makefile").write_text(rules)
    run = shutil.copy(ROOT / ".ci/run", tmp_path / ".ci")
    environment = {"PATH": f"{tmp_path / '.ci'}:{os.environ['PATH']}"}
    done = subprocess.run([run], env=environment, capture_output=True, text=True, check=False)
    lines = done.stdout.splitlines()
    assert sum(line.startswith("ran ") for line in lines) == 5
    timed = re.findall(r"(?m)^ *(\d+) s wall +(\d+) s CPU  (.*)", done.stdout)
    *steps, (wall_s, cpu_s, name) = timed
    assert (len(steps), name) == (6, "in all")
    assert [sum(int(step[part]) for step in steps) for part in (0, 1)] == [int(wall_s), int(cpu_s)]
    assert (done.returncode, lines[-1]) == (int(bool(failing)), last_line)
