"""The topic and the producer of a run. Neither delays the end of a run that is interrupted."""

from __future__ import annotations

import os
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from typing import Any

from logd_client import Admin, Producer
from logd_wire.errors import LogdError, TimeoutError
from logd_wire.security_names import VARIABLES

from logd.cli.benchmark.workload import Workload

_CLEAN_UP_MS = 3_000


@contextmanager
def secured_by(options: Mapping[str, str]) -> Iterator[None]:
    """Inside, every client of this process and its children has exactly these security options."""
    before = {name: os.environ.pop(name) for name in VARIABLES if name in os.environ}
    os.environ.update({f"LOGD_{name.upper()}": value for name, value in options.items()})
    try:
        yield
    finally:
        for name in VARIABLES:
            os.environ.pop(name, None)
        os.environ.update(before)


@contextmanager
def own_topic(address: str, workload: Workload) -> Iterator[str]:
    """A topic for this run, deleted afterwards."""
    name = f"bench-{workload.kind}-{time.time_ns():x}"
    with Admin(address) as admin:
        admin.create_topic(name, partitions=workload.partitions)
    try:
        yield name
    finally:
        with suppress(LogdError), hasty_admin(address) as admin:
            admin.delete_topic(name)


def hasty_admin(address: str) -> Admin:
    """For cleaning up: gives up soon when the cluster is gone."""
    return Admin(address, request_timeout_ms=_CLEAN_UP_MS)


@contextmanager
def own_producer(address: str, workload: Workload) -> Iterator[Producer[Any, Any]]:
    """A producer that drops what the run has not flushed."""
    options: dict[str, Any] = {
        "acks": workload.acks.value_for_client,
        "batch_size": workload.batch_bytes,
        "compression_type": workload.compression,
        "enable_idempotence": workload.acks.value == "all",
    }
    producer = Producer(address, **options)
    try:
        yield producer
    finally:
        with suppress(TimeoutError, LogdError):
            producer.close(timeout=0)
