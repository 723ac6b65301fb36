"""Damage is repaired range by range from any replica, and a lost range costs only itself."""

from __future__ import annotations

import asyncio
import contextlib
import errno
import logging
import random

import pytest
from logd_client import TopicPartition
from logd_wire.errors import DataLossError

from logd.runtime.queues.loading import last_checkpoint
from logd.testing import run
from logd.testing.process import ProcessDiedError
from tests.integration.backup.rig import Backups, partition_of, stored
from tests.integration.runtime.test_replication import (
    NODES,
    all_alike,
    all_in_sync,
    copy_on,
    created,
    everything,
    leading,
    others,
    send,
    until,
    values,
)
from tests.sim.rot import WITHOUT_JOURNAL
from tests.support.flips import flip, intact_batches, unobserved

SCRUBBED = {**WITHOUT_JOURNAL, "scrub.interval_ms": "2s"}
UNSCRUBBED = {**WITHOUT_JOURNAL, "scrub.bytes_per_second": "0"}


def files_of(cluster, node):
    return cluster.processes[node].files


def batches_on(cluster, node, name="t", number=0):
    folder = partition_of(cluster, name, number, node).view.directory
    return intact_batches(files_of(cluster, node), folder)


def damage(cluster, node, offset, name="t", number=0):
    (batch,) = (one for one in batches_on(cluster, node, name, number) if offset in one.offsets)
    flip(files_of(cluster, node), batch)
    return batch


def meters(cluster, node):
    return cluster.processes[node].node.meters.repair


async def filled(cluster, count=60, **config):
    """The leader and the bytes of topic t, which has one record in each batch."""
    leader = await created(cluster, **config)
    await send(cluster.producer(), 0, count)
    return leader, await all_alike(cluster)


async def scrubbed(cluster):
    """Wait until every node has made a whole pass, and knows of no damage."""
    wanted = {node: meters(cluster, node).scrub_passes + 2 for node in NODES}
    await until(lambda: all(meters(cluster, n).scrub_passes >= wanted[n] for n in NODES))
    copies = [one for n in NODES for one in cluster.processes[n].node._partitions.all()]
    await until(lambda: not any(one.is_damaged for one in copies))


async def replace(cluster, node):
    await cluster.stop(node)
    await cluster.admin(node=others(node)[0]).replace_node(node)
    await cluster.add(node, peers=NODES)


async def restart_all(cluster, meanwhile=lambda: None):
    for node in NODES:
        await cluster.stop(node)
    meanwhile()
    await asyncio.gather(*map(cluster.restart, NODES))


def remove(cluster, node, paths):
    with unobserved(files_of(cluster, node)) as files:
        for path in paths:
            files.unlink(path)


def segment_paths(cluster, node):
    return sorted({batch.path for batch in batches_on(cluster, node)})


# --- another replica has the range ---------------------------------------------------------------


@pytest.mark.parametrize(("seed", "count"), [(0, 60), (1, 60), (2, 300)])
def test_the_scrubber_alone_repairs_100_flipped_bits_on_three_replicas(seed, count):
    async def scenario(cluster):
        _, before = await filled(cluster, count)
        rng, state = random.Random(seed), copy_on(cluster, 1).state
        batches = {node: batches_on(cluster, node) for node in NODES}
        places = [(node, at) for at in range(count) for node in rng.sample(NODES, 2)]
        for node, at in rng.sample(places, 100):
            flip(files_of(cluster, node), batches[node][at], rng.randrange(1 << 20))
        await scrubbed(cluster)
        assert await all_alike(cluster) == before
        assert all(meters(cluster, node).repaired_ranges for node in NODES)
        assert copy_on(cluster, 1).state == state, "the leader and the in-sync set have stayed"

    run(scenario, nodes=3, config=SCRUBBED)


