"""The results of `python -m bench.steps` as Markdown. Every figure is the worst of the rounds."""

from __future__ import annotations

from typing import Any, Final

from bench.figures import Document
from bench.sheet import Sheet, goal_table, judged, spaced, table
from bench.steps.cases import CASES

FILE = "steps.json"
STEP_MS_MAX: Final = 250
#: By what each size divides the limit.
SIZES: Final = {"tenth": 10, "limit": 1}
THREADS: Final = ("loop", "writer")


def _worst(rounds: list[Any], figure: str) -> str:
    return spaced(max(each[figure] for each in rounds)) if rounds else "-"


def results(document: Document) -> Sheet:
    rows = []
    for name, case in CASES.items():
        sizes = [document["runs"].get(f"{name} {size}", []) for size in SIZES]
        if rounds := sizes[-1] or sizes[0]:
            steps = [max((it[each], it[f"{each} step"]) for it in rounds)[1] for each in THREADS]
            figures = [" / ".join(_worst(it, key) for it in sizes) for key in (*THREADS, "fenced")]
            rows.append([f"`{name}`: {spaced(case.limit)} {case.what}", *steps, *figures])
    heads = ["Case", "The loop's step", "The writer's step", "loop, ms", "writer, ms", "fenced"]
    about = f"{document['setup']}. Each pair is for a tenth of the count, and for all of it."
    return Sheet(document, about, details=[table(heads, rows, labels=3)])


def goals(document: Document) -> str:
    """Each run that misses a goal, or else the one that comes closest."""
    rows = []
    for figure, bound in (*((each, STEP_MS_MAX) for each in THREADS), ("fenced", 0)):
        worst = sorted(
            ((max(it[figure] for it in rounds), run) for run, rounds in document["runs"].items()),
            reverse=True,
        )
        shown = [each for each in worst if each[0] > bound] or worst[:1]
        rows += [[figure, run, *judged(value, "≤", bound)] for value, run in shown]
    return goal_table(["Goal", "run"], rows)
