"""What is measured: a cell is a workload at one size, and a lane a client on a server."""

from __future__ import annotations

from collections.abc import Sequence
from itertools import product
from typing import NamedTuple


class Lane(NamedTuple):
    label: str
    #: `logd`, `baseline` or `kafka`. Lanes with the same server share its processes.
    server: str
    #: confluent-kafka, or else logd's own client.
    confluent: bool
    #: Kafka syncs this lane's topic.
    synced: bool = False


LANES = {
    "logd": Lane("own client", "logd", confluent=False),
    "confluent": Lane("confluent-kafka on logd", "logd", confluent=True),
    "kafka": Lane("Kafka", "kafka", confluent=True),
    "kafka-sync": Lane("Kafka, synced", "kafka", confluent=True, synced=True),
    "baseline": Lane("baseline", "baseline", confluent=False),
    "baseline-confluent": Lane("confluent-kafka on baseline", "baseline", confluent=True),
}


class Kind(NamedTuple):
    """A workload, with the lanes that it can have and the sizes that it has by default."""

    lanes: tuple[str, ...]
    nodes: tuple[int, ...]
    partitions: tuple[int, ...]


_OWN = ("logd", "baseline")
_AS_SHIPPED = tuple(name for name, lane in LANES.items() if not lane.synced)
KINDS = {
    "ack": Kind(tuple(LANES), (1, 3), (1, 10, 100, 1_000)),
    "group": Kind(_AS_SHIPPED, (1, 3), (1, 10, 100, 1_000)),
    "lone": Kind(_AS_SHIPPED, (1,), (10, 1_000)),
    "jobs": Kind(_OWN, (1, 3), (1, 100)),
    "idle-partitions": Kind(_OWN, (1, 3), (1_000,)),
    "idle-queues": Kind(_OWN, (1, 3), (1_000,)),
    "restart": Kind(_OWN, (1,), (100, 1_000)),
}


class Cell(NamedTuple):
    kind: str
    nodes: int
    #: Or queues, of one partition each.
    partitions: int
    #: Records a second, where the session's rate saturates a peer; 0: the session's.
    rate: int = 0

    @property
    def has_queues(self) -> bool:
        return self.kind in ("jobs", "idle-queues")

    def run_name(self, lane: str) -> str:
        return f"{self.kind} {self.nodes} {self.partitions} {lane}" + f" {self.rate}" * bool(
            self.rate
        )


def cells_of(kinds: Sequence[str], nodes: Sequence[int], partitions: Sequence[int]) -> list[Cell]:
    """Those that can share servers and topics follow each other. Empty sizes are the defaults."""
    cells = {
        Cell(kind, *size)
        for kind in kinds
        for size in product(nodes or KINDS[kind].nodes, partitions or KINDS[kind].partitions)
    }

    def order(cell: Cell) -> tuple[int, ...]:
        rank = list(KINDS).index(cell.kind)
        return cell.nodes, 0 if "kafka" in KINDS[cell.kind].lanes else rank, cell.partitions, rank

    return sorted(cells, key=order)