def test_a_repair_is_counted_and_logged_with_file_and_offset(caplog):
    async def scenario(cluster):
        leader, _ = await filled(cluster)
        node = others(leader)[0]
        batch = damage(cluster, node, 20)
        await until(lambda: meters(cluster, node).repaired_ranges == 1)
        where = f"offsets 20 to 20 ({batch.path}, byte {batch.position}: damaged bytes)"
        assert f"t-0 is damaged: {where}" in caplog.messages
        assert f"t-0: repaired from node {leader}: {where}" in caplog.messages

    run(scenario, nodes=3)


def test_the_scrubber_keeps_to_its_rate():
    async def scenario(cluster):
        await cluster.create_topic("t")
        producer = cluster.producer()
        for number in range(40):
            await producer.send_and_wait("t", random.Random(number).randbytes(100_000))
        await until(lambda: meters(cluster, 1).scrubbed_bytes)
        await asyncio.sleep(20)
        assert 2_000_000 <= meters(cluster, 1).scrubbed_bytes <= 2_600_000

    run(scenario, config={"scrub.bytes_per_second": "100000"})


def test_two_damaged_replicas_fill_a_third_that_is_replaced():
    async def scenario(cluster):
        leader, _ = await filled(cluster)
        second, third = others(leader)
        damage(cluster, leader, 5)
        damage(cluster, second, 35)
        await replace(cluster, third)
        await all_in_sync(cluster)
        assert [int(one.value) for one in stored(cluster, "t", 0, third)[2]] == list(range(60))

    run(scenario, nodes=3, config=UNSCRUBBED)


def test_nothing_is_called_lost_or_given_up_while_a_replica_is_away():
    async def scenario(cluster):
        leader, _ = await filled(cluster)
        second, third = others(leader)
        await cluster.stop(third)
        for node in (leader, second):
            damage(cluster, node, 20)
        reading = asyncio.ensure_future(everything(cluster, 70))
        await until(lambda: copy_on(cluster, leader).unavailable)
        await send(cluster.producer(node=leader), 60, 10)
        told = await cluster.admin(node=leader).repair_partition("t", 0, give_up=[range(60)])
        assert (told.lost, told.given_up) == ((), ())
        assert f"node {third} may have" in told.obstacle
        await cluster.restart(third)
        assert await reading == list(range(70))

    run(scenario, nodes=3, config=UNSCRUBBED)


@pytest.mark.parametrize("while_running", [False, True])
def test_removed_files_come_back_from_the_replicas_that_have_them(while_running):
    async def scenario(cluster):
        _, before = await filled(cluster, 100)
        paths = segment_paths(cluster, 1)

        def lose():
            for node, some in zip(NODES, (paths[:4], paths[2:6], paths[-1:]), strict=True):
                remove(cluster, node, some)

        if while_running:
            lose()
        else:
            await restart_all(cluster, lose)
        await scrubbed(cluster)
        assert await all_alike(cluster) == before
        assert max(one.size for one in copy_on(cluster, 1).view.segments) <= 2048

    run(scenario, nodes=3, config={**SCRUBBED, "retention.check.interval.ms": "1s"})


def test_a_log_that_starts_inside_a_lost_batch_is_repaired():
    async def scenario(cluster):
        await created(cluster)
        producer = cluster.producer(linger_ms=50)
        for number in range(10):
            await producer.send("t", b"%d" % number)
        await send(producer, 10, 30)
        await cluster.admin().delete_records("t", {0: 5})
        before, paths = await all_alike(cluster), segment_paths(cluster, 1)
        damage(cluster, 2, 5)
        await restart_all(cluster, lambda: remove(cluster, 1, paths[:1]))
        await scrubbed(cluster)
        assert await all_alike(cluster) == before

    run(scenario, nodes=3, config=SCRUBBED)


def test_a_file_that_the_disk_cannot_read_is_replaced():
    async def scenario(cluster):
        _, before = await filled(cluster)
        bad = segment_paths(cluster, 2)[1:2]

        def fail(operation, path):
            if path in bad and operation == "rename":
                bad.clear()
            if path in bad and operation == "pread":
                raise OSError(errno.EIO, "input/output error", path)

        cluster.processes[2].on_file_operation = fail
        await scrubbed(cluster)
        assert not bad and await all_alike(cluster) == before

    run(scenario, nodes=3, config=SCRUBBED)


