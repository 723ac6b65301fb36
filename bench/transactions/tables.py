"""The results of `python -m bench.transactions` as Markdown: medians of the rounds."""

from __future__ import annotations

from collections.abc import Iterator

from bench.figures import Document, medians
from bench.markdown import framed, spaced, table
from bench.steady.tables import NOTES, mark
from bench.transactions.lanes import ABORTED_IN_A_READ, GOALS, LANES, Run

FILE = "transactions.json"

_Figures = dict[str, float]


def goals(document: Document) -> str:
    """Those that were measured."""
    runs, rows = medians(document), []
    for goal in GOALS:
        for nodes in goal.nodes:
            ours, theirs = (runs.get(Run(nodes, each).name, {}) for each in (goal.lane, goal.peer))
            if not ours or (goal.peer and not theirs):
                continue
            value = ours[goal.figure] / theirs.get(goal.figure, 1)
            is_met = value >= goal.bound if goal.is_lower_bound else value <= goal.bound
            bound = ("≥ " if goal.is_lower_bound else "≤ ") + _number(goal.bound, "g")
            measured = _number(value, ".2f") + mark(ours, theirs)
            rows.append([goal.title, str(nodes), bound, measured, "met" if is_met else "MISSED"])
    return table(["Goal", "nodes", "bound", "measured", "verdict"], rows)


def _number(value: float, form: str) -> str:
    return format(value, form) if value < 1_000 else spaced(value)


def _with(runs: dict[str, _Figures], figure: str) -> Iterator[tuple[list[str], _Figures]]:
    """The first cells of a row, and the figures, of each run that has `figure`."""
    for nodes in (1, 3):
        for name, lane in LANES.items():
            if figure in (found := runs.get(Run(nodes, name).name, {})):
                yield [lane.label, str(nodes)], found


def results(document: Document) -> str:
    runs = medians(document)
    rates = [
        [*head, f"**{spaced(found['rate'])}**{mark(found)}", f"{found['server']:.2f}"]
        for head, found in _with(runs, "rate")
    ]
    waits = [
        [*head, f"**{found['p50']:.2f}**{mark(found)}", f"{found['p99']:.2f}"]
        for head, found in _with(runs, "p50")
    ]
    searches = [
        [head[0], spaced(found["among"]), f"{found['us']:.1f}"] for head, found in _with(runs, "us")
    ]
    finding = f"Finding the {ABORTED_IN_A_READ} aborted transactions of a read"
    tables = [
        table(["Copying and relaying", "nodes", "records a second", "server CPU, cores"], rates),
        table(["One at a time", "nodes", "median, ms", "p99, ms"], waits),
        table([finding, "among", "median, µs"], searches),
    ]
    notes = [note for sign, note in NOTES.items() if sign in "".join(tables)]
    about = (
        f"A round copies {spaced(document['records'])} records of {document['size']} bytes in "
        "three partitions, with a transaction every 100 ms or without any. Both servers have their "
        "defaults: logd syncs before it acknowledges, and Kafka does not."
    )
    return framed(document, about, *tables, *notes)
