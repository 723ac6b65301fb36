"""Three nodes whose bucket is 50 ms away, and the clients that load them."""

from __future__ import annotations

import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from logd_client import Admin, Consumer, PartitionInfo, Producer, TopicPartition
from logd_wire.limits import KIB, MIB

from tests.support import s3
from tests.support.probes import Probes
from tests.support.quorum import LONG_SESSIONS, RealCluster, cpu_seconds, wait_for

DELAY_S = 0.05
RECORD_BYTES = KIB
LOCAL_BYTES = 128 * MIB
CACHE_BYTES, FETCH_BYTES = 128 * MIB, 64 * MIB
PLAIN, TIERED = "plain", "tiered"
_PATIENCE_S = 600
_SETTINGS = {
    "LOGD__NODE__EVICTION": "false",
    "LOGD__SCRUB__BYTES_PER_SECOND": "0",
    "LOGD__TIER__CACHE_BYTES": str(CACHE_BYTES),
    "LOGD__LIMITS__FETCH_BYTES": str(FETCH_BYTES),
    "LOGD__TOPIC_DEFAULTS__FILE__DELETE__DELAY__MS": "1s",
}


class Rig:
    """Both topics have one partition, whose only replica is on node 1 unless it is `placed`."""

    def __init__(self, cluster: RealCluster, admin: Admin, server_pid: int) -> None:
        self.cluster, self.admin, self._server_pid = cluster, admin, server_pid
        self.node = cluster.nodes[1]
        self.metric: Callable[[str], float] = Probes(self.node.admin_address).metric
        tiered = {"remote.storage.enable": "true", "local.retention.bytes": str(LOCAL_BYTES)}
        for name, config in ((PLAIN, {}), (TIERED, tiered)):
            admin.create_topic(name, partitions=1, replication_factor=1, config=config)
            self.place(name, 1)

    def state(self, name: str = TIERED) -> PartitionInfo:
        return self.admin.describe_topic(name).partitions[0]

    def place(self, name: str, *nodes: int) -> None:
        self.admin.reassign_partitions({(name, 0): list(nodes)})
        self.wait_in_sync(name, *nodes)

    def wait_in_sync(self, name: str, *nodes: int) -> None:
        def is_done() -> bool:
            state = self.state(name)
            return {*state.isr} == {*nodes} and not state.target and state.leader == nodes[0]

        wait_for(f"{name} is on {nodes}", is_done, _PATIENCE_S)

    def set_server_nice(self, nice: int) -> None:
        """Linux may share the processors between sessions first, and each node has its own."""
        for thread in os.listdir(f"/proc/{self._server_pid}/task"):
            with suppress(ProcessLookupError):
                os.setpriority(os.PRIO_PROCESS, int(thread), nice)
        if (session := Path(f"/proc/{self._server_pid}/autogroup")).exists():
            session.write_text(str(nice))

    def produce(self, name: str, size: int) -> tuple[float, float]:
        """Bytes a second until the last acknowledgement, and the node's CPU seconds until idle."""
        values = [os.urandom(RECORD_BYTES) for _ in range(1_024)]
        cpu_s, began = cpu_seconds(self.node), time.perf_counter()
        with Producer(self.node.address, linger_ms=5, batch_size=256 * KIB) as producer:
            for _ in range(size // RECORD_BYTES // len(values)):
                for value in values:
                    producer.send(name, value)
            producer.flush()
            rate = size / (time.perf_counter() - began)
        self.uploaded_bytes = self.metric("logd_tier_uploaded_bytes_total")
        if name == TIERED:
            wait_for("the uploads catch up", self._has_caught_up, _PATIENCE_S)
        return rate, cpu_seconds(self.node) - cpu_s

    def _has_caught_up(self) -> bool:
        return self.state().size_bytes <= LOCAL_BYTES + 80 * MIB

    def wait_idle(self) -> None:
        """Wait until a node that has started has claimed its tier, and has nothing to upload."""
        counts = [self.metric("logd_tier_requests_total")]
        while not counts[-1] or len({*counts[-3:]}) > 1 or len(counts) < 3:
            time.sleep(1)
            counts.append(self.metric("logd_tier_requests_total"))

    def replay(self, name: str, offsets: range) -> float:
        """Bytes a second."""
        place, left = TopicPartition(name, 0), len(offsets)
        with Consumer(bootstrap_servers=self.node.address) as consumer:
            consumer.assign([place])
            consumer.seek(place, offsets.start)
            began = time.perf_counter()
            while left > 0:
                records = consumer.getmany(timeout=30, max_records=10_000).get(place)
                assert records, f"{name} stalls with {left} records left"
                left -= len(records)
            return len(offsets) * RECORD_BYTES / (time.perf_counter() - began)


@contextmanager
def running(folder: Path) -> Iterator[Rig]:
    with ExitStack() as stack:
        server = stack.enter_context(s3.minio(folder / "s3", start_new_session=True))
        command = [sys.executable, "-m", "bench.tier.distance", str(server.port), str(DELAY_S)]
        proxy = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
        stack.callback(proxy.kill)
        assert proxy.stdout is not None
        variables = s3.variables(int(proxy.stdout.readline()))
        tier = {"LOGD__TIER__LOCATION": server.url("tier")}
        cluster = RealCluster(folder, settings=_SETTINGS | LONG_SESSIONS | variables | tier)
        cluster.nodes[1].with_metrics()
        stack.enter_context(cluster)
        yield Rig(cluster, stack.enter_context(cluster.admin()), server.process.pid)