def test_a_batch_that_is_larger_than_an_answer_is_repaired():
    async def scenario(cluster):
        await created(cluster, max_message_bytes="8MiB", segment_bytes="16MiB")
        producer = cluster.producer()
        await producer.send_and_wait("t", random.Random(0).randbytes(5 << 20))
        before = await all_alike(cluster)
        damage(cluster, 2, 0)
        await until(lambda: meters(cluster, 2).repaired_ranges)
        assert await all_alike(cluster) == before

    run(scenario, nodes=3, config=SCRUBBED)


def test_a_leader_that_has_no_room_for_its_repair_hands_over():
    async def scenario(cluster):
        leader, _ = await filled(cluster)

        def fail(operation, path):
            if operation == "pwrite" and path.endswith(".cleaned"):
                raise OSError(errno.ENOSPC, "no space left", path)

        cluster.processes[leader].on_file_operation = fail
        damage(cluster, leader, 20)
        assert await everything(cluster, 60) == list(range(60))
        assert leading(cluster) != leader and len(batches_on(cluster, leader)) == 59

    run(scenario, nodes=3, config=UNSCRUBBED)


def test_a_power_loss_at_any_step_of_a_repair_keeps_every_intact_batch():
    async def scenario(cluster):
        leader, before = await filled(cluster, 30)
        node = next(one for one in others(leader) if one != cluster.leader())
        process, step = cluster.processes[node], 0
        while True:
            step, seen = step + 1, []

            def crash(operation, path, step=step, seen=seen):
                is_change = operation in ("sync", "sync_dir", "rename", "unlink")
                if is_change and path.startswith("partitions/"):
                    seen.append(path)
                    if len(seen) == step:
                        raise OSError(errno.EIO, "the power fails", path)

            damage(cluster, node, 20)
            process.on_file_operation, counted = crash, meters(cluster, node)
            counted.repaired_ranges = 0
            await until(lambda s=seen, n=step, c=counted: len(s) >= n or c.repaired_ranges)
            process.on_file_operation = None
            if len(seen) < step:
                break
            with contextlib.suppress(ProcessDiedError):
                await cluster.crash(node)
            await cluster.restart(node)
            kept = {batch.offsets.start for batch in batches_on(cluster, node)}
            assert kept | {20} == set(range(30))
            await until(lambda: len(batches_on(cluster, node)) == 30)
            assert await all_alike(cluster) == before
        assert step > 10

    run(scenario, nodes=3, config={**SCRUBBED, "scrub.interval_ms": "500"})


def test_a_repair_brings_back_the_sequences_that_a_start_could_not_read():
    async def scenario(cluster):
        leader, _ = await filled(cluster)
        node = others(leader)[0]
        await until(lambda: 60 in cluster.processes[node].node._ledger.ends.values())
        damage(cluster, node, 59)
        await cluster.crash(node, power_loss=False)
        await cluster.restart(node)
        assert copy_on(cluster, node).log.recovery.damage
        await until(lambda: meters(cluster, node).repaired_ranges)
        known = [[one[:3] for one in copy_on(cluster, n).log.producers()] for n in (node, leader)]
        assert known[0] == known[1] != []

    run(scenario, nodes=3, config=UNSCRUBBED)


def test_a_damaged_log_without_its_epochs_is_set_aside_and_copied_anew():
    async def scenario(cluster):
        leader, before = await filled(cluster)
        node = others(leader)[0]
        folder = damage(cluster, node, 58).path.rpartition("/")[0]
        await cluster.stop(node)
        remove(cluster, node, [f"{folder}/leader-epochs"])
        await cluster.restart(node)
        assert await all_alike(cluster) == before
        (kept,) = files_of(cluster, node).list_dir("quarantine")
        assert len(intact_batches(files_of(cluster, node), f"quarantine/{kept.name}")) == 59

    run(scenario, nodes=3, config=UNSCRUBBED)


