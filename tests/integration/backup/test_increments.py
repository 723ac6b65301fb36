"""A run costs what is new, damage heals, and pruning leaves what a reader needs."""

from __future__ import annotations

import contextlib

import pytest
from logd_wire.errors import DataLossError

from logd.backups import previous_backup, restoring
from logd.backups.calls import Progress
from logd.backups.folder import Folder, chunk_key, manifest_key
from logd.backups.sweeping import SWEEP_MS
from logd.backups.thinning import DAY_MS, HOUR_MS
from logd.testing import run
from tests.integration.backup.rig import Interrupted, numbered, stored, write
from tests.support.simulated_backups import SimulatedBackups


def keys_of(backup):
    return [chunk_key(name, chunk) for name, log in backup.logs.items() for chunk in log.chunks]


def chunks_in(store):
    return {each.key for each in store.list("logs")}


def flip(store, key):
    data = store.objects[key]
    store.put(key, data[:-1] + bytes([data[-1] ^ 1]))


def requests_of_a_run(simulated, **keep):
    before = simulated.store.requests
    simulated.run(**keep)
    return simulated.store.requests - before


@pytest.mark.parametrize("keep", [{}, {"newest": 30}, {"days": 14}], ids=str)
def test_a_megabyte_costs_about_the_same_on_1_gb_and_on_10_gb(keep):
    def cost(gigabytes):
        simulated = SimulatedBackups(record_bytes=500_000)
        simulated.pretend(gigabytes * 10**9, backups=30)
        simulated.run(0, **keep)
        simulated.store.requests = simulated.store.moved_bytes = 0
        simulated.run(2, **keep)
        return simulated.store.requests, simulated.store.moved_bytes

    (requests, small), (requests_of_large, large) = cost(1), cost(10)
    assert requests == requests_of_large <= 20
    assert 10**6 < small < large < 1.5 * 10**6


def test_a_long_listing_is_not_repeated_by_each_run():
    simulated = SimulatedBackups()
    simulated.run()
    few = requests_of_a_run(simulated)
    for number in range(3_000):
        simulated.store.put(f"logs/ab-0/{number}.log", b"")
    assert requests_of_a_run(simulated) > few > requests_of_a_run(simulated)


def test_a_plain_run_keeps_every_backup_and_reads_only_the_newest():
    simulated = SimulatedBackups()
    costs = [requests_of_a_run(simulated, after_ms=DAY_MS) for _ in range(70)]
    assert min(costs[-2:]) == costs[1]
    for number in range(1, 71):
        simulated.check(simulated.folder.load(number))


def test_objects_and_manifest_level_off():
    simulated, objects = SimulatedBackups(retained=30), []
    for _ in range(300):
        assert len(keys_of(simulated.run(after_ms=HOUR_MS, days=3))) <= 20
        objects.append(len(simulated.store.objects))
    assert max(objects[225:]) <= 1.05 * max(objects[150:225])
    for number in simulated.folder.numbers():
        simulated.check(simulated.folder.load(number))


def test_merged_chunks_restore(backups):
    async def scenario(old):
        await old.create_topic("t")
        for value in numbered(10):
            await write(old, "t", [value])
            await backups.create(old)
            backups.prune(newest=1)
        assert len(chunks_in(backups.folder.store)) == 3
        async with backups.restored() as new:
            assert stored(new, "t") == stored(old, "t")

    run(scenario)


def test_a_merge_that_meets_damage_copies_from_the_cluster():
    simulated = SimulatedBackups()
    for _ in range(8):
        key = keys_of(simulated.run())[-1]
    flip(simulated.store, key)
    backup = simulated.run()
    assert f"{key} does not match its checksum" in simulated.notes[-1]
    simulated.check(backup)


def test_one_run_heals_all_that_verify_has_found():
    simulated = SimulatedBackups(partitions=3)
    damaged = simulated.run()
    for key in keys_of(damaged):
        flip(simulated.store, key)
    with pytest.raises(DataLossError, match="does not match its checksum"):
        restoring.verify(simulated.folder, damaged, Progress(print, print))
    simulated.check(simulated.run())
    assert simulated.store.list("damaged") == []


