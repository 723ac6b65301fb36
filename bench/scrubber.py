"""What the scrubber costs a producer: `python -m bench.scrubber`. It takes about two minutes.

Two clusters of three nodes hold the same old records. One never scrubs, and the other scrubs at the
default rate, with only 5 s between passes. A producer writes to each in turn, in bulk and then one
record at a time, while the other cluster is frozen. Each pair of rounds has the opposite order of
the one before it. The figure is the median of the losses within pairs; their range follows it.
"""

from __future__ import annotations

import os
import statistics
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

from logd_client import Producer

from bench.runner import parser_of
from tests.support.quorum import RealCluster

ROUND_S = 2.0
OLD_RECORDS = 64_000
VALUE = os.urandom(1_000)
#: A cluster that is frozen for two rounds must not notice it.
COMMON = {
    "LOGD__NODE__SESSION_MS": "60s",
    "LOGD__NODE__EVICTION": "false",
    "LOGD__REPLICATION__LAG_MS_MAX": "60s",
    "LOGD__RETENTION__CHECK__INTERVAL__MS": "1s",
}
SETTINGS = {"off": {"LOGD__SCRUB__BYTES_PER_SECOND": "0"}, "on": {"LOGD__SCRUB__INTERVAL_MS": "5s"}}
BOUNDED = {"retention.bytes": "64MiB", "segment.bytes": "32MiB", "file.delete.delay.ms": "0"}


def in_bulk(producer: Producer[Any, Any], topic: str = "new", count: int = 4_000) -> int:
    for _ in range(count):
        producer.send(topic, VALUE)
    producer.flush()
    return count


def one_at_a_time(producer: Producer[Any, Any]) -> int:
    producer.send_and_wait("new", VALUE)
    return 1


def rate_of(
    load: Callable[[Producer[Any, Any]], int], producer: Producer[Any, Any], seconds: float
) -> float:
    """Acknowledged records in a second."""
    began, count = time.monotonic(), 0
    while (taken := time.monotonic() - began) < seconds:
        count += load(producer)
    return count / taken


@contextmanager
def thawed(cluster: RealCluster) -> Iterator[None]:
    """Let a cluster run for the block, and freeze it afterwards."""
    for node in cluster.nodes.values():
        node.thaw()
    yield
    for node in cluster.nodes.values():
        node.freeze()


def measure(folder: Path, pairs: int) -> dict[str, dict[str, list[float]]]:
    """The rates of all rounds, by load and by the scrubber's state."""
    loads = {"in bulk": in_bulk, "one at a time": one_at_a_time}
    rates: dict[str, dict[str, list[float]]] = {load: {"off": [], "on": []} for load in loads}
    with ExitStack() as stack:
        clusters = []
        for state, settings in SETTINGS.items():
            (folder / state).mkdir()
            cluster = stack.enter_context(RealCluster(folder / state, settings=COMMON | settings))
            with thawed(cluster), cluster.admin() as admin, Producer(cluster.bootstrap) as producer:
                admin.create_topic("old")
                admin.create_topic("new", partitions=3, config=BOUNDED)
                in_bulk(producer, "old", OLD_RECORDS)
            clusters.append((state, cluster))
        for pair in range(pairs):
            for state, cluster in clusters[:: -1 if pair % 2 else 1]:
                with thawed(cluster), Producer(cluster.bootstrap) as producer:
                    rate_of(in_bulk, producer, ROUND_S / 2)
                    for name, load in loads.items():
                        rates[name][state].append(rate_of(load, producer, ROUND_S))
    return rates


def main() -> None:
    parser = parser_of("bench.scrubber", __doc__, rounds=10, out=False)
    parser.add_argument("--data-dir", type=Path, help="where the nodes put their data")
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory(dir=arguments.data_dir) as folder:
        rates = measure(Path(folder), arguments.rounds)
    for name, by_state in rates.items():
        off, on = by_state["off"], by_state["on"]
        losses = sorted(100 * (1 - after / before) for before, after in zip(off, on, strict=True))
        print(
            f"{name}: {statistics.median(off):.0f} -> {statistics.median(on):.0f} records/s, "
            f"{statistics.median(losses):+.1f} % lost ({losses[0]:+.0f} to {losses[-1]:+.0f}; "
            "goal: under 5 %)"
        )


if __name__ == "__main__":
    main()
