"""A row of the table of proofs, and the kinds of rows."""

from __future__ import annotations

import sys
from dataclasses import dataclass, field, replace

from tests.sim.seeds import FEW_FROM

HOUR_S = 3_600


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
    #: How many seeds it runs: parts of seeds are shown as one row.
    seeds: int = 0
    #: Explains its figures, above their table.
    legend: str = ""


def of_seeds(
    module: str, seeds: int, each: int, shows: str, *, name: str, first: int = 0
) -> tuple[Proof, ...]:
    """Return the parts of a run of `seeds` seeds from `first` on, `each` in one."""
    return tuple(
        Proof(
            f"{name}-{begin}",
            shows,
            (
                *(sys.executable, "-m", module, "--processes", "2"),
                *("--seeds", f"{begin}:{begin + each}"),
            ),
            limit_s=2 * HOUR_S,
            whole=name,
            seeds=each,
        )
        for begin in range(first, first + seeds, each)
    )


def of_few_kinds(module: str, seeds: int, each: int, name: str) -> tuple[Proof, ...]:
    """Return the parts of a run of seeds that have few kinds of faults."""
    shows = f"as {name}, with one to three kinds of faults that repeat"
    return of_seeds(module, seeds, each, shows, name=f"{name}-few", first=FEW_FROM)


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
    return Proof(name, shows, tests(*selection), limit_s=3 * HOUR_S, whole="acceptance")


def of_trials(kind: str, shows: str, *faults: str) -> Proof:
    """Return twenty trials of each of these faults."""
    cases = [f"test_twenty_trials[{fault}]" for fault in faults]
    legend = (
        "Each time is the longest that a write waited for its answer. *Led*: in partitions that "
        "the faulty node led. *Followed*: in those of which it had another replica. *Elsewhere*: "
        "in the rest. *Once it was back*: in any partition, after the fault."
    )
    return replace(of_nodes(f"trials-{kind}", shows, "test_trials.py", *cases), legend=legend)