@pytest.mark.parametrize("is_ahead", [True, False], ids=["it compacted", "the others compacted"])
def test_a_repair_between_differently_compacted_replicas_revives_no_key(is_ahead):
    async def scenario(cluster):
        await created(cluster, cleanup_policy="compact", delete_retention_ms="0")
        producer = cluster.producer()
        for number in range(60):
            key = b"deleted" if number in (2, 40) else b"%d" % number
            await producer.send_and_wait("t", None if number == 40 else b"value", key=key)
        await all_in_sync(cluster)

        async def compact(node):
            logs = cluster.processes[node].node.broker.logs
            async with asyncio.timeout(60):
                while any(one.key == b"deleted" for one in stored(cluster, "t", 0, node)[2]):
                    await logs.compact("t", [0], now=True, wait_ms=5_000)
                    await asyncio.sleep(0.5)

        for node in (1,) if is_ahead else (2, 3):
            await compact(node)
        damage(cluster, 1, 2 if is_ahead else 40)
        await scrubbed(cluster)
        table = {one.key: one.value for one in stored(cluster, "t", 0, 1)[2]}
        assert table.pop(b"deleted", None) is None and len(table) == 58
        await compact(1)

    run(scenario, nodes=3, config={**SCRUBBED, "log.cleaner.enable": "false"})


def test_a_group_keeps_its_offsets_when_each_replica_of_their_log_is_damaged():
    async def scenario(cluster):
        await filled(cluster)
        options = {"group_id": "g", "auto_offset_reset": "earliest", "enable_auto_commit": False}
        async with cluster.consumer("t", **options) as consumer:
            for _ in range(5):
                await values(consumer, 1)
                await consumer.commit()
        copies = cluster.processes[1].node._partitions.all()
        (log,) = (one for one in copies if one.topic != "t" and one.high_watermark)
        for node in NODES:
            batches = batches_on(cluster, node, log.topic, log.id.partition)
            flip(files_of(cluster, node), batches[-1 - node])
        await restart_all(cluster)
        async with cluster.consumer("t", **options) as consumer:
            assert await values(consumer, 1) == [5]

    run(scenario, nodes=3, config=UNSCRUBBED)


async def queue_with_jobs(cluster):
    """An app with 20 waiting jobs, and the list of those that have run."""
    app, done = cluster.app(), []

    @app.queue("q").task(name="note")
    async def note(number: int):
        done.append(number)

    offsets = [(await note.send(number)).offset for number in range(20)]
    return app, done, offsets


@pytest.mark.parametrize("restarts", [False, True])
def test_every_job_runs_when_each_replica_of_its_queue_is_damaged(restarts):
    async def scenario(cluster):
        app, done, offsets = await queue_with_jobs(cluster)
        for node in NODES:
            damage(cluster, node, offsets[node], "q")
        if restarts:
            await restart_all(cluster)
        async with cluster.worker(app):
            await until(lambda: len(done) == 20)
        assert sorted(done) == list(range(20))

    run(scenario, nodes=3, config=UNSCRUBBED)


# --- no replica has the range --------------------------------------------------------------------


async def give_up(cluster, name="t"):
    await until(lambda: partition_of(cluster, name, 0, 1).lost)
    admin = cluster.admin()
    lost = (await admin.repair_partition(name, 0)).lost
    told = await admin.repair_partition(name, 0, give_up=lost)
    assert (told.lost, told.obstacle) == ((), "")
    return told.given_up