def test_a_run_with_verify_heals_what_nobody_has_reported():
    simulated = SimulatedBackups()
    flip(simulated.store, keys_of(simulated.run())[0])
    simulated.check(simulated.run(verify=True))


def test_normal_runs_read_each_chunk_in_turn_and_heal_it():
    simulated = SimulatedBackups(partitions=12)
    damaged = set(keys_of(simulated.run()))
    for key in damaged:
        flip(simulated.store, key)
    for _ in range(30):
        backup = simulated.run(0, after_ms=DAY_MS)
        found = {key for key in damaged if any(key in note for note in simulated.notes)}
        assert len(found) < 6, "a run reads only its share"
    simulated.check(backup)


@pytest.mark.parametrize(("listed_max", "after_ms"), [(1_000, 1), (0, SWEEP_MS)])
def test_a_missing_chunk_is_noticed_without_verify(listed_max, after_ms, monkeypatch):
    monkeypatch.setattr(previous_backup, "LISTED_MAX", listed_max)
    simulated = SimulatedBackups()
    simulated.run()
    simulated.store.delete(keys_of(simulated.run())[:1])
    simulated.check(simulated.run(after_ms=after_ms))


def test_no_chunk_is_deleted_while_a_kept_manifest_is_unreadable():
    simulated = SimulatedBackups(retained=1)
    [key] = keys_of(simulated.run(newest=4))
    simulated.run(newest=4)
    flip(simulated.store, manifest_key(1))
    flip(simulated.store, "pruning.json")
    for _ in range(2):
        with pytest.raises(DataLossError, match=manifest_key(1)):
            simulated.run(after_ms=DAY_MS, newest=4)
    assert key in chunks_in(simulated.store)
    for _ in range(2):
        simulated.run(after_ms=DAY_MS, newest=4)
    assert key not in chunks_in(simulated.store)


@pytest.mark.parametrize(("hours", "may_write"), [(24, False), (100, True)])
def test_a_reader_of_a_bucket_outlasts_the_pruning_of_its_backup(hours, may_write):
    simulated = SimulatedBackups(retained=1)
    backup, reader = simulated.run(), simulated.folder
    simulated.store.now_ms += 10 * DAY_MS
    with reader.locked():
        for _ in range(hours):
            simulated.run(after_ms=HOUR_MS, newest=1)
            simulated.check(backup, reader if may_write else None)
    for _ in range(18):
        simulated.run(after_ms=HOUR_MS, newest=1)
    assert chunks_in(simulated.store).isdisjoint(keys_of(backup))


def test_a_directory_frees_chunks_as_soon_as_its_readers_have_ended(backups):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(3))
        backup = (await backups.create(old)).backup
        await old.admin().delete_topic("t")
        with Folder(backups.path).locked():
            await backups.create(old)
            backups.prune(newest=1)
            assert backups.folder.numbers() == [2]
            assert chunks_in(backups.folder.store) == set(keys_of(backup))
        backups.prune(newest=1)
        assert chunks_in(backups.folder.store) == set()

    run(scenario)


@pytest.mark.usefixtures("small_steps")
@pytest.mark.parametrize("keep", [{}, {"newest": 2}], ids=str)
def test_a_run_that_ends_at_any_write_loses_nothing_and_leaves_nothing(keep, monkeypatch):
    def failing(write):
        def call(*arguments):
            nonlocal left
            if (left := left - 1) < 0:
                raise Interrupted
            write(*arguments)

        return call

    simulated, left, allowed = SimulatedBackups(retained=40), -1, 0
    store, folder = simulated.store, simulated.folder
    while left < 0:
        left = allowed = allowed + 1
        with monkeypatch.context() as patch, contextlib.suppress(Interrupted):
            patch.setattr(store, "put", failing(store.put))
            patch.setattr(store, "delete", failing(store.delete))
            simulated.run(17, after_ms=DAY_MS, **keep)
        for records in (1, 1, 0, 0, 0):
            for number in folder.numbers()[-3:]:
                simulated.check(folder.load(number))
            simulated.run(records, after_ms=DAY_MS, **keep)
        used = {key for number in folder.numbers() for key in keys_of(folder.load(number))}
        assert {key for key in chunks_in(store) if key.endswith(".log")} == used
    assert allowed > 6
