from __future__ import annotations

import sys
from collections.abc import Iterable
from dataclasses import replace
from pathlib import Path

import pytest

from tests.architecture.sources import ROOT
from tests.support.needs import need_psutil
from tools import proof
from tools.proof_rows import Proof, of_folders, of_runs, of_seeds
from tools.proof_rows import tests as selected
from tools.proof_table import PROOFS, RELEASE


def selections(row: Proof) -> list[str]:
    """Folders, files and ids of the tests of a row; none when it runs something else."""
    return [part for part in row.command if part.startswith("tests/")]


def asked(rows: Iterable[Proof]) -> list[str]:
    asking = [row for row in rows if {"proof", "proof or not proof"} & set(row.command)]
    return [selection for row in asking for selection in selections(row)]


def selects(selection: str, test: str) -> bool:
    return test == selection or test.startswith(tuple(selection + end for end in ("/", "::", "[")))


def forgotten(ids: list[str], rows: Iterable[Proof]) -> list[str]:
    """The tests that no row runs."""
    wanted = asked(rows)
    return [test for test in ids if not any(selects(each, test) for each in wanted)]


def idle(ids: list[str], rows: Iterable[Proof]) -> list[str]:
    """The selections that ask for proofs and find none."""
    return [each for each in asked(rows) if not any(selects(each, test) for test in ids)]


@pytest.mark.whole_tree
def test_every_proof_is_run_by_a_row(collected) -> None:
    assert forgotten(collected.proofs, PROOFS) == []


@pytest.mark.whole_tree
def test_every_row_runs_something(collected) -> None:
    assert idle(collected.proofs, PROOFS) == []
    for row in PROOFS:
        assert all((ROOT / each.partition("::")[0]).exists() for each in selections(row))


def test_a_forgotten_proof_and_an_idle_row_are_seen() -> None:
    rows = [
        Proof("a", "", selected("tests/unit/wire", "tests/a.py::one", "tests/a.py::two[x]")),
        Proof("b", "", selected("tests/compat/test_b.py")),
        Proof("c", "", (sys.executable, "x.py")),
        Proof("d", "", selected("tests/unit", mark="not proof")),
    ]
    run = ["tests/unit/wire/a.py::one", "tests/a.py::one[x]", "tests/a.py::two[x]"]
    left = ["tests/unit/wired/a.py::one", "tests/a.py::one_more", "tests/a.py::two[y]"]
    assert forgotten(run + left, rows) == left
    assert idle(run + left, rows) == ["tests/compat/test_b.py"]


def test_names_are_unique_and_claims_are_words() -> None:
    assert len({row.name for row in PROOFS}) == len(PROOFS)
    assert all(len(row.shows.split()) >= 3 for row in PROOFS)


WRITES_A_FIGURE = """
import json, os
line = json.dumps({"test": "tests/x.py::test", "name": "speed_mb_s", "value": 301.5})
open(os.environ["PROOF_FIGURES"], "a").write(line + os.linesep)
"""


@pytest.mark.parametrize(
    ("script", "limit_s", "outcome"),
    [
        (WRITES_A_FIGURE, 60, "passed"),
        ("raise SystemExit(5)", 60, "FAILED: there is no such test"),
        ("raise SystemExit(1)", 60, "FAILED: exit 1"),
        ("import threading; threading.Event().wait(60)", 1, "FAILED: over its time limit"),
    ],
)
def test_a_result_says_what_happened(script: str, limit_s: int, outcome: str) -> None:
    row = Proof("row", "shows it", (sys.executable, "-c", script), limit_s=limit_s)
    result = proof.run(row)
    assert result["outcome"] == outcome
    page = proof.render({"row": result}, [row, Proof("other", "not yet", ())])
    assert f"| row | shows it | {outcome} |" in page
    assert result["date"] and result["date"] not in page
    assert result["commit"] and f"| `{result['commit']}` |" in page
    assert "| other | not yet | not run yet |" in page
    assert [each["value"] for each in result["figures"]] == [301.5] * (outcome == "passed")
    assert "speed_mb_s" not in page


