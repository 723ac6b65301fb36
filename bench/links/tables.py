"""The results of `python -m bench.links` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from typing import NamedTuple

from bench.figures import Document, medians
from bench.sheet import Comparison, Sheet, goal_table, judged, table, two_digits

FILE = "links.json"
OURS, THEIRS = CLIENTS = ("logd", "confluent-kafka")
_RATIO_MIN = 0.9
_COMMIT_S_MAX = 1.0


class Link(NamedTuple):
    """A link between client and node, and the load that a round sends over it."""

    #: In each direction; None is no limit.
    mbit_s: int | None
    round_trip_ms: int
    partitions: int
    records: int

    @property
    def title(self) -> str:
        width = f"{self.mbit_s} Mbit/s" if self.mbit_s else "no limit"
        plural = "s" * (self.partitions > 1)
        return f"{width}, {self.round_trip_ms} ms, {self.partitions} partition{plural}"


LINKS = {
    "1mbit": Link(1, 40, 6, 140),
    "10mbit": Link(10, 20, 6, 500),
    "100mbit": Link(100, 50, 6, 3_000),
    "200ms": Link(None, 200, 6, 6_000),
    "200ms-single": Link(None, 200, 1, 3_000),
}


def results(document: Document) -> Sheet:
    runs = medians(document)
    rows = [
        [
            f"{link.title}: {client}",
            *(two_digits(found[key]) for key in ("produce", "consume")),
            f"{found['commit']:.3g}",
        ]
        for name, link in LINKS.items()
        for client in CLIENTS
        if (found := runs.get(f"{name} {client}"))
    ]
    heads = ["Link and client", "produce, MB/s", "consume, MB/s", "longest commit, s"]
    comparisons = [
        Comparison(f"{link.title}: {key}", "MB/s", ours[key], THEIRS, theirs[key])
        for name, link in LINKS.items()
        if (ours := runs.get(f"{name} {OURS}")) and (theirs := runs.get(f"{name} {THEIRS}"))
        for key in ("produce", "consume")
    ]
    return Sheet(document, details=[table(heads, rows)], comparisons=comparisons)


def goals(document: Document) -> str:
    """Those that were measured."""
    runs, rows = medians(document), []
    for name, link in LINKS.items():
        ours, theirs = (runs.get(f"{name} {client}") for client in CLIENTS)
        if ours and theirs:
            for key in ("produce", "consume"):
                cells = judged(ours[key] / theirs[key], "≥", _RATIO_MIN)
                rows.append([f"{link.title}: {key}, times {THEIRS}", *cells])
        if ours:
            rows.append([f"{link.title}: commit, s", *judged(ours["commit"], "≤", _COMMIT_S_MAX)])
    return goal_table(["Goal"], rows)
