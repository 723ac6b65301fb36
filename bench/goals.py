"""What the project asks of itself, as ratios within one session."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass

from bench.figures import Document, figures_of

GOAL_HEADS = ("Goal", "asked", "measured", "our CPU, µs", "their CPU, µs", "")


@dataclass(frozen=True)
class Goal:
    """A median over another one, or (without `other`) a figure by itself.

    `figure` is `records_per_second`, or a percentile of `latency_ms` such as `p99`.
    """

    text: str
    group: str
    phase: str
    lane: str
    other: str
    limit: float
    at_least: bool = True
    figure: str = "records_per_second"

    def measure(self, documents: Sequence[Document]) -> float | None:
        """The ratio; None when one side was not measured."""
        ours = self._median(documents, self.lane)
        if not self.other:
            return ours
        theirs = self._median(documents, self.other)
        return ours / theirs if ours is not None and theirs else None

    def met(self, ratio: float) -> bool:
        return ratio >= self.limit if self.at_least else ratio <= self.limit

    def row(self, documents: Sequence[Document]) -> list[str]:
        """The cells below GOAL_HEADS."""
        asked = f"{'at least' if self.at_least else 'at most'} {self.limit:g}"
        ratio = self.measure(documents)
        if ratio is None:
            return [self.text, asked, "not measured", "", "", ""]
        lanes = figures_of(documents, self.group, self.phase)
        costs = (lanes[name].cpu if name else "" for name in (self.lane, self.other))
        return [self.text, asked, f"{ratio:.2f}", *costs, "met" if self.met(ratio) else "not met"]

    def _median(self, documents: Sequence[Document], lane: str) -> float | None:
        found = figures_of(documents, self.group, self.phase).get(lane)
        if found is None:
            return None
        return found.rate if self.figure == "records_per_second" else found.latency_ms(self.figure)


def _rate(text: str, lanes: tuple[str, str, str], limit: float, *, group: str = "unsynced") -> Goal:
    """`lanes`: the phase, our lane, the other one."""
    phase, lane, other = lanes
    return Goal(text, group, phase, lane, other, limit)


#: Our call and confluent-kafka's of the same kind, and the ratio asked on everyday records.
_LIKE_WITH_LIKE = (
    ("send / produce", ("send", "logd-each", "confluent"), 1.5),
    ("asyncio send / produce", ("send", "logd-aio", "confluent"), 1.5),
    ("send_many / produce", ("send", "logd-bulk", "confluent"), 2.5),
    ("iteration / poll", ("read", "logd-each", "confluent-each"), 1.5),
    ("getmany / consume", ("read", "logd-bulk", "confluent"), 2),
)
_WITH_BASELINE = (
    ("send", ("send", "logd-each", "baseline-each")),
    ("send_many", ("send", "logd-bulk", "baseline-bulk")),
    ("iteration", ("read", "logd-each", "baseline-each")),
    ("getmany", ("read", "logd-bulk", "baseline-bulk")),
)

_ON_BOTH_SERVERS = (
    "everyday",
    "everyday-3-nodes",
    "keys-100",
    "unsynced",
    "1-KiB",
    "synced",
    "unsynced-3-nodes",
    "synced-3-nodes",
)

GOALS = (
    _rate(
        "everyday reading by a group / Kafka",
        ("read", "logd-each", "confluent-each"),
        3,
        group="everyday",
    ),
    *(
        _rate(f"{group}: {text}", lanes, limit, group=group)
        for group in ("everyday", "everyday-3-nodes")
        for text, lanes, limit in _LIKE_WITH_LIKE
    ),
    *(
        _rate(f"keys-100: {text}", lanes, 1.2, group="keys-100")
        for text, lanes, _ in _LIKE_WITH_LIKE
        if "logd-aio" not in lanes
    ),
    *(
        _rate(f"{group}: {text} / baseline", lanes, 1, group=group)
        for group in ("everyday", "unsynced", "1-KiB", "synced-3-nodes")
        for text, lanes in _WITH_BASELINE
    ),
    *(
        Goal(
            f"end to end, {name} / baseline",
            "end-to-end",
            "read",
            "logd-each",
            "baseline-each",
            1,
            at_least=False,
            figure=name,
        )
        for name in ("p50", "p99")
    ),
    *(
        _rate(
            f"{group}: {call} on logd / on Kafka",
            (phase, "confluent-logd", "confluent"),
            1,
            group=group,
        )
        for group in _ON_BOTH_SERVERS
        for phase, call in (("send", "produce"), ("read", "consume"))
    ),
    Goal(
        "end to end, p50 of confluent-kafka on logd / on Kafka",
        "end-to-end",
        "read",
        "confluent-logd",
        "confluent",
        1,
        at_least=False,
        figure="p50",
    ),
    *(
        _rate(f"{group}: {call} / plaintext", (phase, "logd-tls", "logd-bulk"), limit, group=group)
        for group, limit in (("tls-100-B", 0.85), ("tls-1-KiB", 0.75))
        for phase, call in (("send", "send_many"), ("read", "getmany"))
    ),
    _rate("send_many / RabbitMQ streams", ("send", "logd-bulk", "rabbit-stream"), 6),
    _rate("send_many / confluent-kafka", ("send", "logd-bulk", "confluent"), 2),
    _rate("send / RabbitMQ streams", ("send", "logd-each", "rabbit-stream"), 3),
    _rate("send / RabbitMQ streams' send", ("send", "logd-each", "rabbit-stream-each"), 3),
    _rate("send / confluent-kafka", ("send", "logd-each", "confluent"), 1),
    _rate("getmany / RabbitMQ streams", ("read", "logd-bulk", "rabbit-stream"), 4),
    _rate("getmany / confluent-kafka", ("read", "logd-bulk", "confluent"), 2),
    _rate("iteration / RabbitMQ streams", ("read", "logd-each", "rabbit-stream"), 1.5),
    _rate("send_many / sketch, 100 B", ("send", "logd-bulk", "sketch"), 0.6),
    _rate("getmany / sketch, 100 B", ("read", "logd-bulk", "sketch"), 0.6),
    _rate("send_many / sketch, 1 KiB", ("send", "logd-bulk", "sketch"), 0.7, group="1-KiB"),
    _rate("getmany / sketch, 1 KiB", ("read", "logd-bulk", "sketch"), 0.7, group="1-KiB"),
    _rate(
        "send_many / Kafka, three nodes, synced",
        ("send", "logd-bulk", "confluent"),
        2,
        group="synced-3-nodes",
    ),
    Goal(
        "p99 of acknowledgements / Kafka's, three nodes, synced, a quarter of the maximum",
        "synced-3-nodes-paced",
        "send",
        "logd-each",
        "confluent",
        1,
        at_least=False,
        figure="p99",
    ),
    *(
        Goal(
            f"end to end at 1 000 records a second, {name}, ms",
            "end-to-end",
            "read",
            "logd-each",
            "",
            limit,
            at_least=False,
            figure=name,
        )
        for name, limit in (("p50", 2), ("p99", 10))
    ),
    *(
        Goal(
            f"end to end, p99 / {word}",
            "end-to-end",
            "read",
            "logd-each",
            other,
            1,
            at_least=False,
            figure="p99",
        )
        for other, word in (("confluent", "Kafka's"), ("rabbit-stream", "RabbitMQ streams'"))
    ),
)
