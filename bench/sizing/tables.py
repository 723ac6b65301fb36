"""The results of `python -m bench.sizing` as Markdown. Every figure is the median of the rounds."""

from __future__ import annotations

from collections.abc import Mapping

from bench.figures import Document, medians
from bench.sheet import Sheet, spaced, table, two_digits

FILE = "sizing.json"
#: Run -> its words in the tables.
_PORTS = {"gRPC": "gRPC", "Kafka": "Kafka", "AMQP": "AMQP"}
_STORED = {"stored-1": "of 1 GiB", "stored-10": "of 10 GiB"}
_SIMULATED = {"simulation-3000": "3 000 partitions", "simulation-30000": "30 000 partitions"}
_CASES = {
    "compaction": "compaction",
    "groups": "1 000 groups with 5 000 members",
    "coordinator": "coordinator killed, 100 000 commits in its log",
    "metadata": "metadata on three nodes",
}
_STARTS = {
    "restart": "1 000 partitions with 4 GiB of single records",
    "partitions": "10 000 partitions on one node",
    "recovery": "recovery scan",
}
_COMPACTION = {"tight-compaction": "compacting 4 GiB in 512 MiB of room"}
_MEMBERS = {"member-logd": "`aio.Consumer`", "member-kafka": "confluent-kafka"}


def _shown(name: str, number: float) -> str:
    if name.endswith(("/s", "a second")):
        return two_digits(number)
    return f"{number:.2g}" if abs(number) < 10 else spaced(number)


def results(document: Document) -> Sheet:
    runs = medians(document)

    def side_by_side(title: str, columns: Mapping[str, str]) -> str:
        found = {head: runs[run] for run, head in columns.items() if run in runs}
        names = dict.fromkeys(name for figures in found.values() for name in figures)
        rows = [[name, *(_shown(name, each[name]) for each in found.values())] for name in names]
        return table([title, *found], rows)

    def cases(chosen: Mapping[str, str]) -> str:
        rows = [
            [words * (number == 0), name, _shown(name, value)]
            for run, words in chosen.items()
            for number, (name, value) in enumerate(runs.get(run, {}).items())
        ]
        return table(["Case", "Figure", "Result"], rows, 2)

    tables = [
        side_by_side("One idle connection", _PORTS),
        side_by_side("One partition", _STORED),
        cases(_CASES),
        cases(_STARTS),
        cases(_COMPACTION),
        side_by_side("One idle member", _MEMBERS),
        side_by_side("30 nodes", _SIMULATED),
    ]
    return Sheet(document, details=tables)


def goals(document: Document) -> str:
    return ""
