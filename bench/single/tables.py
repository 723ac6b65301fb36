"""The results of `python -m bench.single` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from itertools import product

from bench.figures import Document, medians
from bench.sheet import Comparison, Sheet, baseline_table, goal_table, judged, mark, spaced, table
from bench.single.lanes import LANES, Run

FILE = "single.json"
_NODES = {1: "One node", 3: "Three nodes"}

_Figures = dict[str, float]


def goals(document: Document) -> str:
    """Those that were measured."""
    runs, rows = medians(document), []
    for nodes, (name, lane) in product(_NODES, LANES.items()):
        ours, theirs = (runs.get(Run(nodes, each).name, {}) for each in (name, lane.peer))
        if not ours or nodes not in lane.bounds or (lane.peer and not theirs):
            continue
        if name == "command":
            unit, value = "most CPU beyond `pass`, ms", max(ours.values())
        elif lane.peer:
            unit, value = f"median, times {LANES[lane.peer].label}", ours["p50"] / theirs["p50"]
        else:
            unit, value = "median, ms", ours["p50"]
        cells = judged(value, "≤", lane.bounds[nodes], mark(ours, theirs))
        rows.append([lane.label, unit, str(nodes), *cells])
    return goal_table(["Goal", "figure", "nodes"], rows)


def _waits(runs: dict[str, _Figures], nodes: int) -> str:
    rows = []
    for (name, lane), baseline in product(LANES.items(), (False, True)):
        if name != "command" and (found := runs.get(Run(nodes, name, baseline).name)):
            label = lane.label + ", baseline" * baseline
            waits = [f"**{found['p50']:.2f}**{mark(found)}", f"{found['p99']:.2f}"]
            cpu = [spaced(found[who]) for who in ("server", "client")]
            rows.append([label, *waits, *cpu, f"{found['steal']:.1f}"])
    heads = ["median, ms", "p99, ms", "server CPU, µs", "client CPU, µs", "steal time, %"]
    return table([_NODES[nodes], *heads], rows)


def _commands(runs: dict[str, _Figures]) -> str:
    names = {"logd": Run(1, "command").name, "baseline": Run(1, "command", baseline=True).name}
    columns = {head: runs[name] for head, name in names.items() if name in runs}
    rows = [
        [f"`{command}`", *(f"{found[command]:.0f}" for found in columns.values())]
        for command in next(iter(columns.values()), {})
    ]
    return table(["CPU beyond `python -c pass`, ms", *columns], rows)


def results(document: Document) -> Sheet:
    runs = medians(document)
    about = f"A round lasts {document['seconds']:g} s."
    if late := [found["late.p50"] for found in runs.values() if "late.p50" in found]:
        about += f" The time to the handler includes up to {max(late):.2f} ms of late sending."
    comparisons = [
        Comparison(
            f"{lane.label}, {where.lower()}",
            "ms",
            ours["p50"],
            LANES[lane.peer].label,
            theirs["p50"],
        )
        for (nodes, where), (name, lane) in product(_NODES.items(), LANES.items())
        if (ours := runs.get(Run(nodes, name).name))
        and (theirs := runs.get(Run(nodes, lane.peer).name))
    ]
    waits = [_waits(runs, nodes) for nodes in _NODES]
    return Sheet(document, about, [*waits, _commands(runs)], comparisons=comparisons)


def beside_baseline(document: Document) -> str:
    figures = {"p50": "median, ms", "server": "server CPU, µs"}
    return baseline_table("Nodes and lane", document, figures)
