"""Three real nodes at three times their capacity, from hundreds of connections on all ports.

CI runs two seconds beside other tests, and so with long sessions and no bound on waits.
OVERLOAD_SECONDS in the environment shortens the long test.
"""

from __future__ import annotations

import asyncio
import os
import re
import shutil
import time
from contextlib import closing, contextmanager

import pytest
from logd_wire.limits import MIB

from bench.crowd.amqp_links import queues_of
from bench.crowd.load import Crowd, Values
from bench.crowd.topics import Topics
from bench.crowd.writers import PORTS, add_writers
from bench.runs import Running
from tests.acceptance.bystanders import standing_by
from tests.support.needs import need_linux
from tests.support.path_counter import FIGURE, compiled_batches, tail_figures
from tests.support.quorum import LONG_SESSIONS, PATIENCE_S, RealCluster, wait_for
from tools.processes import Processes

pytestmark = [pytest.mark.acceptance, pytest.mark.unforked]

SECONDS = float(os.environ.get("OVERLOAD_SECONDS", "600"))
CONNECTIONS = {"kafka": 51, "idempotent": 51, "grpc": 99, "amqp": 99}
PARTITIONS = 6
#: The defaults of `limits.produce_bytes` and `limits.fetch_bytes` together.
BUDGETS_MIB = 128
RECOVERY_S = 5
LIGHT_RATE = 200
_FENCED = re.compile(".*(?:is fenced|is evicted|is out of service).*")


