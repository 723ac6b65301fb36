"""The tables and goals of `python -m bench.mirror`."""

from __future__ import annotations

from collections.abc import Iterator
from statistics import median
from typing import Final

from bench.figures import Document
from bench.mirror.backlogs import FOR_RATES
from bench.sheet import (
    Comparison,
    Sheet,
    goal_table,
    judged,
    mark,
    rounded,
    table,
    two_digits,
)

FILE: Final = "mirror.json"
OURS: Final = "logd mirror"
PEER: Final = "MirrorMaker"
_RATIO_MIN: Final = 2
_MIB_MAX: Final = 256


def _comparisons(document: Document) -> Iterator[tuple[Comparison, str]]:
    """Each with the marks of the peer's rounds."""
    for name in FOR_RATES:
        runs = [document["runs"].get(f"{name} {program}") for program in (OURS, PEER)]
        if all(runs):
            ours, theirs = (median(each["rate"] for each in rounds) for rounds in runs)
            yield Comparison(f"records of {name}", "records/s", ours, PEER, theirs), mark(*runs[1])


def results(document: Document) -> Sheet:
    compared = list(_comparisons(document))
    rates = [
        [c.workload, two_digits(c.ours), two_digits(c.theirs) + marks, f"{c.ours / c.theirs:.2f}"]
        for c, marks in compared
    ]
    memory = [
        [name, rounded(run["mib"]), rounded(run["cpu"]), f"{run['idle']:.2f}"]
        for name, run in document["memory"].items()
    ]
    scale = document["scale"]
    return Sheet(
        document,
        about=f"The backlogs have {scale:g} times their size." * (scale != 1),
        details=[
            table(["Backlog, records/s", f"`{OURS}`", PEER, "ratio"], rates),
            table([f"One copy by `{OURS}`", "peak MiB", "CPU s", "cores when idle"], memory),
        ],
        comparisons=[each for each, _ in compared],
    )


def goals(document: Document) -> str:
    rates = [
        [f"{c.workload}: rate over {PEER}'s", *judged(c.ours / c.theirs, "≥", _RATIO_MIN, marks)]
        for c, marks in _comparisons(document)
    ]
    memory = [
        [f"{name}: peak MiB", *judged(run["mib"], "<", _MIB_MAX)]
        for name, run in document["memory"].items()
    ]
    return goal_table(["Goal"], rates + memory)
