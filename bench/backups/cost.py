"""What adding 1 MB costs a new process, counted on the wire between it and MinIO."""

from __future__ import annotations

import contextlib
import os
import re
import select
import socket
import socketserver
import subprocess
import sys
import threading
import time
from collections.abc import Iterator
from pathlib import Path
from typing import NamedTuple

from logd_client import Producer

from logd.backups.folder import Folder
from tests.support.nodes import environment
from tests.support.quorum import LONG_SESSIONS, LOOPBACK, RealCluster
from tests.support.s3 import Server, minio, variables

MANY_BACKUPS = 100
#: Enough runs for each partition to have one merge.
RUNS = 8
_VALUE = os.urandom(50_000)


class Cost(NamedTuple):
    requests: float
    megabytes: float
    peak_mib: float


@contextlib.contextmanager
def counting_proxy(port: int) -> Iterator[tuple[int, list[tuple[int, int]]]]:
    """Yields its port, and a list that gets the requests and bytes of each piece that passes."""
    pieces = []

    class Relay(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            with socket.create_connection((LOOPBACK, port)) as server, contextlib.suppress(OSError):
                other = {self.request: server, server: self.request}
                while data := (source := select.select(list(other), [], [])[0][0]).recv(2**20):
                    pieces.append((data.count(b" HTTP/1.1\r\n"), len(data)))
                    other[source].sendall(data)

    with socketserver.ThreadingTCPServer((LOOPBACK, 0), Relay) as proxy:
        threading.Thread(target=proxy.serve_forever, args=(0.02,)).start()
        try:
            yield proxy.server_address[1], pieces
        finally:
            proxy.shutdown()


def create(cluster: RealCluster, s3: Server, *options: str) -> Cost:
    words = ["backup", "create", s3.url(), "-b", cluster.bootstrap, *options]
    peak_kib = 0
    with (
        counting_proxy(int(s3.env["AWS_ENDPOINT_URL"].rpartition(":")[2])) as (port, pieces),
        subprocess.Popen(
            [sys.executable, "-m", "logd", *words],
            env=environment(**variables(port)),
            stdout=subprocess.DEVNULL,
            stderr=subprocess.PIPE,
        ) as child,
    ):
        while child.poll() is None:
            if found := re.search(r"VmHWM:\s+(\d+)", Path(f"/proc/{child.pid}/status").read_text()):
                peak_kib = int(found[1])
            time.sleep(0.02)
        if child.returncode:
            raise RuntimeError(child.communicate()[1].decode())
    requests, size = map(sum, zip(*pieces, strict=True))
    return Cost(requests, size / 1e6, peak_kib / 1024)


def measure(
    cluster: RealCluster, s3: Server, megabytes: int, partitions: int
) -> Iterator[tuple[str, Cost]]:
    """Grow the backup by `megabytes`, and then by 1 MB at a time."""

    def add(megabytes: int, *options: str) -> Cost:
        with Producer(cluster.bootstrap) as producer:
            for number in range(megabytes * 10**6 // len(_VALUE)):
                producer.send("t", _VALUE, partition=number % partitions)
        return create(cluster, s3, *options)

    yield "growing to this size", add(megabytes, "--keep", "1")
    yield "1 MB", add(1)
    folder, keep = Folder(s3.store()), ("--keep", str(MANY_BACKUPS))
    newest = folder.load()
    for more in range(1, MANY_BACKUPS):
        folder.commit(newest._replace(number=newest.number + more))
    yield f"1 MB, {MANY_BACKUPS} backups kept", add(1, *keep)
    requests, sizes, peaks = zip(*(add(1, *keep) for _ in range(RUNS)), strict=True)
    mean = Cost(sum(requests) / RUNS, sum(sizes) / RUNS, max(peaks))
    yield f"the same, mean of {RUNS} runs with their merges", mean
    folder.store.delete(["pruning.json"])
    yield "the same, with a sweep", add(1, *keep)


def report(folder: Path, megabytes: int, partitions: int) -> None:
    print("| Backup, MB | Run | Requests | MB | Peak MiB |\n| --- | --- | --- | --- | --- |")
    with minio(folder / "s3") as s3, RealCluster(folder, 1, settings=LONG_SESSIONS) as cluster:
        cluster.ask(lambda admin: admin.create_topic("t", partitions=partitions))
        for before, size in ((0, megabytes), (megabytes, 10 * megabytes)):
            for name, cost in measure(cluster, s3, size - before, partitions):
                figures = f"{cost.requests:.0f} | {cost.megabytes:.2f} | {cost.peak_mib:.0f}"
                print(f"| {size} | {name} | {figures} |", flush=True)
