"""What a listing of all queues costs a producer: `python -m bench.listing`. About a minute.

A cluster has 1 000 durable queues. A pika producer sends 200 messages a second to one of them, and
waits for each confirmation. In every other turn, another process asks the producer's node for
`/api/queues` once a second. Each round has the opposite order of the one before it.
"""

from __future__ import annotations

import statistics
import tempfile
import time
import warnings
from concurrent.futures import ProcessPoolExecutor, ThreadPoolExecutor
from functools import partial
from multiprocessing import get_context
from pathlib import Path

import pika
from pika.adapters.blocking_connection import BlockingChannel

from bench.runner import at_least, parser_of
from tests.support.management import over_http
from tests.support.nodes import free_port
from tests.support.quorum import RealCluster, wait_for
from tools.processes import HOST

TURN_S = 3
MESSAGES_PER_S = 200
DECLARING_CONNECTIONS = 50


def declare(url: str, queues: int, first: int) -> None:
    with pika.BlockingConnection(pika.URLParameters(url)) as connection:
        channel = connection.channel()
        for number in range(first, queues, DECLARING_CONNECTIONS):
            channel.queue_declare(f"q{number}", durable=True)


def counted_queues(admin: str) -> int:
    status, queues = over_http(admin, "queues")
    return sum("messages" in each for each in queues) if status == 200 else 0


def list_each_second(admin: str, queues: int) -> list[float]:
    """How long each listing of a turn takes, in ms."""
    durations = []
    for _ in range(TURN_S):
        began = time.monotonic()
        if (counted := counted_queues(admin)) != queues:
            raise RuntimeError(f"a listing has the counts of {counted} of {queues} queues")
        durations.append(1000 * (time.monotonic() - began))
        time.sleep(max(began + 1 - time.monotonic(), 0))
    return durations


def produce(channel: BlockingChannel) -> list[float]:
    """The waits of one turn, in ms."""
    waits, end = [], time.monotonic() + TURN_S
    while (began := time.monotonic()) < end:
        channel.basic_publish("", "q0", bytes(100))
        waits.append(1000 * (time.monotonic() - began))
        time.sleep(max(began + 1 / MESSAGES_PER_S - time.monotonic(), 0))
    return waits


def measure(url: str, admin: str, queues: int, rounds: int) -> dict[str, list[float]]:
    with ThreadPoolExecutor(DECLARING_CONNECTIONS) as threads:
        list(threads.map(partial(declare, url, queues), range(DECLARING_CONNECTIONS)))
    wait_for("all queues are loaded", lambda: counted_queues(admin) == queues)
    alone, beside, listings = [], [], []
    with (
        ProcessPoolExecutor(1, get_context("spawn")) as lister,
        pika.BlockingConnection(pika.URLParameters(url)) as connection,
    ):
        channel = connection.channel()
        channel.confirm_delivery()
        lister.submit(counted_queues, admin).result()
        produce(channel)
        for turn in range(2 * rounds):
            if turn % 4 in (0, 3):
                alone += produce(channel)
            else:
                listing = lister.submit(list_each_second, admin, queues)
                beside += produce(channel)
                listings += listing.result()
    return {"wait without listings": alone, "wait with listings": beside, "a listing": listings}


def main() -> None:
    parser = parser_of("bench.listing", __doc__, rounds=4, out=False)
    parser.add_argument("--nodes", type=at_least(1), default=3, help="default: 3")
    parser.add_argument("--queues", type=at_least(1), default=1_000, help="default: 1000")
    parser.add_argument("--data-dir", type=Path, help="where the nodes put their data")
    arguments = parser.parse_args()
    warnings.filterwarnings("ignore", "BlockingConnection is deprecated")
    with tempfile.TemporaryDirectory(dir=arguments.data_dir) as folder:
        cluster, admin = RealCluster(Path(folder), arguments.nodes), f"{HOST}:{free_port()}"
        node = cluster.nodes[1].with_amqp()
        node.set("LOGD__LISTENERS__ADMIN", admin)
        with cluster:
            results = measure(f"amqp://{node.amqp}", admin, arguments.queues, arguments.rounds)
    print("| ms | Median | p99 | Longest | Samples |\n| --- | --- | --- | --- | --- |")
    for name, values in results.items():
        cuts = statistics.quantiles(values, n=100, method="inclusive")
        print(f"| {name} | {cuts[49]:.1f} | {cuts[98]:.1f} | {max(values):.1f} | {len(values)} |")


if __name__ == "__main__":
    main()
