"""The results of `python -m bench.transactions` as Markdown: medians of the rounds."""

from __future__ import annotations

from collections.abc import Iterator

from bench.figures import Document, medians
from bench.sheet import Comparison, Sheet, goal_table, judged, mark, spaced, table, two_digits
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
            cells = judged(
                value, "≥" if goal.is_lower_bound else "≤", goal.bound, mark(ours, theirs)
            )
            rows.append([goal.title, str(nodes), *cells])
    return goal_table(["Goal", "nodes"], rows)


def _comparisons(runs: dict[str, _Figures]) -> Iterator[Comparison]:
    for nodes, where in ((1, "one node"), (3, "three nodes")):
        ours, theirs = (runs.get(Run(nodes, lane).name) for lane in ("confluent", "kafka"))
        if ours and theirs:
            workload = f"confluent-kafka copies in transactions, {where}"
            yield Comparison(workload, "a second", ours["rate"], "Kafka", theirs["rate"])


def _with(runs: dict[str, _Figures], figure: str) -> Iterator[tuple[list[str], _Figures]]:
    """The first cells of a row, and the figures, of each run that has `figure`."""
    for nodes in (1, 3):
        for name, lane in LANES.items():
            if figure in (found := runs.get(Run(nodes, name).name, {})):
                yield [lane.label, str(nodes)], found


def results(document: Document) -> Sheet:
    runs = medians(document)
    rates = [
        [*head, f"**{two_digits(found['rate'])}**{mark(found)}", f"{found['server']:.2f}"]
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
    heads = ["One at a time", "nodes", "median, ms", "p99, ms"]
    # `bench.single` publishes the wait of a plain `send_and_wait`.
    plain = [row for row in waits if row[0] == "`send_and_wait`"]
    tables = [
        table(["Copying and relaying", "nodes", "records a second", "server CPU, cores"], rates),
        table(heads, [row for row in waits if row not in plain]),
        table([finding, "among", "median, µs"], searches),
    ]
    about = (
        f"A round copies {spaced(document['records'])} records of {document['size']} bytes in "
        "three partitions, with a transaction every 100 ms or without any. Both servers have their "
        "defaults: logd syncs before it acknowledges, and Kafka does not."
    )
    return Sheet(
        document,
        about,
        details=tables,
        unpublished=[table(heads, plain)],
        comparisons=list(_comparisons(runs)),
    )