class Overload:
    """Raw connections with lone records, each with up to `window` of them unanswered."""

    def __init__(self, cluster, crowd, record_figure, window):
        self._cluster, self._crowd, self._record = cluster, crowd, record_figure
        self._nodes = nodes = list(cluster.nodes.values())
        addresses = [f"{node.kafka}:{node.amqp.rpartition(':')[2]}" for node in nodes]
        server = Running(Processes(cluster.folder), ",".join(addresses))
        server.processes.grpc_address = cluster.bootstrap
        topics, values = Topics(server), Values(16, 200)
        self._places = {port: topics.places(port, "flood", PARTITIONS) for port in PORTS}
        for kind, count in CONNECTIONS.items():
            places = self._places[kind if kind in PORTS else "kafka"]
            add_writers(crowd, kind, places, count, values, window=window)
        crowd.connect()
        self._idle_bytes = [node.memory_bytes() for node in nodes]
        self._before = self._partitions()
        self._log_starts = [len(node.log_path.read_text()) for node in nodes]
        self._errors = []

    def light_waits(self, when):
        acks = self._crowd.offer(LIGHT_RATE, 2).acks
        waits = acks.quantiles_ms(50, 95)
        self._record(f"light load {when}: median; p95, ms", "{p50:.1f}; {p95:.1f}".format(**waits))
        self._errors += acks.errors.items()
        return waits

    def capacity(self, seconds):
        """Answers a second while every window is full."""
        begin, before = time.monotonic(), self._crowd.acknowledged
        self._errors += self._crowd.flood(lambda: time.monotonic() > begin + seconds).errors.items()
        assert self._crowd.drain(PATIENCE_S)
        rate = (self._crowd.acknowledged - before) / (time.monotonic() - begin)
        self._record("capacity, requests a second", round(rate))
        return rate

    def offer(self, rate, seconds):
        """Returns the answers a second. What finds no room in its window for 3 s is not sent."""
        end = time.monotonic() + seconds
        acks = self._crowd.offer(rate, seconds, until=lambda: time.monotonic() > end).acks
        self._errors += acks.errors.items()
        self._record("seconds of overload", round(seconds))
        self._record("offered, requests a second", round(rate))
        self._record("answered, requests a second", round(acks.per_second(seconds)))
        return acks.per_second(seconds)

    def _partitions(self):
        names = [self._places[port][0].topic for port in ("kafka", "grpc")]
        topics = self._cluster.ask(lambda admin: admin.describe_topics(names, copies=True))
        return [partition for topic in topics for partition in topic.partitions]

    def _stored(self):
        with self._cluster.admin() as admin:
            queues = [name for place in self._places["amqp"] for name in queues_of(place)]
            messages = sum(admin.queue(name).counts().waiting for name in queues)
        return messages + sum(partition.end_offset for partition in self._partitions())

    def _are_replicas_whole(self):
        return all(
            len(each.isr) == 3
            and [copy.size_bytes for copy in each.copies] == [each.size_bytes] * 3
            for each in self._partitions()
        )

    def judge(self):
        """Every request that was sent is answered once, so the counts must agree exactly."""
        crowd, nodes = self._crowd, self._nodes
        is_drained = crowd.drain(PATIENCE_S)
        logs = "".join(
            node.log_path.read_text()[start:]
            for node, start in zip(nodes, self._log_starts, strict=True)
        )
        growth = max(
            node.memory_bytes(peak=True) - idle
            for node, idle in zip(nodes, self._idle_bytes, strict=True)
        )
        pairs = zip(self._partitions(), self._before, strict=True)
        changes = sum(after.partition_epoch - before.partition_epoch for after, before in pairs)
        self._record("records acknowledged", crowd.acknowledged)
        self._record("records stored", stored := self._stored())
        self._record(FIGURE, compiled_batches(*nodes))
        self._record("tails", tail_figures(*nodes))
        self._record("changes of leaders or in-sync sets", changes)
        self._record("evictions", logs.count("is evicted"))
        self._record("largest growth of a node's memory, MiB", growth // MIB)
        assert _FENCED.findall(logs) == []
        assert "Traceback" not in logs
        assert (self._errors, crowd.losses, is_drained) == ([], [], True)
        assert stored == crowd.acknowledged > 0
        assert growth <= BUDGETS_MIB * MIB
        wait_for("every replica has all records", self._are_replicas_whole)


@contextmanager
def three_nodes(folder, settings):
    cluster = RealCluster(folder, settings=settings)
    for node in cluster.nodes.values():
        node.with_kafka().with_amqp().with_metrics()
    with cluster:
        yield cluster
    # pytest keeps the folders of its last runs, and these hold gigabytes.
    for node in cluster.nodes.values():
        shutil.rmtree(node.data_dir)


async def beside_bystanders(cluster, load, record_figure, session_ms):
    async with standing_by(cluster, session_ms) as bystanders:
        with closing(Crowd()) as crowd:
            result = await asyncio.to_thread(load, crowd)
        record_figure("a bystander's slowest send, ms", round(1e3 * bystanders.slowest_send_s))
        await bystanders.finish()
    return result


def test_a_short_overload_refuses_and_loses_nothing(tmp_path, record_figure):
    need_linux("epoll")

    def load(crowd):
        overload = Overload(cluster, crowd, record_figure, window=5)
        overload.offer(3 * overload.capacity(0.5), 2)
        overload.judge()

    settings = LONG_SESSIONS | {"LOGD__REPLICATION__LAG_MS_MAX": "30s"}
    with three_nodes(tmp_path, settings) as cluster:
        asyncio.run(beside_bystanders(cluster, load, record_figure, session_ms=15_000))


@pytest.mark.long
@pytest.mark.timeout(SECONDS + 300)
def test_ten_minutes_at_three_times_the_capacity(tmp_path, record_figure):
    need_linux("epoll")

    def load(crowd):
        overload = Overload(cluster, crowd, record_figure, window=32)
        before = overload.light_waits("before")
        capacity = overload.capacity(min(SECONDS / 5, 10))
        answered = overload.offer(3 * capacity, SECONDS)
        crowd.serve(RECOVERY_S)
        after = overload.light_waits(f"{RECOVERY_S} s after")
        overload.judge()
        return answered / capacity, before, after

    with three_nodes(tmp_path, {}) as cluster:
        share, before, after = asyncio.run(beside_bystanders(cluster, load, record_figure, 3_000))
    assert share < 2, "the capacity was measured too low for an overload"
    assert after["p50"] <= 2 * before["p50"]
    assert after["p95"] <= max(2 * before["p95"], 20)
