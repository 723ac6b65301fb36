"""The table of `make bench`, in Markdown."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from statistics import median

from bench.rounds import Measured
from bench.workloads import Row, Workload

_HEADS = ("`ONLY=`", "Workload", "Peer", "logd", "peer", "ratio", "spread")


def markdown(heads: Sequence[str], rows: Sequence[Sequence[str]], labels: int) -> str:
    """The first `labels` columns are text."""
    rule = ["---"] * labels + ["---:"] * (len(heads) - labels)
    return "\n".join(f"| {' | '.join(row)} |" for row in (heads, rule, *rows))


def digits(number: float, count: int = 2) -> str:
    """Rounds differ by more than a tenth, so a third digit mostly shows noise."""
    short = float(f"{number:.{count}g}")
    return f"{short:g}" if short < 1_000 else f"{short:,.0f}".replace(",", " ")


def results(
    workloads: Mapping[str, Workload], found: Mapping[str, list[Measured] | Exception]
) -> str:
    rows = []
    for name, workload in workloads.items():
        sides, peer = found[name], workload.peer.name if workload.peer else ""
        if not isinstance(sides, Exception) and not sides[-1].is_warm:
            peer += ", not yet warm"
        for row in workload.rows:
            cells = ["failed"] if isinstance(sides, Exception) else _cells(row, sides)
            cells = [f"`{name}`", row.title, peer, *cells]
            rows.append(cells + [""] * (len(_HEADS) - len(cells)))
    return markdown(_HEADS, rows, labels=3)


def _cells(row: Row, sides: Sequence[Measured]) -> list[str]:
    cells = [digits(median(each[row.figure] for each in side.rounds)) for side in sides]
    if len(sides) == 1:
        return cells
    pairs = zip(sides[0].rounds, sides[1].rounds, strict=True)
    ratios = [row.speed(ours) / row.speed(theirs) for ours, theirs in pairs]
    return [*cells, f"{median(ratios):.2f}", f"{min(ratios):.2f} to {max(ratios):.2f}"]
