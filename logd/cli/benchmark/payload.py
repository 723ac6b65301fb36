"""One encoded batch as the producer would send it."""

from __future__ import annotations

import itertools

from logd_wire import BatchBuilder, Compression
from logd_wire.platform.clock import wall_ms

from logd.cli.benchmark.workload import Workload


def full_batch(workload: Workload) -> tuple[bytes, int]:
    """A batch filled to the workload's batch size, and how many records it holds."""
    builder = BatchBuilder(
        compression=Compression.parse(workload.compression), bytes_max=workload.batch_bytes
    )
    value = workload.value()
    now_ms = wall_ms()
    for key in itertools.cycle(workload.keys()):
        if builder.append(now_ms, key, value) < 0:
            break
    return bytes(builder.build()), builder.count
