"""The results of `python -m bench.flows` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from bench.figures import Document, medians
from bench.sheet import Sheet, goal_table, judged, spaced, table

FILE = "flows.json"
SCHEDULES = 10_000
CHILDREN = 1_000
#: How many flows are sent at once.
COUNTS = {1: "one flow", 10: "ten flows"}
NODES = {1: "one node", 3: "three nodes"}
_IDLE_CORES_MAX = 0.05


def results(document: Document) -> Sheet:
    runs = medians(document)
    idle = [
        [title, f"{found[name]:.3f}", spaced(found[f"{name}.mb"])]
        for name, title in (("without", "no schedule"), ("with", f"{spaced(SCHEDULES)} schedules"))
        if (found := runs.get("schedules"))
    ]
    flows = [
        [f"{flows}, {where}", *(spaced(found[name]) for name in ("stored", "done", "server"))]
        for nodes, where in NODES.items()
        for count, flows in COUNTS.items()
        if (found := runs.get(f"flows {nodes} {count}"))
    ]
    heads = ["stored, ms", "result, ms", "CPU time of the nodes, ms"]
    tables = [
        table(["An idle node", "CPU, cores", "resident memory, MB"], idle),
        table([f"Flows of {spaced(CHILDREN)} children", *heads], flows),
    ]
    return Sheet(document, details=tables)


def goals(document: Document) -> str:
    """Those that were measured."""
    if not (found := medians(document).get("schedules")):
        return ""
    cells = judged(found["with"], "<", _IDLE_CORES_MAX)
    return goal_table(["Goal"], [["a node with idle schedules: cores", *cells]])
