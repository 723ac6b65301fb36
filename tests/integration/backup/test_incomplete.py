"""An unavailable partition does not stop the backup of the others, which says what it lacks."""

import asyncio
import json
import logging

import pytest
from logd_client import TopicPartition
from logd_wire.errors import LogdError

from logd.backups.creating import Created
from logd.backups.omissions import Omission, omissions_of, warnings_of
from logd.model.names import TRANSACTION_TOPIC
from logd.testing import run
from tests.integration.backup.rig import at_call, image_of, numbered, stored, write
from tests.integration.backup.test_going_back import accidents, health_after
from tests.integration.backup.test_logs import reads_records
from tests.integration.backup.test_transactions import commit
from tests.integration.cli.conftest import Shell, clean_environ
from tests.support.quorum import RealCluster
from tests.support.replicated_topic import until

pytestmark = pytest.mark.usefixtures("small_steps")


async def with_a_lone_replica(cluster, backups):
    """Topic `lone` is on node 3 alone. It and `t` have 2 records in the backup, and 20 in all."""
    await cluster.create_topic("t")
    await cluster.create_topic("lone", replication_factor=1)
    await cluster.admin().reassign_partitions({("lone", 0): [3]})
    await until(lambda: image_of(cluster).topic_named("lone").partition(0).replicas == (3,))
    for name in ("t", "lone"):
        await write(cluster, name, numbered(2))
    first = await backups.create(cluster)
    for name in ("t", "lone"):
        await write(cluster, name, numbered(18, first=2))
    return first.backup


@pytest.mark.parametrize("during", [False, True])
def test_the_others_are_saved_and_the_earlier_copy_stays(backups, during):
    async def scenario(old):
        first = await with_a_lone_replica(old, backups)
        await old.admin().alter_group_offsets("g", {TopicPartition("lone", 0): 20}, dry_run=False)
        if not during:
            await old.crash(3)
        await backups.create(
            old, at_call(4, lambda: old.crash(3), reads_records) if during else None
        )
        await backups.create(old)
        newest = backups.folder.load()
        assert old.clock.wall_ms() - newest.began_ms < 5_000, "only the first run waits"
        assert list(omissions_of(newest)) == [Omission("lone", 0, "unavailable", 2, None)]
        assert newest.complete_ms == first.began_ms
        backups.prune(newest=1)
        async with backups.restored() as new:
            assert (stored(new, "t")[1], stored(new, "lone")[1]) == (20, 2)
            assert await new.admin().group_offsets("g") == {TopicPartition("lone", 0): 2}
        await old.restart(3)
        await asyncio.sleep(10)
        assert not (await backups.create(old)).backup.lacking
        assert accidents(backups) == []
        async with backups.restored() as new:
            assert stored(new, "lone") == stored(old, "lone")

    run(scenario, nodes=3)


def test_a_commit_that_waits_for_the_partition_stops_nothing(backups):
    async def scenario(old):
        await with_a_lone_replica(old, backups)
        async with (producer := old.producer(transactional_id="id")).transaction():
            await producer.send_and_wait("lone", b"stuck")
            await old.crash(3)
        await backups.create(old)
        assert [each.topic for each in omissions_of(backups.folder.load())] == ["lone"]

    run(scenario, nodes=3)


def test_a_missing_coordinator_of_transactions_stops_nothing(backups):
    async def scenario(old):
        await old.create_topic("t")
        await commit(old.producer(transactional_id="id"), b"one")
        await old.admin().reassign_partitions({(TRANSACTION_TOPIC, 0): [3]})
        await until(
            lambda: image_of(old).topic_named(TRANSACTION_TOPIC).partition(0).replicas == (3,)
        )
        await old.crash(3)
        backup = (await backups.create(old)).backup
        assert "a coordinator of transactions is missing" in str(backups.notes)
        assert [each.cause for each in omissions_of(backup)] == ["unconfirmed"]
        assert "backup 1 is incomplete" in next(warnings_of(backup))
        async with backups.restored() as new:
            assert [each.value for each in stored(new, "t")[2]] == [b"one"]

    run(scenario, nodes=3)


def test_create_exits_with_code_1_and_prints_the_incomplete_backup(tmp_path):
    shell, target = Shell(clean_environ(tmp_path)), str(tmp_path / "backups")
    with RealCluster(tmp_path) as cluster:
        cluster.ask(lambda admin: admin.create_topic("lone", partitions=3, replication_factor=1))
        controller = cluster.controller()
        words = ("backup", "create", target, "-F", "json", "-b", cluster.nodes[controller].address)
        assert json.loads(shell.out(*words))["complete"]
        assert cluster.nodes[controller % 3 + 1].stop() == 0
        shell.environ["LOGD_REQUEST_TIMEOUT_MS"] = "6000"
        done = shell.run(*words)
    assert done.returncode == 1 and b"backup 2 is incomplete" in done.stderr
    [lacking] = json.loads(done.stdout)["lacks"]
    assert (lacking["topic"], lacking["cause"]) == ("lone", "unavailable")


def test_a_cluster_that_goes_down_adds_no_backup(backups):
    async def scenario(old):
        await old.create_topic("t")
        await write(old, "t", numbered(2))
        with pytest.raises(LogdError):
            await backups.create(old, at_call(1, old.crash, reads_records))
        assert backups.folder.numbers() == []

    run(scenario)


def test_commands_health_and_the_manifest_say_what_is_lacking(backups, tmp_path_factory, caplog):
    async def scenario(old):
        first = await with_a_lone_replica(old, backups)
        await old.crash(3)
        return first, (await backups.create(old)).backup

    first, second = run(scenario, nodes=3)
    shell = Shell(clean_environ(tmp_path_factory.mktemp("home")))
    for command in ("list", "show", "verify"):
        done = shell.run("backup", command, str(backups.path), "-q", "-F", "json")
        assert b"backup 2 is incomplete" in done.stderr and b"lone" in done.stderr
        shown = json.loads(done.stdout)
        assert not (shown[-1] if command == "list" else shown)["complete"]
    problems, metrics = health_after(backups.folder, lambda: Created(second, 0))
    assert problems == {"backup_incomplete"} and "lone-0 from offset 2 on" in caplog.text
    assert metrics["logd_backup_unavailable_partitions"] == 1
    assert metrics["logd_backup_newest_timestamp_seconds"] == first.began_ms / 1000
    manifests = [json.loads(x.read_text()) for x in sorted(backups.path.glob("backups/*"))]
    assert ["content" in each for each in manifests] == [True, False], "earlier releases need it"


def test_repeated_reads_of_the_metadata_are_one_audit_line(backups, caplog):
    async def scenario(old):
        await old.create_topic("t")
        await commit(old.producer(transactional_id="id"), b"one")
        await backups.create(old)

    caplog.set_level(logging.INFO, "logd.audit")
    run(scenario)
    assert caplog.text.count("read the metadata for a backup") == 1