def ran(first, end, outcome="passed"):
    return {"outcome": outcome, "seconds": 2, "commit": "c", "figures": [], "seeds": [first, end]}


def test_parts_of_seeds_are_one_row() -> None:
    parts = of_seeds("sim", "tests.sim.run", "shows it", parts=3)
    results = {"sim-1": ran(0, 12), "sim-3": ran(10, 20)}
    page = proof.render(results, parts)
    assert "| sim | shows it | 20 new seeds passed in 10 of 15 minutes | `c` | 4 s |\n" in page
    assert "| run in part, without a failure | 1 |" in page
    assert "| run in full, and passed | 0 |" in page
    page = proof.render(results | {"sim-2": ran(20, 30, "FAILED: exit 1")}, parts)
    assert "| FAILED: exit 1, in the seeds from 20 |" in page
    assert "| failed | 1 |" in page


def test_parts_of_folders_are_one_row_and_the_last_has_the_rest() -> None:
    parts = of_folders("row", "shows it", ("t/a", "t/b"), ("t/c",), rest=("t",), mark="m")
    assert parts[-1].command[-4:] == ("t", "--ignore=t/a", "--ignore=t/b", "--ignore=t/c")
    passed = {"outcome": "passed", "seconds": 2, "commit": "c", "figures": []}
    for results, cell in (
        ({"row-2": passed}, "1 of 3 parts passed"),
        ({"row-1": passed, "row-3": passed | {"outcome": "FAILED: exit 1"}}, "FAILED: exit 1"),
        ({part.name: passed for part in parts}, "passed"),
    ):
        assert f"| row | shows it | {cell} | `c` |" in proof.render(results, parts)


def test_a_part_gets_new_seeds_unless_its_own_have_failed() -> None:
    parts = of_seeds("sim", "tests.sim.run", "shows it", parts=3, first=7)
    assert proof.next_seeds(parts[0], parts, {}).start == 7
    results = {"sim-1": ran(7, 12), "sim-2": ran(12, 20, "FAILED: exit 1")}
    due = [proof.next_seeds(part, parts, results) for part in parts]
    assert [(seeds.start, seeds.stop) for seeds in due] == [(20, 20), (12, 20), (20, 20)]


@pytest.mark.parametrize(("due", "count"), [(range(5, 5), 1), (range(5, 8), 3)])
def test_a_part_ends_with_its_time_and_counts_its_seeds(due, count, capfd) -> None:
    part = of_seeds("sim", "tests.sim.queues.run", "shows it")[0]
    result = proof.run(replace(part, command=(*part.command, "--cpu-seconds=0")), due)
    assert (result["outcome"], result["seeds"]) == ("passed", [5, 5 + count])
    assert f"\n{count} seeds, 0 failed" in capfd.readouterr().out


RAISES_IN_SEED_8 = """
from dataclasses import replace
from tests.sim.queues.run import COMMAND

def run_seed(seed, **options):
    assert seed != 8
    return COMMAND.run_seed(seed, **options)

if __name__ == "__main__":
    raise SystemExit(replace(COMMAND, run_seed=run_seed).main())
"""


def test_a_part_that_raises_is_repeated_up_to_that_seed(tmp_path: Path) -> None:
    (tmp_path / "raising.py").write_text(RAISES_IN_SEED_8)
    path = {"PYTHONPATH": f"{tmp_path}:{ROOT}"}
    part = replace(of_seeds("sim", "raising", "shows it")[0], environment=path)
    result = proof.run(part, range(5, 5))
    assert result["outcome"] == "FAILED: exit 1"
    assert proof.next_seeds(part, [part], {part.name: result}) == range(5, 9)


@pytest.fixture
def stored(monkeypatch):
    """The results that `proof.main` reads and writes, in place of the checkout's."""
    stored = {}

    def save(results):
        stored.clear()
        stored.update(results)

    monkeypatch.setattr(proof, "load_results", stored.copy)
    monkeypatch.setattr(proof, "save_results", save)
    return stored


