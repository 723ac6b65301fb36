"""The results of `python -m bench.small` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from collections.abc import Container, Sequence
from itertools import product

from bench.figures import Document, medians
from bench.sheet import (
    Comparison,
    Sheet,
    baseline_table,
    goal_table,
    judged,
    mark,
    rounded,
    spaced,
    table,
    two_digits,
)
from bench.small.plan import ROWS, SYSTEMS, Row, Run, Shape

FILE = "small.json"
_SERVERS = {
    "logd": "logd",
    "kafka": "Kafka",
    "baseline": "the baseline",
    "unlimited": "logd without quotas",
}
_FIGURES = {
    "rate": "requests a second",
    "cpu": "server CPU for a request, µs",
    "p99": "p99, ms",
    "quiet.p95": "a quiet client's p95, ms",
    "mib": "memory, MiB",
}
_REPLAY_FIGURES = {"rate": "MiB of values a second", "cpu": "server CPU for a MiB, µs"}
#: `bench.partitions` publishes these rates, so that each has one source.
_UNPUBLISHED = ("few", "many")
_WAITS = ("p50", "p99", "quiet.p95", "behind")

_Figures = dict[str, float]


def _runs(document: Document) -> dict[Run, _Figures]:
    """In the order of the plan. Failures add up, so that a median hides none."""
    found = medians(document)
    return {
        run: found[run.name] | {"failed": sum(it["failed"] for it in document["runs"][run.name])}
        for nodes, row, system in product((1, 3), ROWS, SYSTEMS)
        if (run := Run(row, nodes, system)).name in found
    }


def _label(run: Run, document: Document) -> str:
    partitions = run.partitions(Shape(**document["shape"]))
    label = f"{ROWS[run.row].label}, {spaced(partitions)} partition{'s' * (partitions > 1)}"
    return label + f", {run.nodes} nodes" * (run.nodes > 1)


def goals(document: Document) -> str:
    """Those that were measured. A failed request of logd misses its row's goals."""
    runs, rows = _runs(document), []
    for run, ours in runs.items():
        for goal in ROWS[run.row].goals:
            theirs = runs.get(run._replace(system=goal.other), {})
            if (run.system, run.nodes) != ("logd", goal.nodes) or not theirs.get(goal.figure):
                continue
            ratio = ours[goal.figure] / theirs[goal.figure]
            cells = judged(ratio, goal.relation, goal.bound, mark(ours, theirs))
            if ours["failed"]:
                cells[-1] = f"MISSED, {spaced(ours['failed'])} failed"
            elif Shape(**document["shape"]) != Shape():
                cells[-1] = "no goal for this load"
            names = _REPLAY_FIGURES if ROWS[run.row].backlog else _FIGURES
            figure = f"{names[goal.figure]}, times {_SERVERS[goal.other]}"
            rows.append([_label(run, document), figure, *cells])
    return goal_table(["Goal", "figure"], rows)


def _cells(found: _Figures, row: Row) -> list[str]:
    waits = () if row.backlog else _WAITS
    return [
        f"**{two_digits(found['rate'])}**{mark(found)}",
        *(rounded(found[name]) if name in found else "" for name in waits),
        rounded(found["cpu"]),
        f"{found['server']:.2f} + {found['load']:.2f}",
        *(spaced(found[name]) for name in ("mib", "steal", "failed")),
    ]


def _about(document: Document) -> str:
    shape = Shape(**document["shape"])
    return (
        f"{spaced(shape.connections)} idempotent producers with {shape.in_flight} in flight"
        + f", {spaced(shape.rate)} requests a second" * bool(shape.rate)
        + f", and values of {spaced(shape.size)} B. A round lasts {document['seconds']:g} s"
        + ", and has new producers" * shape.new_producers
        + "."
    )


def _table(document: Document, heads: Sequence[str], names: Container[str]) -> str:
    rows = [
        [_label(run, document), _SERVERS[run.system], *_cells(found, ROWS[run.row])]
        for run, found in _runs(document).items()
        if run.row in names
    ]
    shared = ["server + load, cores", _FIGURES["mib"], "steal time, %", "failed"]
    return table([*heads, *shared], rows, 2)


def _comparison(run: Run, document: Document, ours: _Figures, theirs: _Figures) -> Comparison:
    label = _label(run, document)
    if ROWS[run.row].backlog:
        label += ": CPU time for a MiB"
        return Comparison(label, "ms", ours["cpu"] / 1e3, "Kafka", theirs["cpu"] / 1e3)
    # At a fixed rate, all servers answer about as many requests.
    is_fixed = run.shape(Shape(**document["shape"])).rate
    figure, unit = ("p50", "ms") if is_fixed else ("rate", "a second")
    return Comparison(label, unit, ours[figure], "Kafka", theirs[figure])


def results(document: Document) -> Sheet:
    runs = _runs(document)
    heads = ["One record a request", "server", "a second", "median, ms", "p99, ms"]
    heads += [_FIGURES["quiet.p95"], "the group's lag, ms", _FIGURES["cpu"]]
    replays = {name for name, row in ROWS.items() if row.backlog}
    parts = [
        _table(document, heads, ROWS.keys() - {*replays, *_UNPUBLISHED}),
        _table(document, ["Stored records", "server", *_REPLAY_FIGURES.values()], replays),
    ]
    comparisons = [
        _comparison(run, document, ours, theirs)
        for run, ours in runs.items()
        if run.system == "logd" and run.row not in _UNPUBLISHED
        if (theirs := runs.get(run._replace(system="kafka")))
    ]
    unpublished = [_table(document, heads, _UNPUBLISHED)]
    return Sheet(document, _about(document), list(filter(None, parts)), unpublished, comparisons)


def beside_baseline(document: Document) -> str:
    parts = []
    for replays, figures in ((False, _FIGURES), (True, _REPLAY_FIGURES)):
        names = [it.name for it in _runs(document) if bool(ROWS[it.row].backlog) == replays]
        runs = {name: document["runs"][name] for name in names}
        parts.append(baseline_table("Row and nodes", {"runs": runs}, figures))
    return "\n\n".join(filter(None, parts))
