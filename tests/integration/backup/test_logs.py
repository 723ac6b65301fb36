"""Records keep their offsets, whatever happens to a log during a backup or between two."""

from __future__ import annotations

import asyncio

import pytest
from logd_wire import empty_batch
from logd_wire.errors import DataLossError

from logd.backups import creating, log_writer
from logd.testing import run
from tests.integration.backup.rig import (
    Interrupted,
    at_call,
    image_of,
    new_cluster,
    numbered,
    partition_of,
    stored,
    table,
    write,
)

pytestmark = pytest.mark.usefixtures("small_steps")
COMPACT = {"cleanup.policy": "compact", "delete.retention.ms": "1s"}


def reads_records(request):
    return getattr(request, "bytes_max", 0) > 1


def writes_records(request):
    return bool(getattr(request, "batches", b""))


async def forget_tombstones(cluster):
    for _ in range(2):
        await cluster.admin().compact_topic("t", now=True)
        await asyncio.sleep(5)


@pytest.mark.parametrize(("nodes", "new_nodes"), [(3, 1), (1, 3)])
def test_logs_are_equal_on_every_replica_of_a_cluster_of_another_size(backups, nodes, new_nodes):
    async def scenario(old):
        await old.create_topic("plain", partitions=3, config={"retention.ms": "-1"})
        await old.create_topic("t", config=COMPACT)
        await old.create_topic("unsynced", config={"flush": "none"})
        await write(old, "plain", numbered(9), timestamp=5, headers=[("h", b"1")])
        async with old.producer(linger_ms=50) as producer:
            for value in numbered(10):
                await producer.send("plain", value, partition=1)
        await old.admin().delete_records("plain", {0: 9, 1: 4})
        await write(old, "plain", numbered(3), timestamp=7, headers=[("h", b"1")])
        await write(old, "t", numbered(30), key=lambda value: value[-1:])
        await write(old, "unsynced", numbered(20))
        await forget_tombstones(old)
        assert len(stored(old, "t")[2]) == 10
        await backups.create(old)
        async with backups.restored(new_nodes) as new:
            assert image_of(new).cluster_id != image_of(old).cluster_id
            assert image_of(new).topic_ids == image_of(old).topic_ids
            for topic in image_of(old).topics.values():
                assert image_of(new).topic_named(topic.name).config == topic.config
                for number in range(len(topic.partitions)):
                    for node in new.processes:
                        expected = stored(old, topic.name, number)
                        assert stored(new, topic.name, number, node) == expected

    run(scenario, nodes=nodes)


def test_a_log_that_starts_far_from_zero(backups):
    async def scenario(old):
        await old.create_topic("t")
        await asyncio.sleep(1)
        gap = b"".join(empty_batch(at, at + 10**5, 0) for at in range(0, 10**7, 10**5))
        await old.process.node.broker.copies.write(partition_of(old, "t"), gap)
        await old.admin().delete_records("t", {0: 10**7 - 5})
        await write(old, "t", [b"last"])
        assert (await backups.create(old)).backup.size < 200
        async with backups.restored() as new:
            assert stored(new, "t") == stored(old, "t")

    run(scenario)


def test_a_backup_copies_only_what_is_new_and_keeps_the_earlier_ones(backups):
    async def scenario(old):
        for name in ("kept", "again"):
            await old.create_topic(name)
            await write(old, name, numbered(30))
        first, before = await backups.create(old), stored(old, "again")
        assert (await backups.create(old)).copied_bytes == 0
        await old.admin().delete_topic("again")
        await old.create_topic("again")
        await write(old, "again", [b"other"])
        await write(old, "kept", [b"more"])
        await old.admin().delete_records("kept", {0: 20})
        assert 0 < (await backups.create(old)).copied_bytes < first.copied_bytes / 20
        async with backups.restored(number=1) as new:
            assert stored(new, "again") == before
        backups.prune(newest=1)
        files = backups.path.glob("logs/*/*.log")
        size = sum(each.stat().st_size for each in files)
        assert size == backups.folder.load().size < first.copied_bytes / 2
        async with backups.restored() as new:
            for name in ("kept", "again"):
                assert stored(new, name) == stored(old, name)

    run(scenario)


@pytest.mark.parametrize("during", [False, True])
def test_a_key_stays_deleted_although_its_tombstone_was_never_copied(backups, during):
    async def scenario(old):
        async def delete():
            await write(old, "t", [None], key=b"0")
            await write(old, "t", [b"last"], key=b"last")
            await forget_tombstones(old)
            assert all(record.value for record in stored(old, "t")[2])

        await old.create_topic("t", config=COMPACT)
        await write(old, "t", numbered(20), key=bytes)
        await backups.create(old, at_call(2, delete, reads_records) if during else None)
        if not during:
            await delete()
            await backups.create(old)
        async with backups.restored() as new:
            assert table(new, "t") == table(old, "t")

    run(scenario)


def test_a_key_that_is_overwritten_and_compacted_during_the_backup_has_a_value(backups):
    async def scenario(old):
        async def overwrite():
            await write(old, "t", numbered(30, first=100), key=bytes)
            await write(old, "t", [b"new"], key=b"15")
            await old.admin().compact_topic("t", now=True)

        await old.create_topic("t", config=COMPACT)
        await write(old, "t", numbered(20), key=bytes)
        await backups.create(old, at_call(2, overwrite, reads_records))
        async with backups.restored() as new:
            assert table(new, "t") == table(old, "t")

    run(scenario)