def test_two_runs_in_one_checkout_keep_both_results(stored, monkeypatch) -> None:
    def run_beside_another(*_):
        stored["zones"] = {"outcome": "passed"}
        return {"outcome": "passed"}

    monkeypatch.setattr(proof, "run", run_beside_another)
    monkeypatch.setattr(sys, "argv", ["proof", "--only", "codec"])
    with pytest.raises(SystemExit, match="0"):
        proof.main()
    assert set(stored) == {"codec", "zones"}


def test_the_command_keeps_no_run_from_before_a_failure(stored, monkeypatch) -> None:
    outcomes = iter(("passed", "FAILED: exit 1", "passed"))
    parts = ["ten-runs-1", "ten-runs-2", "ten-runs-3"]
    monkeypatch.setattr(proof, "run", lambda *_: {"outcome": next(outcomes)})
    monkeypatch.setattr(sys, "argv", ["proof", "--only", *parts])
    with pytest.raises(SystemExit, match="1"):
        proof.main()
    assert stored == {parts[1]: {"outcome": "FAILED: exit 1"}, parts[2]: {"outcome": "passed"}}


def test_a_release_runs_its_set_and_what_has_failed(stored, monkeypatch) -> None:
    stored["zones"] = {"outcome": "FAILED: exit 1"}
    monkeypatch.setattr(proof, "run", lambda *_: {"outcome": "passed"})
    monkeypatch.setattr(sys, "argv", ["proof", "--release"])
    with pytest.raises(SystemExit, match="0"):
        proof.main()
    assert stored == {name: {"outcome": "passed"} for name in (*RELEASE, "zones")}


def test_a_skipped_test_is_no_pass(tmp_path: Path) -> None:
    inner = tmp_path / "test_inner.py"
    inner.write_text("from tests.support.needs import lacking\ndef test(): lacking('no root')\n")
    command = (sys.executable, "-m", "pytest", "-p", "no:cacheprovider", str(inner))
    row = Proof("x", "needs root", command, environment={"CI": ""})
    page = proof.render({"x": proof.run(row)}, [row])
    assert "| x | needs root | not run in full on this machine: no root |" in page
    assert "| run in full, and passed | 0 |" in page


def test_the_first_of_five_runs_is_beside_a_busy_core() -> None:
    need_psutil()
    fails_beside_a_spinner = (
        "import psutil; me = psutil.Process(); "
        "others = [each for each in me.parent().children() if each != me]; "
        "lines = [each.as_dict(['cmdline'])['cmdline'] for each in others]; "
        "raise SystemExit(3 if 'getppid() == int' in str(lines) else 0)"
    )
    parts = of_runs("row", "shows it", (sys.executable, "-c", fails_beside_a_spinner), runs=6)
    outcomes = [proof.run(part)["outcome"] for part in parts]
    assert outcomes == ["FAILED: exit 3", *["passed"] * 4, "FAILED: exit 3"]


def test_a_failed_run_discards_the_earlier_runs_of_its_row() -> None:
    runs, sims = of_runs("row", "shows it", (), runs=3), of_seeds("sim", "", "shows it")
    passed, failed = {"outcome": "passed"}, {"outcome": "FAILED: exit 1"}
    before = {"row-1": passed, "sim-1": passed}
    for part, result, kept in (
        (runs[1], passed, before),
        (runs[1], failed, {"sim-1": passed}),
        (sims[1], failed, before),
    ):
        assert proof.with_result(before, part, result, runs + sims) == kept | {part.name: result}


def test_the_page_shows_the_recorded_results() -> None:
    assert (ROOT / proof.PAGE).read_text() == proof.render(proof.load_results(), PROOFS)


def test_figures_are_kept(tmp_path: Path) -> None:
    inner = tmp_path / "test_inner.py"
    inner.write_text("def test(record_figure):\n    record_figure('answer', 42)\n")
    (tmp_path / "conftest.py").write_text("from tests.conftest import *\n")
    command = (sys.executable, "-m", "pytest", "-q", "-c", str(ROOT / "pyproject.toml"))
    options = (f"--rootdir={tmp_path}", "-p", "no:cacheprovider")
    result = proof.run(Proof("x", "keeps figures", (*command, *options, str(inner))))
    assert result["outcome"] == "passed"
    assert [(f["name"], f["value"]) for f in result["figures"]] == [("answer", 42)]
