"""The results of `python -m bench.backlog` as Markdown."""

from __future__ import annotations

from bench.figures import Document, medians
from bench.sheet import Sheet, goal_table, judged, rounded, spaced, table, two_digits

FILE = "backlog.json"
_COLUMNS = {
    "filled_bytes": "peak bytes a job, filling",
    "loaded_bytes": "peak bytes a job, loading",
    "wait_ms": "neighbour's longest wait, ms",
    "full_s": "served after SIGKILL, s",
    "empty_s": "the same when empty, s",
}


def results(document: Document) -> Sheet:
    runs = medians(document)
    rates = [[name, two_digits(rate)] for name, rate in runs.pop("fair", {}).items()]
    rows = [
        [name, *(rounded(found[key]) if key in found else "" for key in _COLUMNS)]
        for name, found in runs.items()
    ]
    costs = table([f"{spaced(document['jobs'])} jobs", *_COLUMNS.values()], rows)
    return Sheet(document, details=[costs, table(["Working off", "jobs a second"], rates)])


def goals(document: Document) -> str:
    """Memory has its goal from a million jobs on, and the time after a kill up to 3 million."""
    rows, jobs = [], document["jobs"]
    for name, found in medians(document).items():
        if name == "fair":
            ratio = found["fair"] / max(found["plain"], 1)
            rows.append(["fair: times the plain rate", *judged(ratio, "≥", 0.7)])
        elif not name.startswith("redis"):
            rows.append([f"{name}: longest wait, ms", *judged(found["wait_ms"], "≤", 250)])
            if "filled_bytes" in found and jobs >= 1_000_000:
                peak = max(found["filled_bytes"], found["loaded_bytes"])
                rows.append([f"{name}: bytes a job", *judged(peak, "≤", 64)])
            if jobs <= 3_000_000:
                ratio = found["full_s"] / found["empty_s"]
                rows.append([f"{name}: times an empty queue's pause", *judged(ratio, "≤", 3)])
    return goal_table(["Goal"], rows)
