"""The results of `python -m bench.sizing` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from collections.abc import Mapping

from bench.figures import Document, medians
from bench.sheet import Sheet, spaced, table

FILE = "sizing.json"
#: Run -> its words on the page.
_PORTS = {"gRPC": "gRPC", "Kafka": "Kafka", "AMQP": "AMQP"}
_STORED = {"stored-1": "of 1 GiB", "stored-10": "of 10 GiB"}
_SIMULATED = {"simulation-3000": "3 000 partitions", "simulation-30000": "30 000 partitions"}
_CASES = {
    "partitions": "10 000 partitions on one node",
    "restart": "1 000 partitions with 4 GiB of single records",
    "recovery": "recovery scan",
    "compaction": "compaction",
    "tight-compaction": "compacting 4 GiB in 512 MiB of room",
    "groups": "1 000 groups with 5 000 members",
    "member-logd": "an idle `aio.Consumer`, among 200",
    "member-kafka": "an idle member of confluent-kafka, among 200",
    "coordinator": "coordinator killed, 100 000 commits in its log",
    "metadata": "metadata on three nodes",
}


def _shown(number: float) -> str:
    return f"{number:.2g}" if abs(number) < 10 else spaced(number)


def results(document: Document) -> Sheet:
    runs = medians(document)

    def side_by_side(title: str, columns: Mapping[str, str]) -> str:
        found = {head: runs[run] for run, head in columns.items() if run in runs}
        names = dict.fromkeys(name for figures in found.values() for name in figures)
        rows = [[name, *(_shown(each[name]) for each in found.values())] for name in names]
        return table([title, *found], rows)

    cases = [
        [words * (number == 0), name, _shown(value)]
        for run, words in _CASES.items()
        for number, (name, value) in enumerate(runs.get(run, {}).items())
    ]
    scale = [side_by_side("One partition", _STORED), table(["Case", "Figure", "Result"], cases, 2)]
    sections = {
        "connections": [side_by_side("One idle connection", _PORTS)],
        "scale": scale,
        "simulation": [side_by_side("30 nodes", _SIMULATED)],
    }
    return Sheet(document, sizing={name: each for name, each in sections.items() if any(each)})


def goals(document: Document) -> str:
    return ""