def test_a_lost_range_stops_no_write_copy_or_backup_and_can_be_given_up(tmp_path, caplog):
    async def scenario(cluster):
        leader, _ = await filled(cluster)
        second, third = others(leader)
        for node, offset in ((leader, 20), (second, 20), (leader, 21), (second, 19)):
            damage(cluster, node, offset)
        await replace(cluster, third)
        await send(cluster.producer(), 60, 10)
        await all_in_sync(cluster)
        for node in NODES:
            await cluster.crash(node)
        await asyncio.gather(*map(cluster.restart, NODES))
        await all_in_sync(cluster)
        rest = [number for number in range(70) if number != 20]
        async with cluster.consumer("t", auto_offset_reset="earliest") as consumer:
            assert await values(consumer, 20) == rest[:20]
            with pytest.raises(DataLossError) as lost:
                await values(consumer, 1)
            consumer.seek(TopicPartition("t", 0), lost.value.next_offset)
            assert await values(consumer, 49) == rest[20:]
        backups = Backups(tmp_path)
        await backups.create(cluster)
        assert any("t-0: offsets 20 to 20 are damaged" in note for note in backups.notes)
        async with backups.restored() as new:
            assert [int(one.value) for one in stored(new, "t")[2]] == rest
        other = await cluster.admin().repair_partition("t", 0, give_up=[range(20)])
        assert (other.lost, other.given_up) == ((range(20, 21),), ())
        assert await give_up(cluster) == (range(20, 21),)
        assert "accepted the loss of offsets 20 to 20 of t-0" in caplog.text
        await scrubbed(cluster)
        await all_alike(cluster)
        assert await everything(cluster, 69) == rest

    caplog.set_level(logging.INFO, "logd.audit")
    run(scenario, nodes=3, config=SCRUBBED)


@pytest.mark.parametrize("which", [0, 2, -1], ids=["oldest", "middle", "newest"])
def test_a_segment_that_is_removed_everywhere_costs_only_its_records(which):
    async def scenario(cluster):
        await filled(cluster)
        path = segment_paths(cluster, 1)[which]
        gone = [one.offsets.start for one in batches_on(cluster, 1) if one.path == path]
        await restart_all(cluster, lambda: [remove(cluster, node, [path]) for node in NODES])
        await send(cluster.producer(), 60, 5)
        assert await give_up(cluster) == (range(gone[0], gone[-1] + 1),)
        await scrubbed(cluster)
        rest = [number for number in range(65) if number not in gone]
        assert await everything(cluster, len(rest)) == rest

    run(scenario, nodes=3, config=SCRUBBED)


def test_a_trim_gives_up_an_oldest_segment_that_is_removed_everywhere():
    async def scenario(cluster):
        await filled(cluster)
        paths = segment_paths(cluster, 1)[:1]
        await restart_all(cluster, lambda: [remove(cluster, node, paths) for node in NODES])
        assert await cluster.admin().delete_records("t", {0: 30}) == {0: 30}
        assert await everything(cluster, 30) == list(range(30, 60))

    run(scenario, nodes=3, config=UNSCRUBBED)


def test_a_transaction_stays_aborted_when_its_marker_is_given_up():
    async def scenario(cluster):
        await cluster.create_topic("t")
        producer = cluster.producer(transactional_id="id")
        for number in range(3):
            with contextlib.suppress(KeyError):
                async with producer.transaction():
                    await send(producer, number, 1)
                    if number == 1:
                        raise KeyError
        damage(cluster, 1, 3)
        assert await give_up(cluster) == (range(3, 4),)
        assert await values(cluster.consumer("t", auto_offset_reset="earliest"), 2) == [0, 2]

    run(scenario, config=SCRUBBED)


@pytest.mark.parametrize("what", ["job", "turn", "checkpoint"])
def test_a_queue_goes_on_when_a_lost_batch_is_given_up(what):
    async def scenario(cluster):
        app, done, offsets = await queue_with_jobs(cluster)
        async with cluster.worker(app):
            await until(lambda: len(done) >= 3)
        end = partition_of(cluster, "q").high_watermark
        turns = [offset for offset in range(end) if offset not in offsets]
        if what == "checkpoint":
            await cluster.admin().alter_topic("q", set={"retention.ms": "10s"})
            queue = partition_of(cluster, "q")
            await until(lambda: last_checkpoint(queue.view, queue.high_watermark))
            turns[1] = last_checkpoint(queue.view, queue.high_watermark)
        more = await queue_with_jobs(cluster)
        for node in NODES:
            damage(cluster, node, more[2][7] if what == "job" else turns[1], "q")
        await restart_all(cluster)
        await give_up(cluster, "q")
        async with cluster.worker(more[0]):
            await until(lambda: set(more[1]) | {7} == set(range(20)))

    run(scenario, nodes=3, config=SCRUBBED)
