"""What is measured, and the goals."""

from __future__ import annotations

from typing import NamedTuple

from bench.fleet import Setup

#: The aborted transactions of the group `index`: in the log, and in the range of one read.
ABORTED = 100_000
ABORTED_IN_A_READ = 10


class Lane(NamedTuple):
    label: str
    #: The lanes of a group take turns, while the servers of other groups do not run.
    group: str
    #: Its module in `bench.drivers`, and whether that uses transactions.
    driver: str = ""
    transactional: bool = True
    system: str = "logd-kafka"
    #: Before each lone call.
    pause_ms: int = 0


LANES = {
    "confluent": Lane("confluent-kafka on logd, transactions", "copy", "copy_confluent"),
    "kafka": Lane(
        "confluent-kafka on Kafka, transactions", "copy", "copy_confluent", True, "kafka"
    ),
    "confluent-plain": Lane("confluent-kafka on logd, without", "copy", "copy_confluent", False),
    "copy": Lane("logd's client, transactions", "own copy", "copy_logd"),
    "copy-plain": Lane("logd's client, without", "own copy", "copy_logd", False),
    "transaction": Lane("a transaction of one record", "lone", "single_logd"),
    "send": Lane("`send_and_wait`", "lone", "single_logd", False),
    "transaction-paused": Lane("a transaction after 20 ms", "lone", "single_logd", pause_ms=20),
    "baseline-paused": Lane(
        "the same on the baseline", "lone", "single_logd", system="baseline-kafka", pause_ms=20
    ),
    "send-paused": Lane("`send_and_wait` after 20 ms", "lone", "single_logd", False, pause_ms=20),
    "relay": Lane("the relay, with a backlog", "outbox"),
    "row": Lane("a lone row, to a consumer", "outbox"),
    "aborted": Lane("all are short", "index"),
    "aborted-long": Lane("one lasts through the whole log", "index"),
}


class Goal(NamedTuple):
    """A bound on a figure of a lane, or on its ratio to the same figure of `peer`."""

    title: str
    lane: str
    figure: str
    bound: float
    peer: str = ""
    nodes: tuple[int, ...] = (1, 3)

    @property
    def is_lower_bound(self) -> bool:
        return self.figure == "rate"


GOALS = (
    Goal("confluent-kafka copying: times Kafka", "confluent", "rate", 1, "kafka"),
    Goal("confluent-kafka copying: times without", "confluent", "rate", 0.8, "confluent-plain"),
    Goal("logd's client copying: times without", "copy", "rate", 0.8, "copy-plain"),
    Goal("a lone transaction: times `send_and_wait`", "transaction", "p50", 4, "send", (3,)),
    Goal("the same after a pause", "transaction-paused", "p50", 4, "send-paused", (3,)),
    Goal("the relay: rows a second", "relay", "rate", 10_000),
    Goal("a lone row: median, ms", "row", "p50", 20),
    Goal("aborted transactions of a read: median, µs", "aborted", "us", 50),
    Goal("the same beside a long transaction: median, µs", "aborted-long", "us", 50),
)


class Run(NamedTuple):
    """A lane on so many nodes."""

    nodes: int
    lane: str

    @property
    def name(self) -> str:
        return f"{self.nodes} {self.lane}"

    @property
    def group(self) -> tuple[int, str]:
        return self.nodes, LANES[self.lane].group

    @classmethod
    def named(cls, name: str) -> Run:
        nodes, lane = name.split()
        return cls(int(nodes), lane)

    @property
    def setup(self) -> Setup:
        return Setup(LANES[self.lane].system, "default", self.nodes)
