"""Fixtures of the client's tests."""

from __future__ import annotations

import pytest
from logd_wire import WireRecord, encode_batch

from tests.unit.client.facades import Facades
from tests.unit.client.fake_cluster import FakeCluster
from tests.unit.client.memory_group import MemoryGroup


@pytest.fixture
def logd() -> Facades:
    """The public classes against a cluster of one node, n1:7171, that answers at once."""
    return Facades(FakeCluster(latency_ms=0))


@pytest.fixture
def group(logd: Facades) -> MemoryGroup:
    """A coordinator, and a topic `t` of two partitions with 10 records each."""
    for log in logd.cluster.create("t", 2):
        log.append(encode_batch([WireRecord(n, 1_000 + n, b"k", b"%d" % n) for n in range(10)]))
    return MemoryGroup(logd.cluster, interval_ms=20)
