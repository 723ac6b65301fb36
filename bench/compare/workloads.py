"""What is compared. `bench.drivers.turns` has the client of each workload."""

from __future__ import annotations

from typing import NamedTuple

#: The waits of a quiet client beside a producer that pipelines, which no CPU time shows.
QUIET = "quiet"


class Workload(NamedTuple):
    """A client's call on a cluster of some size."""

    api: str
    #: In one turn, which should take about 30 ms: the machine's speed changes little in that time.
    messages: int
    nodes: int = 1
    partitions: int = 1
    port: str = "grpc"

    @property
    def counts_calls(self) -> bool:
        """Counting would make the creation of many partitions take minutes."""
        return self.partitions < 1_000

    @property
    def parts(self) -> tuple[str, ...]:
        """The processes that run this project's code."""
        return ("nodes", "client") if self.port == "grpc" else ("nodes",)


#: Those with 1 000 partitions come last on their nodes, whose idle cost they raise.
WORKLOADS = {
    "send": Workload("send", 5_000, partitions=12),
    "read": Workload("read", 12_000, partitions=12),
    "group": Workload("group", 24_000, partitions=12),
    "fetch": Workload("fetch", 48_000, partitions=12, port="kafka"),
    "fetch-small": Workload("fetch_small", 48_000, partitions=12, port="kafka"),
    "lone": Workload("lone", 40),
    "append": Workload("append", 20),
    "read-one": Workload("read_one", 20),
    "commit": Workload("commit", 15),
    "transaction": Workload("transaction", 6),
    "job": Workload("job", 20),
    "jobs": Workload("jobs", 500),
    "result": Workload("result", 8),
    "results": Workload("results", 64),
    "flow": Workload("flow", 300),
    "kafka": Workload("kafka", 40, port="kafka"),
    "fanout": Workload("fanout", 4, port="amqp"),
    "lookup": Workload("lookup", 50, port="registry"),
    "readers": Workload("readers", 5, port="kafka"),
    "producers": Workload("producers", 1_500, partitions=1_000, port="kafka"),
    "send-3": Workload("send", 3_000, nodes=3, partitions=12),
    "lone-3": Workload("lone", 12, nodes=3, partitions=3),
    "catch-up": Workload("copy_small", 60_000, nodes=3, port="kafka"),
    "producers-3": Workload("producers", 1_500, nodes=3, partitions=1_000, port="kafka"),
}
