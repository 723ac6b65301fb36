"""The results of `python -m bench.crowd` as Markdown.

Every figure is the median of the rounds, except for failures, which are those of all rounds.
"""

from __future__ import annotations

import math
from collections.abc import Callable, Iterator
from typing import NamedTuple

from bench.crowd.plan import SYSTEMS, Run, order_of
from bench.figures import Document, medians
from bench.sheet import (
    NOTES,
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

FILE = "crowd.json"
_PORTS = {"kafka": "Kafka's port", "grpc": "gRPC", "amqp": "AMQP"}
_CASES = {
    "lone": {**_PORTS, "idempotent": "Kafka's port, idempotent"},
    "fanout": {"memory": "queues in memory", "durable": "durable queues"},
    "quiet": {
        "pipeline": "a producer that pipelines",
        "replay": "a consumer that replays",
        "strangers": "{crowd} connections with another client id",
        "crowd": "{crowd} connections that offer {crowd_rate} a second",
        "jobs": "a flood of jobs",
        "metadata": "{visitors} clients that ask for {metadata_partitions} partitions",
    },
}
#: The load has one thread, so near a whole core it bounds the figure itself.
_BUSY_CORES = 0.85
_NOTES = NOTES | {"¶": f"¶ The load used more than {_BUSY_CORES} cores, and may be the bound."}
_QUIET_MS, _QUIET_IN_A_CROWD_MS = 20, 50
#: Of the rows that have a peer: the words before the case, the main figure, and its unit.
_COMPARED = {
    "lone": ("lone requests on", "rate", "a second"),
    "readers": ("a record to", "p50", "ms"),
    "fanout": ("a fanout to", "rate", "a second"),
    "quiet": ("a quiet client's p95 beside", "kafka.p95", "ms"),
}

_Figures = dict[str, float]
_Runs = dict[Run, _Figures]


def _runs(document: Document) -> _Runs:
    found = {
        Run.named(name): figures
        | {"failed": sum(each["failed"] for each in document["runs"][name])}
        for name, figures in medians(document).items()
    }
    return {run: found[run] for run in sorted(found, key=order_of)}


def _label(run: Run, document: Document) -> str:
    counts = {k: spaced(v) for k, v in document["load"].items() if isinstance(v, int | float)}
    if run.row in _CASES:
        case = _CASES[run.row][run.case].format(**counts)
    else:
        case = f"{spaced(int(run.case))} {run.row}"
    return case + f", {run.nodes} nodes" * (run.nodes > 1)


def _show(figure: str, form: Callable[[float], str] = spaced) -> Callable[[_Figures], str]:
    return lambda found: form(found[figure]) if figure in found else ""


def _cores(found: _Figures) -> str:
    return f"{found['server']:.2f} + {found['load']:.2f}" + " ¶" * (found["load"] > _BUSY_CORES)


def _columns(row: str) -> dict[str, Callable[[_Figures], str]]:
    """The first is the row's main figure."""
    waits = {"median, ms": _show("p50", rounded), "p99, ms": _show("p99", rounded)}
    each = "request" if row in ("lone", "connections") else "delivery"
    cpu = {f"server CPU for a {each}, µs": _show("cpu", rounded)}
    match row:
        case "lone" | "fanout":
            columns = {"a second": _show("rate", two_digits), **waits, **cpu}
        case "readers":
            columns = waits | cpu
        case "consumers":
            columns = cpu | waits
        case "connections":
            columns = {**cpu, "added memory, MiB": _show("mib", rounded), **waits}
        case _:
            columns = {label: _show(f"{port}.p95", rounded) for port, label in _PORTS.items()}
            columns["neighbour served, a second"] = _show("served", two_digits)
    return columns | {
        "server + load, cores": _cores,
        "steal time, %": _show("steal"),
        "failed": _show("failed"),
    }


def _titles(load: Document) -> dict[str, str]:
    def limit(bound: str) -> str:
        return "at a fixed rate" if load["rate"] else f"within a p99 of {load[bound]:g} ms"

    return {
        "lone": f"Lone requests on {spaced(load['writers'])} connections {limit('bound_ms')}",
        "readers": f"{spaced(load['rate'] or 200)} records a second to each reader",
        "consumers": f"{spaced(load['rate'] or 50)} records a second to logd's own consumers",
        "fanout": f"Messages to {spaced(load['queues'])} queues {limit('fanout_bound_ms')}",
        "quiet": "A quiet client's p95 in ms, beside",
        "connections": f"{spaced(load['rate'] or 3_000)} requests a second on",
    }


def _comparisons(runs: _Runs, document: Document) -> Iterator[Comparison]:
    for run, theirs in runs.items():
        ours = runs.get(run._replace(system="logd"), {})
        if run.system in ("kafka", "rabbitmq") and run.row in _COMPARED:
            about, figure, unit = _COMPARED[run.row]
            if figure in ours and figure in theirs:
                workload, peer = f"{about} {_label(run, document)}", SYSTEMS[run.system]
                yield Comparison(workload, unit, ours[figure], peer, theirs[figure])


def results(document: Document) -> Sheet:
    runs, load, tables = _runs(document), document["load"], []
    for row, title in _titles(load).items():
        columns, lines = _columns(row), []
        for run, found in runs.items():
            if run.row == row:
                first, *rest = (show(found) for show in columns.values())
                label = _label(run, document)
                lines.append([label, SYSTEMS[run.system], f"**{first}**{mark(found)}", *rest])
        tables.append(table([title, "server", *columns], lines, labels=2))
    least, most = map(spaced, load["size"])
    about = f"Values of {least} to {most} B, in rounds of {load['seconds']:g} s."
    comparisons = list(_comparisons(runs, document))
    return Sheet(document, about, details=tables, comparisons=comparisons, notes=_NOTES)


def beside_baseline(document: Document) -> str:
    figures = {
        "rate": "a second",
        "p50": "median, ms",
        "cpu": "server CPU, µs",
        **{f"{port}.p95": f"p95 on {label}, ms" for port, label in _PORTS.items()},
        "served": "neighbour served, a second",
    }
    return baseline_table("Row, case and nodes", document, figures)


class _Verdict(NamedTuple):
    """A measured value beside its bound, and the other run that it depends on."""

    title: str
    value: float
    bound: float
    other: _Figures
    is_lower_bound: bool = False


def _ratio(ours: _Figures, theirs: _Figures, figure: str) -> float:
    return ours[figure] / theirs[figure] if theirs[figure] > 0 else math.nan


def _verdicts(run: Run, runs: _Runs, *, has_searched: bool) -> Iterator[_Verdict]:
    ours = runs[run]
    kafka, rabbit, base = (
        runs.get(run._replace(system=name), {}) for name in ("kafka", "rabbitmq", "baseline")
    )
    few = runs.get(run._replace(case=str(int(run.case) // 10)), {}) if run.case.isdecimal() else {}
    if run.row == "lone" and kafka and has_searched:
        bound = 1 if run.nodes == 1 else 0.7
        yield _Verdict(
            "lone requests, times Kafka's", _ratio(ours, kafka, "rate"), bound, kafka, True
        )
    elif run.row == "fanout" and rabbit and has_searched:
        yield _Verdict("fanout, times RabbitMQ's", _ratio(ours, rabbit, "rate"), 1, rabbit, True)
    elif run.row == "readers" and kafka and int(run.case) >= 100:
        yield _Verdict("median to a reader, times Kafka's", _ratio(ours, kafka, "p50"), 1, kafka)
    elif run.row == "consumers" and base:
        title = "CPU for a delivery, times the baseline's"
        yield _Verdict(title, _ratio(ours, base, "cpu"), 0.25, base)
    elif run.row == "connections" and few:
        yield _Verdict("CPU, times that with a tenth", _ratio(ours, few, "cpu"), 1.5, few)
        yield _Verdict("added memory, times that with a tenth", _ratio(ours, few, "mib"), 10, few)
    elif run.row == "quiet":
        yield from _quiet_verdicts(run, runs, kafka)


def _quiet_verdicts(run: Run, runs: _Runs, kafka: _Figures) -> Iterator[_Verdict]:
    ours, bound = runs[run], max(_QUIET_MS, 2 * kafka.get("kafka.p95", 0))
    if run.case in ("crowd", "strangers"):
        bound, kafka = _QUIET_IN_A_CROWD_MS, {}
    for port, label in _PORTS.items():
        yield _Verdict(f"quiet p95 on {label}, ms", ours[f"{port}.p95"], bound, kafka)
    if run.case in ("crowd", "jobs") and (apart := runs.get(run._replace(case="strangers"))):
        title = "quiet p95, times that with its own id in a crowd"
        yield _Verdict(title, _ratio(ours, apart, "kafka.p95"), 2, apart)


def goals(document: Document) -> str:
    """Those that were measured. A failed request in any round of logd misses the goal."""
    runs, rows = _runs(document), []
    for run, ours in runs.items():
        if run.system != "logd":
            continue
        for goal in _verdicts(run, runs, has_searched=not document["load"]["rate"]):
            relation = "≥" if goal.is_lower_bound else "≤"
            *cells, verdict = judged(goal.value, relation, goal.bound, mark(ours, goal.other))
            if ours["failed"]:
                verdict = f"MISSED, {spaced(ours['failed'])} failed"
            rows.append([goal.title, _label(run, document), *cells, verdict])
    return goal_table(["Goal", "case"], rows)
