"""What is measured: a row is a kind of load, and a case one variant or size of it."""

from __future__ import annotations

import argparse
from collections.abc import Sequence
from typing import NamedTuple

from bench.fleet import Setup

SYSTEMS = {"logd": "logd", "baseline": "baseline", "kafka": "Kafka", "rabbitmq": "RabbitMQ"}


class Row(NamedTuple):
    """A kind of load, with the cases and the nodes that it has by default."""

    cases: tuple[str, ...]
    peer: str
    nodes: tuple[int, ...] = (1,)


#: In the order in which they run. `connections` needs fresh nodes, the rows beside Kafka share its
#: warm JVM, and `metadata` comes last, because its partitions take long to delete.
ROWS = {
    "connections": Row(("300", "3000"), ""),
    "consumers": Row(("100",), "baseline"),
    "fanout": Row(("memory", "durable"), "rabbitmq"),
    "lone": Row(("kafka", "idempotent", "grpc", "amqp"), "kafka", (1, 3)),
    "readers": Row(("10", "100", "300"), "kafka"),
    "quiet": Row(("pipeline", "replay", "strangers", "crowd", "jobs", "metadata"), "kafka", (1, 3)),
}
_WITHOUT_PEER = {("lone", "grpc"), ("lone", "amqp"), ("quiet", "strangers"), ("quiet", "jobs")}


class Run(NamedTuple):
    """A case on so many nodes of one system."""

    row: str
    case: str
    nodes: int
    system: str

    @property
    def name(self) -> str:
        return " ".join(map(str, self))

    @classmethod
    def named(cls, name: str) -> Run:
        row, case, nodes, system = name.split()
        return cls(row, case, int(nodes), system)

    @property
    def group(self) -> tuple[str, str, int]:
        """The runs of a group take turns. The counts of connections compare with each other."""
        return self.row, "" if self.row == "connections" else self.case, self.nodes

    @property
    def is_logd(self) -> bool:
        return self.system in ("logd", "baseline")

    @property
    def setup(self) -> Setup:
        return Setup(self.system + "-all" * self.is_logd, "default", self.nodes)


def choice(text: str) -> tuple[str, tuple[str, ...]]:
    """A value of `--only`: ROW, or ROW:CASE,CASE."""
    row, _, rest = text.partition(":")
    if row not in ROWS:
        raise argparse.ArgumentTypeError(f"{row!r} is none of {', '.join(ROWS)}")
    known = ROWS[row].cases
    cases = tuple(rest.split(",")) if rest else ()
    for case in cases:
        if known[0].isdecimal() and not (case.isdecimal() and int(case)):
            raise argparse.ArgumentTypeError(f"the cases of {row} are counts, such as {known[0]}")
        if not known[0].isdecimal() and case not in known:
            raise argparse.ArgumentTypeError(f"the cases of {row} are {', '.join(known)}")
    return row, cases


def plan_of(arguments: argparse.Namespace) -> list[list[Run]]:
    """The groups in their order, each with the runs that take turns."""
    runs = {
        Run(row, case, nodes, system)
        for row, cases in arguments.only
        for case in cases or ROWS[row].cases
        for nodes in arguments.nodes or _nodes_of(row, case)
        for system in _systems_of(row, case, arguments.system)
        if system != "baseline" or arguments.baseline
    }
    groups: dict[object, list[Run]] = {}
    for run in sorted(runs, key=order_of):
        groups.setdefault(run.group, []).append(run)
    return list(groups.values())


def _nodes_of(row: str, case: str) -> tuple[int, ...]:
    return (1,) if row == "lone" and (row, case) in _WITHOUT_PEER else ROWS[row].nodes


def _systems_of(row: str, case: str, chosen: Sequence[str]) -> list[str]:
    """The baseline runs any row if it is chosen by name."""
    usual = ["logd"] if (row, case) in _WITHOUT_PEER else ["logd", ROWS[row].peer]
    return (
        [name for name in chosen if name in (*usual, "baseline")]
        if chosen
        else [*filter(None, usual)]
    )


def order_of(run: Run) -> tuple[int, ...]:
    rank = int(run.case) if run.case.isdecimal() else ROWS[run.row].cases.index(run.case)
    return run.nodes, list(ROWS).index(run.row), rank, list(SYSTEMS).index(run.system)
