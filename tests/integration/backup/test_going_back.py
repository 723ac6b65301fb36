"""A cluster that has lost records costs the backup none of them, and the backup says so."""

import asyncio
from contextlib import nullcontext

import pytest
from logd_wire.errors import TopicExistsError
from logd_wire.platform.clock import wall_ms
from typer.testing import CliRunner

from logd.backups import loss_marks
from logd.backups.creating import Created, FoundedAnewError
from logd.backups.losses import Loss, LossKind
from logd.backups.omissions import Omission, omissions_of
from logd.backups.repeating import ContinuousBackup
from logd.backups.series import BackupSeries
from logd.cli.actions.backup_port import BackupEndpoints
from logd.cli.connection import connect
from logd.cli.main import app
from logd.testing import run
from tests.integration.backup.rig import Interrupted, at_call, new_cluster, numbered, stored, write
from tests.integration.backup.test_logs import COMPACT, forget_tombstones, reads_records
from tests.integration.runtime.damaging import UNSCRUBBED, damage
from tests.integration.runtime.test_lost_ranges import give_up
from tests.integration.runtime.test_recovery import crash, recover
from tests.support.simulated_backups import SimulatedBackups

pytestmark = pytest.mark.usefixtures("small_steps")


def accidents(backups):
    return [(x.number, x.kind) for x in loss_marks.marks(backups.folder) if x.kind.is_accident]


async def restored_values(backups, **options):
    async with backups.restored(**options) as new:
        return [record.value for record in stored(new, "t")[2]]


async def leave_node_3_behind(cluster, config=None):
    await cluster.create_topic("t", config=config)
    await write(cluster, "t", numbered(2), key=bytes)
    await cluster.stop(3)
    await write(cluster, "t", numbered(8, first=2), key=bytes)


async def go_on_with_node_3(cluster, records):
    await crash(cluster, 1, 2)
    recover(cluster, 3)
    await cluster.restart(3)
    await cluster.add(1, peers=(1, 2, 3))
    await asyncio.sleep(5)
    await write(cluster, "t", numbered(records, first=100), key=bytes)


@pytest.mark.parametrize("then", ["idle", "grown", "compacted", "trimmed", "interrupted"])
def test_the_backup_before_a_recovery_stays(backups, then):
    async def scenario(old):
        await leave_node_3_behind(old, COMPACT if then == "compacted" else None)
        await backups.create(old)
        await go_on_with_node_3(old, 0 if then == "idle" else 60)
        if then == "compacted":
            await write(old, "t", numbered(60, first=100), key=bytes)
            await forget_tombstones(old)
        elif then == "trimmed":
            await old.admin().delete_records("t", {0: 30})
        elif then == "interrupted":
            with pytest.raises(Interrupted):
                await backups.create(old, at_call(10, matches=reads_records))
        for _ in range(2):
            await backups.create(old)
            backups.prune(newest=1)
        assert accidents(backups) == [(1, LossKind.REWOUND)]
        assert sum("went back in time" in note for note in backups.notes) == 1
        assert await restored_values(backups, number=1) == numbered(10)
        assert await restored_values(backups) == [each.value for each in stored(old, "t")[2]]

    run(scenario, nodes=3)


def test_a_log_with_other_records_at_the_saved_offsets_is_a_loss(backups):
    async def scenario(old, values):
        await old.create_topic("t")
        await write(old, "t", values)
        await backups.create(old)

    # One seed gives the same ids and epochs, as a cold copy has.
    run(lambda old: scenario(old, numbered(5)))
    run(lambda old: scenario(old, numbered(8, first=50)))
    assert accidents(backups) == [(1, LossKind.REWOUND)]


def test_compaction_and_a_new_leader_are_no_loss(backups):
    async def scenario(old):
        await old.create_topic("t", config=COMPACT)
        for _ in range(3):
            await write(old, "t", [*numbered(40), None], key=b"same")
            await backups.create(old)
            await old.crash()
            await old.restart()
            await write(old, "t", [b"other"], key=b"other")
            await forget_tombstones(old)
        assert accidents(backups) == []

    run(scenario)


