"""A row of the table of proofs, and the kinds of rows."""

from __future__ import annotations

import sys
from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from typing import Any

from tests.sim.seeds import FEW_FROM

HOUR_S = 3_600
#: A simulation gets four parts of this processor time. An interrupted run loses one at most.
PART_S = 300
#: Lower seeds are left to the tests, and to runs by hand.
_FIRST_SEED = 100_000

#: An entry of docs/proof.json.
Result = dict[str, Any]
PASSED = "passed"
#: Begins the outcome of a run without a failure, in which the machine lacked something.
LACKING = "not run in full on this machine"


@dataclass(frozen=True)
class Proof:
    """One result. `command` runs from the top of the repository; `limit_s` ends it."""

    name: str
    shows: str
    command: tuple[str, ...]
    limit_s: int = 2 * HOUR_S
    environment: dict[str, str] = field(default_factory=dict)
    #: Of which larger proof this is a part.
    whole: str = ""
    #: Whether it is shown in one row with the other parts of its whole.
    shares_row: bool = False
    #: Whether its failure discards the results of the other parts, which must then run again.
    in_a_row: bool = False
    #: Of a part of a simulation: the seed of its row's first run.
    first_seed: int | None = None
    #: Explains its figures in docs/proof.json.
    legend: str = ""
    #: A further name by which `--only` selects it, together with other rows.
    group: str = ""


def by_row(proofs: Sequence[Proof]) -> dict[str, list[Proof]]:
    """Name -> what is shown in one row: a proof, or its parts."""
    rows: dict[str, list[Proof]] = {}
    for proof in proofs:
        rows.setdefault(proof.whole if proof.shares_row else proof.name, []).append(proof)
    return rows


def of_seeds(
    name: str, module: str, shows: str, *, parts: int = 4, first: int = _FIRST_SEED
) -> tuple[Proof, ...]:
    """Return the parts of a simulation's row. Each run adds `--seeds` to the command."""
    command = (sys.executable, "-m", module, "--processes=2", f"--cpu-seconds={PART_S}")
    return _parts([Proof(name, shows, command, limit_s=HOUR_S, first_seed=first)] * parts)


def of_folders(
    name: str, shows: str, *groups: Sequence[str], rest: Sequence[str], mark: str
) -> tuple[Proof, ...]:
    """Return the parts of a row: one for each group of folders, and one for all else in `rest`."""
    ignored = [f"--ignore={folder}" for group in groups for folder in group]
    selections = (*groups, (*rest, *ignored))
    return _parts([Proof(name, shows, tests(*each, mark=mark)) for each in selections])


def of_runs(name: str, shows: str, command: tuple[str, ...], *, runs: int) -> tuple[Proof, ...]:
    """Return a part for each run of a command. The first of every five is beside a busy core."""
    busy = (sys.executable, "-m", "tools.busy_core", *command)
    return _parts(
        [Proof(name, shows, command if run % 5 else busy, in_a_row=True) for run in range(runs)]
    )


def by_trial(proof: Proof, trials: int) -> tuple[Proof, ...]:
    """Return a part for each trial number, which is the one digit that ends a test's id."""
    numbers = range(1, trials + 1)
    return _parts([replace(proof, command=(*proof.command, "-k", f"{n}]")) for n in numbers])


def _parts(proofs: Sequence[Proof]) -> tuple[Proof, ...]:
    return tuple(
        replace(proof, name=f"{proof.name}-{number}", whole=proof.name, shares_row=True)
        for number, proof in enumerate(proofs, 1)
    )


def of_both_kinds(name: str, module: str, shows: str, *, few: str = "") -> tuple[Proof, ...]:
    """Return two rows, which share the time: seeds with many kinds of faults, and with few."""
    alike = f"as {name}, with one to three kinds of faults that repeat"
    return (
        *of_seeds(name, module, shows, parts=2),
        *of_seeds(few or f"{name}-few", module, alike, parts=2, first=FEW_FROM + _FIRST_SEED),
    )


def tests(*selection: str, mark: str = "proof") -> tuple[str, ...]:
    """Return the command that runs the tests marked `proof` in these files and folders."""
    return (
        sys.executable,
        "-m",
        "pytest",
        "-q",
        "-m",
        mark,
        "--hypothesis-profile=proof",
        "--timeout=7200",
        # They are long; every stack in the log after a few minutes says nothing.
        "--override-ini=faulthandler_timeout=0",
        *selection,
    )


def of_nodes(name: str, shows: str, file: str, *cases: str) -> Proof:
    """Return a part of the proofs with real processes: a file of tests/acceptance, or of it only
    some cases, such as `test_trials[kill]`."""
    path = f"tests/acceptance/{file}"
    selection = [f"{path}::{case}" for case in cases] or [path]
    return Proof(name, shows, tests(*selection), limit_s=3 * HOUR_S, group="acceptance")


def of_trials(kind: str, shows: str, *faults: str) -> Proof:
    """Return twenty trials of each of these faults."""
    cases = [f"test_twenty_trials[{fault}]" for fault in faults]
    legend = (
        "Each time is the longest that a write waited for its response. *Led*: in partitions that "
        "the faulty node led. *Followed*: in those of which it had another replica. *Elsewhere*: "
        "in the rest. *Once it was back*: in any partition, after the fault."
    )
    return replace(of_nodes(f"trials-{kind}", shows, "test_trials.py", *cases), legend=legend)
