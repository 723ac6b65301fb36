"""What is compared. `bench.drivers.turns` has the client of each workload."""

from __future__ import annotations

from typing import NamedTuple

KAFKA_APIS = ("kafka", "fetch", "fetch_small")


class Workload(NamedTuple):
    """A client's call on a cluster of some size."""

    api: str
    #: In one turn, which should take about 30 ms: the machine's speed changes little in that time.
    messages: int
    nodes: int = 1
    partitions: int = 1

    @property
    def parts(self) -> tuple[str, ...]:
        """The processes that run this project's code."""
        return ("nodes",) if self.api in (*KAFKA_APIS, "fanout", "lookup") else ("nodes", "client")


WORKLOADS = {
    "send": Workload("send", 5_000, partitions=12),
    "read": Workload("read", 12_000, partitions=12),
    "group": Workload("group", 24_000, partitions=12),
    "fetch": Workload("fetch", 48_000, partitions=12),
    "fetch-small": Workload("fetch_small", 48_000, partitions=12),
    "lone": Workload("lone", 40),
    "commit": Workload("commit", 15),
    "transaction": Workload("transaction", 6),
    "jobs": Workload("jobs", 500),
    "flow": Workload("flow", 300),
    "kafka": Workload("kafka", 40),
    "fanout": Workload("fanout", 4),
    "lookup": Workload("lookup", 50),
    "send-3": Workload("send", 3_000, nodes=3, partitions=12),
    "lone-3": Workload("lone", 12, nodes=3, partitions=3),
}