@pytest.mark.parametrize("is_given_up", [False, True])
def test_the_good_copy_of_a_damaged_last_batch_is_kept(backups, is_given_up):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(3))
        await backups.create(old)
        damage(old, 1, 2)
        assert (await backups.create(old)).copied_bytes == 0
        if is_given_up:
            await give_up(old)
        await write(old, "t", [b"3"])
        await backups.create(old)
        backups.prune(newest=1)
        assert await restored_values(backups) == numbered(4)

    run(scenario, config=UNSCRUBBED)


def test_damage_that_was_never_saved_is_named_until_it_is_trimmed(backups):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(3))
        damage(old, 1, 2)
        for value in numbered(2):
            await backups.create(old)
            assert list(omissions_of(backups.folder.load())) == [Omission("t", 0, "damaged", 2, 3)]
            await write(old, "t", [value])
        await old.admin().delete_records("t", {0: 3})
        assert not (await backups.create(old)).backup.holes
        assert accidents(backups) == []

    run(scenario, config=UNSCRUBBED)


@pytest.mark.parametrize("remedy", ["give up", "trim"])
def test_create_fails_for_a_hole_until_an_operator_accepts_the_loss(backups, remedy, monkeypatch):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(3))
        damage(old, 1, 2)
        made = [await backups.create(old) for _ in range(2)]
        await (give_up(old) if remedy == "give up" else old.admin().delete_records("t", {0: 3}))
        return made + [await backups.create(old) for _ in range(2)]

    made = run(scenario, config=UNSCRUBBED)
    assert bool(made[-1].backup.holes) == (remedy == "give up")
    # The command cannot reach a simulated cluster.
    monkeypatch.setattr(connect, "open_admin", nullcontext)
    monkeypatch.setattr(BackupSeries, "add", lambda *_: made.pop(0))
    words = ["backup", "create", str(backups.path)]
    assert [CliRunner().invoke(app, words).exit_code for _ in range(4)] == [1, 1, 0, 0]


def test_an_empty_cluster_with_the_same_id_is_restored_before_it_is_backed_up(backups):
    fixed = {"cluster.id": "ab" * 16}

    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(3))
        await backups.create(old)
        await backups.create(old)
        async with new_cluster(config=fixed) as new:
            with pytest.raises(FoundedAnewError, match="logd backup restore"):
                await backups.create(new)
            assert backups.folder.numbers() == [1, 2]
            assert await backups.restore(new)
            await write(new, "t", [b"3"])
            await backups.create(new)
            await new.admin().delete_topic("t")
            for number in (1, 3):
                with pytest.raises(TopicExistsError):
                    await backups.restore(new, number=number)
        assert await restored_values(backups) == numbered(4)

    run(scenario, config=fixed)


def health_after(folder, back_up):
    """The problems and metrics of a new process after its first run."""
    continuous, stops = ContinuousBackup(folder, back_up, 60), iter([False, True])
    continuous.run(lambda _: next(stops))
    port = BackupEndpoints(continuous)
    return set(port.problems()), {x.name: x.samples[0].value for x in port.collect() if x.samples}


@pytest.mark.parametrize("age_ms", [0, 3_700_000])
def test_metrics_tell_of_a_loss_after_a_restart_and_the_command_is_ready(age_ms):
    simulated, noticed_ms = SimulatedBackups(), round(wall_ms()) - age_ms
    backup = simulated.run()
    loss_marks.save(simulated.folder, Loss(1, noticed_ms, LossKind.REWOUND, ("t",)))
    loss_marks.save(simulated.folder, Loss(1, noticed_ms + age_ms + 1, LossKind.DELETED, ("u",)))
    problems, metrics = health_after(simulated.folder, lambda: Created(backup, 0))
    assert not problems and metrics["logd_backup_up"] == 1
    assert metrics["logd_backup_loss_timestamp_seconds"] == noticed_ms / 1000


def test_health_tells_of_a_cluster_that_was_founded_anew(backups):
    def back_up():
        raise FoundedAnewError("empty", retriable=True)

    problems, metrics = health_after(backups.folder, back_up)
    assert problems == {"backup_failed"} and metrics["logd_backup_loss_timestamp_seconds"] > 0
