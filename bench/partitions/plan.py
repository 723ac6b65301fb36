"""The rows, their goals, and the servers that take turns in each."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from typing import NamedTuple

from bench.fleet import Setup
from bench.small.plan import Goal

SYSTEMS = ("logd", "kafka", "baseline")
FROZEN_NODES = 5


@dataclass(frozen=True)
class Load:
    """What the clients do. The goals are set for these defaults."""

    connections: int = 300
    in_flight: int = 5
    size: int = 100
    #: 0 leaves each row its own count.
    partitions: int = 0
    groups: int = 3
    members: int = 3
    frozen_rate: int = 1_000


class Row(NamedTuple):
    """One workload."""

    label: str
    partitions: int
    goals: Sequence[Goal]
    runs_on_kafka: bool = True
    #: The client of the groups, if there are any.
    reader: str = ""
    #: The client id of a quiet client, if there is one.
    quiet_id: str = ""


#: The rates of the rows with groups. On three nodes, only the first has goals.
RATES = (5_000, 15_000)
_WAITS = ("p50", "p99", "delivery.p50", "delivery.p99")
_QUIET = [Goal("quiet.p95", "≤", 1, "baseline")]
#: Neighbours with the same count of partitions share their topic and producers.
ROWS = {
    "few": Row(
        "The highest rate",
        24,
        [Goal("rate", "≥", 2.5, "kafka"), Goal("rate", "≥", 1.3, "baseline", nodes=3)],
    ),
    "quiet": Row("A quiet client", 24, _QUIET, runs_on_kafka=False, quiet_id="quiet"),
    "quiet-same-id": Row(
        "A quiet client with the crowd's id", 24, _QUIET, runs_on_kafka=False, quiet_id="small"
    ),
    "many": Row(
        "The highest rate",
        1_000,
        [Goal("rate", "≥", 3, "kafka"), Goal("rate", "≥", 2.5, "baseline", nodes=3)],
    ),
    "librdkafka": Row(
        "Groups of librdkafka",
        500,
        [
            Goal("cpu", "≤", 1 / 3, "kafka"),
            *(Goal(wait, "≤", 1, "kafka") for wait in _WAITS),
            Goal("cpu", "≤", 0.5, "baseline", nodes=3),
            *(Goal(wait, "≤", 1, "baseline", nodes=3) for wait in ("p99", "delivery.p99")),
        ],
        reader="librdkafka",
    ),
    "java": Row("Groups of Java's client", 500, [Goal("cpu", "≤", 0.5, "kafka")], reader="java"),
    "own": Row(
        "Groups of logd's client",
        500,
        [Goal("cpu", "≤", 0.5, "baseline")],
        runs_on_kafka=False,
        reader="logd",
    ),
    "frozen": Row("Partitions beside a frozen node", 120, [], runs_on_kafka=False),
}


class Run(NamedTuple):
    """A row on so many nodes of one system. A rate of 0 is a closed loop."""

    row: str
    rate: int
    nodes: int
    system: str

    @property
    def name(self) -> str:
        return f"{self.row}{f'@{self.rate}' * bool(self.rate)} {self.nodes} {self.system}"

    @classmethod
    def named(cls, name: str) -> Run:
        case, nodes, system = name.split()
        row, _, rate = case.partition("@")
        return cls(row, int(rate or 0), int(nodes), system)

    @property
    def setup(self) -> Setup:
        return Setup(self.system + "-all" * (self.system != "kafka"), "default", self.nodes)

    def partitions(self, load: Load) -> int:
        return load.partitions or ROWS[self.row].partitions


def rows_with_goals(nodes: int) -> list[str]:
    return [name for name, row in ROWS.items() if any(it.nodes == nodes for it in row.goals)]


def runs_of(row: str, rate: int, nodes: int, systems: Sequence[str]) -> list[Run]:
    """Those that take turns. Kafka runs only as one node."""
    has_kafka = ROWS[row].runs_on_kafka and nodes == 1
    wanted = (it for it in SYSTEMS if it in systems and (has_kafka or it != "kafka"))
    return [Run(row, rate, nodes, system) for system in wanted]
