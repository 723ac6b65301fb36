"""Members that read until nothing comes: when they end, what they commit, what they warn of."""

from __future__ import annotations

import asyncio
import time
from typing import Any

import pytest
from logd_client import on_error
from logd_wire import WireRecord, encode_batch, filter_batch
from logd_wire.errors import DataLossError

from tests.unit.client.facades import DEFAULTS, Facades, comes_true, member
from tests.unit.client.memory_group import MemoryGroup, MemoryMember

BOTH = {("t", 0), ("t", 1)}
WAYS = ["run", "for", "async run", "async for"]


def job(logd: Facades, way: str, policy: Any = None, **options: Any) -> list[Any]:
    """The records that a member gets of `t` before its timeout."""
    options = {**DEFAULTS, "consumer_timeout_ms": 150, **options}
    seen: list[Any] = []

    async def main() -> None:
        async with logd.AsyncConsumer("t", **options) as consumer:
            if way == "async run":
                await consumer.run(seen.append, on_error=policy)
            else:
                seen.extend([record async for record in consumer])

    if way.startswith("async"):
        asyncio.run(main())
        return seen
    with logd.Consumer("t", **options) as consumer:
        if way == "run":
            consumer.run(seen.append, on_error=policy)
        else:
            seen.extend(consumer)
    return seen


def add_killed_member(group: MemoryGroup, session_left_s: float) -> None:
    group.members["killed"] = MemoryMember(
        "killed",
        session_s=1 + session_left_s,
        epoch=1,
        topics=("t",),
        owned=set(BOTH),
        heard_s=time.monotonic() - 1,
    )


@pytest.mark.parametrize("way", WAYS)
def test_a_job_waits_for_the_partitions_of_a_killed_member(
    logd: Facades, group: MemoryGroup, way: str
) -> None:
    if way.endswith("run"):
        # With one partition, the new member is not even promised any.
        del logd.cluster.topics["t"][1]
    else:
        group.wanted = {"killed": set(), "m1": set(BOTH)}
    add_killed_member(group, 0.3)
    assert len(job(logd, way)) == 10 * len(logd.cluster.topics["t"])


def test_a_spare_member_ends_without_partitions(
    logd: Facades, group: MemoryGroup, caplog: pytest.LogCaptureFixture
) -> None:
    group.wanted = {"m1": set(BOTH), "m2": set()}
    with member(logd) as first:
        first.subscribe(["t"])
        assert comes_true(first.assignment)
        assert job(logd, "run", session_timeout_ms=5_000, rebalance_timeout_ms=1) == []
    assert "waiting for partitions" not in caplog.text


def test_the_wait_for_partitions_is_bounded_and_its_end_is_logged(
    logd: Facades, group: MemoryGroup, caplog: pytest.LogCaptureFixture
) -> None:
    add_killed_member(group, 60)
    assert job(logd, "for", session_timeout_ms=100, rebalance_timeout_ms=1) == []
    assert "waiting for partitions" in caplog.text


def test_wakeup_ends_the_wait_for_partitions(logd: Facades, group: MemoryGroup) -> None:
    add_killed_member(group, 10)
    with logd.Consumer("t", **DEFAULTS, consumer_timeout_ms=1) as consumer:
        group.refuse = lambda call: consumer.wakeup() if "Describe" in str(type(call)) else None
        assert list(consumer) == []
        assert "killed" in group.members


def add_compacted_tail(logd: Facades) -> None:
    batch = encode_batch([WireRecord(n, 1_000, b"k", None) for n in range(2)])
    for log in logd.cluster.topics["t"]:
        log.append(batch)
        log.batches[-1] = filter_batch(log.batches[-1], 0, lambda *_: False)


@pytest.mark.parametrize("way", ["run", "for"])
def test_a_tail_without_records_is_committed(logd: Facades, group: MemoryGroup, way: str) -> None:
    add_compacted_tail(logd)
    group.committed["t", 0] = 10
    assert len(job(logd, way)) == 10
    assert group.committed == dict.fromkeys(BOTH, 12)


def test_a_lost_tail_that_is_skipped_is_committed(logd: Facades, group: MemoryGroup) -> None:
    group.committed.update(dict.fromkeys(BOTH, 3))
    lost = DataLossError("lost", next_offset=10)
    logd.cluster.read_error = lambda *where: lost if where[-1] < 10 else None
    assert job(logd, "for", on_corrupt="skip") == []
    assert group.committed == dict.fromkeys(BOTH, 10)


def test_a_gap_does_not_finish_the_records_before_it(logd: Facades, group: MemoryGroup) -> None:
    add_compacted_tail(logd)
    # A batch that begins below the position is decoded apart from the empty one behind it.
    group.committed.update(dict.fromkeys(BOTH, 3))
    with logd.Consumer("t", **DEFAULTS) as consumer:
        assert consumer.getmany(timeout=5)
    assert group.committed == dict.fromkeys(BOTH, 3)


@pytest.mark.parametrize(("way", "topic"), [("run", "t"), ("run", "gone"), ("async run", "gone")])
def test_a_missing_dead_letter_topic_is_logged_before_it_is_needed(
    logd: Facades, group: MemoryGroup, caplog: pytest.LogCaptureFixture, way: str, topic: str
) -> None:
    assert len(job(logd, way, on_error.retry(1, then=on_error.dead_letter(topic)))) == 20
    assert (f"logd topic create {topic}" in caplog.text) == (topic == "gone")
