"""What a producer loses beside `--every 10s`, with node, command and MinIO on its machine.

Each turn lasts one interval, so it holds one run, which copies a whole turn's records. For the
turns without a backup the command is frozen, and the producer writes to a topic that is deleted
before the command goes on. Each pair of turns has the opposite order of the one before it.
"""

from __future__ import annotations

import os
import signal
import statistics
import time
from pathlib import Path

from logd_client import Producer

from logd.backups.folder import Folder
from tests.support.continuous_backup import BackupProcess
from tests.support.nodes import environment
from tests.support.quorum import RealCluster, wait_for
from tests.support.s3 import minio

EVERY_S = 10
#: A turn ends just before the next run, so that the command is frozen while it is idle.
TURN_S = EVERY_S - 0.2
#: The records between two waits for acknowledgements, and the bytes of each.
LOADS = {"single": (1, 1_000), "batches": (100, 100), "bulk": (4_000, 1_000)}


def produce(cluster: RealCluster, topic: str, load: str) -> float:
    """Acknowledged records in a second, over one turn."""
    at_once, size = LOADS[load]
    value, count = os.urandom(size), 0
    with Producer(cluster.bootstrap) as producer:
        began = time.monotonic()
        while (taken := time.monotonic() - began) < TURN_S:
            for _ in range(at_once):
                producer.send(topic, value)
            producer.flush()
            count += at_once
    return count / taken


def report(folder: Path, load: str, partitions: int, pairs: int) -> None:
    alone, beside = [], []
    with minio(folder / "s3") as s3, RealCluster(folder, 1) as cluster, cluster.admin() as admin:
        admin.create_topic("saved", partitions=partitions)
        environ = environment(**s3.env, LOGD_BOOTSTRAP=cluster.bootstrap)
        with BackupProcess(s3.url(), f"{EVERY_S}s", environ, folder / "backup.log") as backup:
            wait_for("the first run is complete", lambda: backup.metric("completed_runs_total") > 0)
            backup.process.send_signal(signal.SIGSTOP)
            produce(cluster, "saved", load)
            for turn in range(2 * pairs):
                if turn % 4 in (0, 3):
                    backup.process.send_signal(signal.SIGCONT)
                    beside.append(produce(cluster, "saved", load))
                    continue
                backup.process.send_signal(signal.SIGSTOP)
                admin.create_topic("other", partitions=partitions)
                alone.append(produce(cluster, "other", load))
                admin.delete_topic("other")
            backup.check_alive()
        newest = Folder(s3.store()).load()
    losses = sorted(100 * (1 - after / before) for before, after in zip(alone, beside, strict=True))
    print(
        f"{load}: {statistics.median(alone):.0f} -> {statistics.median(beside):.0f} records/s, "
        f"{statistics.median(losses):+.1f} % lost ({losses[0]:+.0f} to {losses[-1]:+.0f}; "
        f"goal: under 10 %); {newest.number - 1} runs in {pairs} turns saved "
        f"{newest.size / 1e6:.0f} MB"
    )
