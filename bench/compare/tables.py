"""The table and the conclusion of a comparison."""

from __future__ import annotations

from statistics import geometric_mean

from bench.compare.ratios import Ratio, ratio_of
from bench.compare.workloads import WORKLOADS
from bench.runs import Document
from bench.sheet import rounded, table

FILE = "compare.json"
_HEADS = (
    *("Workload", "Part", "Verdict", "Base, µs", "Tree, µs", "CPU ratio", "99 % interval"),
    *("Base, calls", "Tree, calls", "Call ratio"),
)
_CONCLUSIONS = {"slower": "Slower", "faster": "Faster", "unsure": "Too noisy, add --rounds"}


def ratios(document: Document) -> dict[tuple[str, str], Ratio]:
    """Of CPU time, by workload and part."""
    return {
        (name, part): ratio_of([each[f"tree.{part}"] / each[f"base.{part}"] for each in rounds])
        for name, workload in WORKLOADS.items()
        if (rounds := document["runs"].get(f"{name} cpu"))
        for part in workload.parts
    }


def results(document: Document) -> str:
    def means(run: str, part: str) -> list[float]:
        rounds = document["runs"][run]
        return [geometric_mean(r[f"{side}.{part}"] for r in rounds) for side in ("base", "tree")]

    rows = []
    for (name, part), ratio in ratios(document).items():
        cpu, calls = means(f"{name} cpu", part), means(f"{name} calls", part)
        row = [name, part, ratio.verdict, *map(_figure, cpu)]
        row += [f"{ratio.mean:.2f}", f"{ratio.low:.2f} to {ratio.high:.2f}"]
        rows.append([*row, *map(_figure, calls), f"{calls[1] / calls[0]:.2f}"])
    return table(_HEADS, rows, labels=3)


def _figure(number: float) -> str:
    return f"{number:.3g}" if number < 10 else rounded(number)


def rows_judged(document: Document, verdict: str) -> list[str]:
    found = ratios(document).items()
    return [f"{name} ({part})" for (name, part), ratio in found if ratio.verdict == verdict]


def conclusion(document: Document) -> str:
    lines = [
        f"{words}: {', '.join(rows)}."
        for verdict, words in _CONCLUSIONS.items()
        if (rows := rows_judged(document, verdict))
    ]
    return "\n".join(lines) or "No difference."
