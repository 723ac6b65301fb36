"""The results of `python -m bench.partitions` as Markdown. Each figure is the rounds' median."""

from __future__ import annotations

from bench.figures import Document, medians
from bench.partitions.plan import RATES, ROWS, Load, Run
from bench.sheet import (
    Comparison,
    Sheet,
    goal_table,
    judged,
    mark,
    rounded,
    spaced,
    table,
    two_digits,
)

FILE = "partitions.json"
_SERVERS = {"logd": "logd", "kafka": "Kafka", "baseline": "the baseline"}
_FIGURES = {
    "rate": "records a second",
    "cpu": "server CPU for a record, µs",
    "p50": "median acknowledgement, ms",
    "p99": "p99 of acknowledgement, ms",
    "delivery.p50": "median delivery, ms",
    "delivery.p99": "p99 of delivery, ms",
    "quiet.p95": "a quiet client's p95, ms",
    "frozen.p99": "p99 during the freeze, ms",
}


def _runs(document: Document) -> dict[Run, dict[str, float]]:
    """In the order of the plan."""
    runs = {Run.named(name): found for name, found in medians(document).items()}
    order = sorted(runs, key=lambda run: (run.nodes, list(ROWS).index(run.row), run.rate))
    return {run: runs[run] for run in order}


def _label(run: Run, document: Document) -> str:
    return (
        f"{ROWS[run.row].label}, {spaced(run.partitions(Load(**document['load'])))} partitions"
        + f", {spaced(run.rate)} a second" * bool(run.rate)
        + f", {run.nodes} nodes" * (run.nodes > 1)
    )


def _shown(name: str, value: float) -> str:
    return two_digits(value) if name == "rate" else rounded(value)


def _measured(document: Document) -> list[str]:
    return [it for it in _FIGURES if any(it in found for found in _runs(document).values())]


def goals(document: Document) -> str:
    """Those that were measured."""
    runs, rows = _runs(document), []
    for run, ours in runs.items():
        for goal in ROWS[run.row].goals:
            theirs = runs.get(run._replace(system=goal.other), {})
            if (run.system, run.nodes) != ("logd", goal.nodes) or not theirs.get(goal.figure):
                continue
            ratio = ours[goal.figure] / theirs[goal.figure]
            cells = judged(ratio, goal.relation, goal.bound, mark(ours, theirs))
            rates = RATES if run.nodes == 1 else RATES[:1]
            if Load(**document["load"]) != Load() or run.rate not in (0, *rates):
                cells[-1] = "no goal for this load"
            figure = f"{_FIGURES[goal.figure]}, times {_SERVERS[goal.other]}"
            rows.append([_label(run, document), figure, *cells])
    return goal_table(["Goal", "figure"], rows)


def ratios(document: Document) -> str:
    """Each figure of logd as a multiple of each other server's."""
    runs, names, rows = _runs(document), _measured(document), []
    for run, theirs in runs.items():
        if run.system != "logd" and (ours := runs.get(run._replace(system="logd"))):
            cells = [f"{ours[it] / theirs[it]:.2f}" if theirs.get(it) else "" for it in names]
            rows.append([_label(run, document), _SERVERS[run.system] + mark(ours, theirs), *cells])
    heads = [_FIGURES[name].removesuffix(", ms").removesuffix(", µs") for name in names]
    return table(["logd", "as a multiple of", *heads], rows, 2)


def results(document: Document) -> Sheet:
    runs, names, load = _runs(document), _measured(document), Load(**document["load"])
    rows = [
        [
            _label(run, document),
            _SERVERS[run.system] + mark(found),
            *(_shown(name, found[name]) if name in found else "" for name in names),
            f"{found['server']:.2f} + {found['load']:.2f}",
            *(spaced(found[name]) for name in ("mib", "steal")),
        ]
        for run, found in runs.items()
    ]
    heads = ["One record a request", "server", *(_FIGURES[name] for name in names)]
    heads += ["server + clients, cores", "memory, MiB", "steal time, %"]
    comparisons = []
    for run, ours in runs.items():
        if run.system == "logd" and (theirs := runs.get(run._replace(system="kafka"))):
            name, unit = ("delivery.p50", "ms") if run.rate else ("rate", "a second")
            label = _label(run, document)
            comparisons.append(Comparison(label, unit, ours[name], "Kafka", theirs[name]))
    about = (
        f"{spaced(load.connections)} idempotent producers with {load.in_flight} in flight, and "
        f"values of {spaced(load.size)} B. Readers are {load.groups} groups of {load.members}. "
        f"A turn lasts {document['seconds']:g} s."
    )
    return Sheet(document, about, [table(heads, rows, 2)] * bool(rows), comparisons=comparisons)
