"""The results of `python -m bench.shares` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from typing import NamedTuple

from bench.figures import Document, medians
from bench.sheet import Comparison, Sheet, goal_table, judged, table, two_digits

FILE = "shares.json"
OURS, THEIRS = SYSTEMS = ("logd", "Kafka")
MEMBERS = 8
PARTITIONS = (1, 12)
#: `fetch.max.wait.ms`. With the default, a member's acknowledgements can wait behind its fetch.
DEFAULT_WAIT_MS, SHORT_WAIT_MS = 500, 5


class Load(NamedTuple):
    """What the members work on, and how."""

    partitions: int
    wait_ms: int

    @property
    def title(self) -> str:
        wait = "defaults" if self.wait_ms == DEFAULT_WAIT_MS else f"fetches wait {self.wait_ms} ms"
        return f"{self.partitions} partition{'s' * (self.partitions > 1)}, {wait}"

    def run_name(self, system: str) -> str:
        return f"{self.title}: {system}"


LOADS = [Load(count, wait) for count in PARTITIONS for wait in (DEFAULT_WAIT_MS, SHORT_WAIT_MS)]


def _comparisons(document: Document) -> list[Comparison]:
    runs = medians(document)
    return [
        Comparison(load.title, "records/s", ours["rate"], THEIRS, theirs["rate"])
        for load in LOADS
        if (ours := runs.get(load.run_name(OURS))) and (theirs := runs.get(load.run_name(THEIRS)))
    ]


def results(document: Document) -> Sheet:
    runs = medians(document)
    rows = [
        [name, two_digits(runs[name]["rate"] / 1000), f"{runs[name]['server_us']:.2f}"]
        for load in LOADS
        for name in map(load.run_name, SYSTEMS)
        if name in runs
    ]
    heads = [f"{MEMBERS} members", "thousands of finished records a second", "server CPU, µs each"]
    return Sheet(document, details=[table(heads, rows)], comparisons=_comparisons(document))


def goals(document: Document) -> str:
    """Those that were measured."""
    rows = [
        [f"{each.workload}: times {THEIRS}", *judged(each.ours / each.theirs, "≥", 1)]
        for each in _comparisons(document)
    ]
    return goal_table(["Goal"], rows)
