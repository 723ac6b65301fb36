"""Passes of many turns on a whole node: beside trims, restarts, other logs and a tight disk."""

import asyncio
import logging
import random
from dataclasses import replace

import pytest

from logd.runtime.compaction.cleaning_pass import InlineWorker
from logd.testing import run
from tests.integration.backup.rig import stored
from tests.integration.runtime.damaging import damage

KIB = 1024
RESERVE = 8 << 20
SETTINGS = {
    "log.cleaner.backoff.ms": "1s",
    "log.cleaner.io.max.bytes.per.second": "32KiB",
    "disk.free_bytes_min": str(RESERVE),
    "disk.journal_bytes": "0",
}
#: Half of the records are outdated, evenly spread.
PAIRS = [n // 2 for n in range(200)]


@pytest.fixture(autouse=True)
def throttled(monkeypatch):
    """Steps take their time, as in the child process."""
    step = InlineWorker.step

    async def slow_step(worker, limits):
        result = await step(worker, limits)
        await asyncio.sleep(result.io_bytes / (32 * KIB))
        return result

    monkeypatch.setattr(InlineWorker, "step", slow_step)


async def write(cluster, topic, keys, size=4000):
    async with cluster.producer() as producer:
        for key in keys:
            await producer.send_and_wait(topic, bytes(size), key=b"%d" % key)


async def fill(cluster, topic="t", keys=PAIRS):
    await cluster.create_topic(topic, config={"segment.bytes": "16KiB"})
    await write(cluster, topic, keys)


async def switch_on(cluster, topic="t", **more):
    await cluster.admin().alter_topic_config(topic, {"cleanup.policy": "compact,delete", **more})


async def offsets(cluster, topic="t"):
    found = []
    async with cluster.consumer(topic, auto_offset_reset="earliest") as consumer:
        while (record := await consumer.getone()) is not None:
            found.append(record.offset)
    return found


def newest(start=0):
    """What a pass leaves of `PAIRS`; the last four records are in the active segment."""
    return [n for n in range(start, 200) if n % 2 or n >= 196]


def meters(cluster):
    return cluster.process.node.meters.cleaner


def log_of(cluster, topic="t"):
    logs = [each.log for each in cluster.process.node._partitions.all() if each.topic == topic]
    return max(logs, key=lambda log: log.view.size_bytes)


async def until(condition, seconds=300):
    async with asyncio.timeout(seconds):
        while not condition():
            await asyncio.sleep(0.1)


def leave_room(cluster, room):
    """Returns the list that gets the room before each file operation."""
    files, seen = cluster.files, []
    files.capacity += RESERVE + room - files.free_bytes()
    files.before = lambda *_: seen.append(files.capacity - files._used - RESERVE)
    return seen


def test_a_log_compacts_with_room_for_three_segments_whatever_the_delay_of_deletions(caplog):
    async def scenario(cluster):
        await fill(cluster)
        rooms = leave_room(cluster, 48 * KIB)
        await switch_on(cluster, **{"file.delete.delay.ms": "1h"})
        await until(lambda: meters(cluster).passes)
        assert min(rooms) > 12 * KIB, "producers have room too"
        assert await offsets(cluster) == newest()

    run(scenario, config=SETTINGS)
    assert "cannot be compacted" not in caplog.text


@pytest.mark.parametrize("later_room", [100 * KIB, -KIB], ids=["enlarged", "full"])
def test_without_room_for_a_segment_it_waits_until_the_disk_is_larger_or_full(later_room):
    async def scenario(cluster):
        await fill(cluster)
        rooms = leave_room(cluster, 6 * KIB)
        await switch_on(cluster)
        await until(lambda: meters(cluster).failing)
        assert min(rooms) > 0 and meters(cluster).backlog_bytes > 700 * KIB
        assert meters(cluster).delay_ms(cluster.process.node.ports.clock.monotonic_ms()) > 20_000
        read = meters(cluster).io_bytes
        leave_room(cluster, later_room)
        await until(lambda: meters(cluster).io_bytes > read, seconds=5)
        await until(lambda: meters(cluster).due_since_ms is None)
        assert (meters(cluster).failing, meters(cluster).backlog_bytes) == (0, 0)
        assert meters(cluster).removed_bytes > 380 * KIB
        assert await offsets(cluster) == newest()

    run(scenario, config=SETTINGS)


@pytest.mark.parametrize("seed", range(4))
def test_trims_under_a_pass_do_not_end_it(seed, caplog):
    async def scenario(cluster):
        rng, start = random.Random(seed), 0
        await fill(cluster)
        await switch_on(cluster, **{"segment.bytes": "48KiB", "file.delete.delay.ms": "0"})
        while start < 150 and not meters(cluster).passes:
            await asyncio.sleep(rng.uniform(0.5, 5))
            progress = log_of(cluster).cleaning.progress
            start = max(start, progress.rewritten_end if progress else 0) + rng.randint(1, 9)
            await cluster.admin().delete_records("t", {0: start})
        await until(lambda: meters(cluster).passes)
        assert await offsets(cluster) == newest(start)
        assert meters(cluster).io_bytes < 2200 * KIB
        left = cluster.files.list_dir(log_of(cluster).view.directory)
        assert not [each for each in left if each.name.endswith(".cleaned")]

    with caplog.at_level(logging.INFO, "logd.cleaner"):
        run(scenario, config=SETTINGS)
    assert "interrupted" not in caplog.text and "cannot be compacted" not in caplog.text


def test_a_pass_ends_on_a_node_that_never_runs_for_a_whole_one():
    async def scenario(cluster):
        await fill(cluster, keys=range(200))
        await switch_on(cluster)
        for _ in range(2):
            await asyncio.sleep(30)
            assert not meters(cluster).passes
            await cluster.crash()
            await cluster.restart()
        await until(lambda: meters(cluster).passes, seconds=30)

    run(scenario, config=SETTINGS)


def test_a_log_of_few_keys_shrinks_long_before_it_is_read_and_is_behind_until_then():
    async def scenario(cluster):
        await fill(cluster, keys=[1] * 200)
        await switch_on(cluster)
        await until(lambda: meters(cluster).io_bytes)
        since_ms = meters(cluster).due_since_ms
        await until(lambda: meters(cluster).passes == 3)
        assert meters(cluster).io_bytes < 600 * KIB and meters(cluster).removed_bytes > 200 * KIB
        assert meters(cluster).due_since_ms == since_ms
        await until(lambda: meters(cluster).due_since_ms is None)
        assert await offsets(cluster) == list(range(195, 200))

    run(scenario, config=SETTINGS)


def test_short_logs_and_the_offsets_of_groups_do_not_wait_for_a_long_pass():
    async def scenario(cluster):
        await fill(cluster)
        await fill(cluster, "short", PAIRS[:48])
        async with cluster.consumer("t", group_id="g", auto_offset_reset="earliest") as consumer:
            for _ in range(3):
                await consumer.getone()
                await consumer.commit()
        await switch_on(cluster)
        await until(lambda: meters(cluster).io_bytes)
        await switch_on(cluster, "short")
        await until(lambda: log_of(cluster, "short").cleaning.progress)
        logs = [log_of(cluster, topic) for topic in ("__consumer_offsets", "short", "t")]
        await cluster.process.node._driver.call(logs[0].roll)
        for at, log in enumerate(logs):
            await until(lambda log=log: log.cleaning.state.first_dirty)
            assert not any(later.cleaning.state.first_dirty for later in logs[at + 1 :])

    run(scenario, config=SETTINGS)


def test_a_log_that_is_always_dirtier_starves_neither_another_log_nor_a_caller():
    async def keep_writing(cluster):
        while True:
            await write(cluster, "hot", [1] * 4)
            await asyncio.sleep(1)

    async def scenario(cluster):
        await fill(cluster, keys=range(40))
        await switch_on(cluster, **{"min.cleanable.dirty.ratio": "0.1"})
        await until(lambda: meters(cluster).passes)
        await fill(cluster, "hot", [1] * 20)
        await switch_on(cluster, "hot")
        writing = asyncio.ensure_future(keep_writing(cluster))
        await write(cluster, "t", range(12))
        await until(lambda: log_of(cluster).cleaning.state.first_dirty > 40, seconds=60)
        asked = await cluster.process.node.broker.logs.compact(
            "hot", [0], now=False, wait_ms=60_000
        )
        writing.cancel()
        assert asked[0].done

    run(scenario, config=SETTINGS)


def test_the_result_of_several_passes_counts_each_record_once():
    async def scenario(cluster):
        config = {"cleanup.policy": "compact", "segment.bytes": "16KiB"}
        await cluster.create_topic("t", config=config)
        async with cluster.producer() as producer:
            for n in range(4000):
                await producer.send("t", b"v", key=b"%d" % (n % 3000))
                if n % 200 == 0:
                    await producer.flush()
        size = log_of(cluster).view.size_bytes
        (found,) = (await cluster.admin().compact_topic("t", [], now=True, wait=True)).values()
        assert meters(cluster).passes > 1
        assert (found.records_before, found.records_after) == (4000, 3000)
        assert (found.bytes_before, found.bytes_after) == (size, log_of(cluster).view.size_bytes)

    small_map = {"log.cleaner.dedupe.buffer.size": "64KiB", "log.cleaner.enable": "false"}
    run(scenario, config=SETTINGS | small_map)


def test_switching_compaction_off_stops_the_pass():
    async def scenario(cluster):
        await fill(cluster)
        await switch_on(cluster)
        await until(lambda: log_of(cluster).cleaning.progress)
        await cluster.admin().alter_topic_config("t", {"cleanup.policy": "delete"})
        await until(lambda: not cluster.process.node._cleaner.busy)
        assert len(await offsets(cluster)) > 190

    run(scenario, config=SETTINGS)


def test_a_long_pass_moves_the_forgotten_end_at_most_twice():
    """A backup that is slower than the pass starts over each time."""

    async def scenario(cluster):
        await fill(cluster, keys=())
        async with cluster.producer() as producer:
            for n in range(60):
                await producer.send_and_wait("t", bytes(8000) if n % 2 else None, key=b"%d" % n)
        await switch_on(cluster, **{"delete.retention.ms": "1s"})
        cleaning, ends = log_of(cluster).cleaning, set()
        await until(lambda: ends.add(cleaning.state.forgotten_end) or meters(cluster).passes == 2)
        assert 1 <= len(ends - {0}) <= 2

    run(scenario, config=SETTINGS)


@pytest.mark.parametrize(("interruptions", "errors"), [(1, 0), (2, 1)])
def test_an_interrupted_pass_is_an_error_only_if_it_repeats(interruptions, errors, caplog):
    async def scenario(cluster):
        await fill(cluster)
        await switch_on(cluster)
        cleaner = cluster.process.node._cleaner
        for number in range(interruptions):
            await until(lambda: cleaner.busy)
            await switch_on(cluster, **{"delete.retention.ms": str(number)})
            await until(lambda: not cleaner.busy)
        await until(lambda: meters(cluster).passes)

    with caplog.at_level(logging.INFO, "logd.cleaner"):
        run(scenario, config=SETTINGS)
    assert caplog.text.count("compaction is interrupted") == 1
    assert [each.levelname for each in caplog.records].count("ERROR") == errors


def test_a_new_replica_ends_a_pass_without_an_error_or_a_pause(caplog):
    async def scenario(cluster):
        await fill(cluster, keys=())
        async with cluster.producer() as producer:
            for n in range(60):
                await producer.send_and_wait("t", bytes(8000) if n % 2 else None, key=b"%d" % n)
        await switch_on(cluster, **{"delete.retention.ms": "1s"})
        await until(lambda: log_of(cluster).cleaning.state.forgotten_end)
        (led,) = cluster.process.node._partitions.all()
        led.follow(replace(led.state, replicas=(1, 2)), led._node_epochs)
        await until(lambda: meters(cluster).passes == 2, seconds=40)
        assert 50 in await offsets(cluster)

    with caplog.at_level(logging.INFO, "logd.cleaner"):
        run(scenario, config=SETTINGS)
    assert "may lack some deletes" in caplog.text
    assert {each.levelname for each in caplog.records if each.name == "logd.cleaner"} == {"INFO"}


def test_a_repair_from_a_dirty_replica_takes_the_progress_back():
    """It brings back a value that the pass has already removed."""

    async def scenario(cluster):
        await fill(cluster, keys=range(40))
        async with cluster.producer() as producer:
            await producer.send_and_wait("t", None, key=b"1")
        await switch_on(cluster)
        node = cluster.process.node
        await node.broker.logs.compact("t", [0], now=True, wait_ms=0)
        await until(lambda: log_of(cluster).cleaning.progress)
        damage(cluster, 1, 1)
        await until(lambda: node.meters.repair.repaired_ranges and not node._cleaner.busy)
        assert not meters(cluster).passes
        await node.broker.logs.compact("t", [0], now=True, wait_ms=60_000)
        assert [one.value for one in stored(cluster, "t", 0, 1)[2] if one.key == b"1"] == [None]

    settings = {"scrub.interval_ms": "1s", "log.cleaner.enable": "false"}
    run(scenario, nodes=3, config=SETTINGS | settings)