def test_a_gap_that_grows_across_the_place_of_reading(backups):
    async def scenario(old):
        await old.create_topic("t", config=COMPACT)
        # A producer's last 32 batches stay, as empty ones.
        await write(old, "t", numbered(50), key=b"same")
        compact = at_call(2, lambda: old.admin().compact_topic("t", now=True), reads_records)
        await backups.create(old, compact)
        async with backups.restored() as new:
            assert stored(new, "t")[2][-1] == stored(old, "t")[2][-1]

    run(scenario)


def test_the_copy_of_a_compacted_log_does_not_grow_for_ever(backups, monkeypatch):
    monkeypatch.setattr(creating, "OUTGROWN_BYTES", 0)

    async def scenario(old):
        await old.create_topic("t", config=COMPACT)
        await write(old, "t", numbered(40, size=200), key=b"same")
        first = await backups.create(old)
        await old.admin().compact_topic("t", now=True)
        assert (await backups.create(old)).backup.size < first.backup.size / 2

    run(scenario)


def test_topics_that_are_trimmed_or_deleted_during_the_backup(backups):
    async def scenario(old):
        async def change():
            await old.admin().delete_records("t", {0: 35})
            await old.admin().delete_topic("u")

        changing, one_call = at_call(4, change, reads_records), asyncio.Lock()

        async def before(*call):
            # Otherwise the other topic can be copied whole while the change is under way.
            async with one_call:
                await changing(*call)

        for name in "tu":
            await old.create_topic(name)
            await write(old, name, numbered(40))
        await backups.create(old, before)
        assert "u was deleted meanwhile, and is left out" in backups.notes
        async with backups.restored() as new:
            assert list(image_of(new).topic_ids) == ["t"]
            assert stored(new, "t") == stored(old, "t")

    run(scenario)


def test_a_log_that_was_rewritten_under_the_same_id_is_copied_anew(backups):
    async def scenario(old, values):
        await old.create_topic("t")
        await write(old, "t", values)
        await backups.create(old)
        async with backups.restored() as new:
            assert [record.value for record in stored(new, "t")[2]] == values

    # One seed gives the same ids, as a cold copy has.
    run(lambda old: scenario(old, numbered(5)))
    run(lambda old: scenario(old, numbered(8, first=50)))


def test_an_interrupted_backup_is_refused_and_then_continued(backups):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(60))
        with pytest.raises(Interrupted):
            await backups.create(old, at_call(10, matches=reads_records))
        with pytest.raises(DataLossError, match="has no complete backup"):
            backups.folder.load()
        created = await backups.create(old)
        assert created.copied_bytes < created.backup.size / 2
        async with backups.restored() as new:
            assert stored(new, "t") == stored(old, "t")

    run(scenario)


def test_both_commands_outlast_the_loss_of_a_leader(backups):
    def crash_leader(cluster):
        return cluster.crash(image_of(cluster).topic_named("t").partition(0).leader_id)

    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(40))
        expected = stored(old, "t")
        await backups.create(old, at_call(3, lambda: crash_leader(old), reads_records))
        async with new_cluster(3) as new:
            await backups.restore(new, at_call(3, lambda: crash_leader(new), writes_records))
            assert stored(new, "t") == expected

    run(scenario, nodes=3)


def test_a_batch_that_travels_in_parts_and_that_the_topic_would_refuse(backups, monkeypatch):
    monkeypatch.setattr(log_writer, "PART_BYTES", 1_000)

    async def scenario(old):
        await old.create_topic("t", partitions=2)
        for partition in range(2):
            await write(old, "t", numbered(3, size=4_500), partition=partition)
        strict = {"max.message.bytes": "1000", "validate": "records"}
        await old.admin().alter_topic_config("t", strict)
        await backups.create(old)
        async with backups.restored() as new:
            assert [stored(new, "t", n) for n in (0, 1)] == [stored(old, "t", n) for n in (0, 1)]

    run(scenario)


def test_new_producers_are_not_taken_for_old_ones(backups):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", [b"old"])
        await backups.create(old)
        async with new_cluster() as new:
            # Its block of ids is the one that the old cluster began with.
            await new.process.node.broker.init_producer_id()
            new.process.node.broker._producer_ids._next = 0
            await backups.restore(new)
            await write(new, "t", [b"new"])
            assert [record.value for record in stored(new, "t")[2]] == [b"old", b"new"]
            assert image_of(new).next_producer_id > image_of(old).next_producer_id + 10**9

    run(scenario)


def test_restored_records_age_from_their_log_append_time(backups):
    async def scenario(cluster):
        config = {"retention.ms": "40s", "message.timestamp.type": "LogAppendTime"}
        await cluster.create_topic("t", config=config)
        await write(cluster, "t", numbered(3))
        await backups.create(cluster)
        await asyncio.sleep(20)
        await backups.restore_topic(cluster, "t", new_name="u")
        for seconds, count in ((15, 3), (10, 0)):
            await asyncio.sleep(seconds)
            assert len(stored(cluster, "u")[2]) == count

    run(scenario, config={"retention.check.interval.ms": "2s"})


def test_records_that_have_expired_in_the_backup_get_their_retention_again(backups):
    async def scenario(old):
        await old.create_topic("t", config={"retention.ms": "20m"})
        await write(old, "t", numbered(3))
        await backups.create(old)
        expected = stored(old, "t")
        await asyncio.sleep(1_800)
        assert not stored(old, "t")[2]
        async with backups.restored() as new:
            await asyncio.sleep(600)
            assert stored(new, "t") == expected

    run(scenario)
