"""One topic or queue comes back into a running cluster."""

from __future__ import annotations

import asyncio
from collections import Counter

import pytest
from logd_client import TopicPartition
from logd_wire import empty_batch
from logd_wire.errors import DataLossError, InvalidConfigError, LogdError, TopicExistsError

from logd.backups.calls import Progress
from logd.backups.choosing import Choice
from logd.backups.restoring import restore_cluster
from logd.cli.exits import NotFound, UsageProblem
from logd.testing import run
from tests.integration.backup import rig
from tests.integration.backup.rig import (
    Interrupted,
    at_call,
    image_of,
    new_cluster,
    numbered,
    stored,
    write,
)
from tests.integration.backup.test_jobs import add, work
from tests.integration.backup.test_transactions import abort, commit, values
from tests.support.flows import Queues, flow, node, schedule
from tests.support.rights import ROOT, rpc, services_of
from tests.support.samples import long_case
from tests.support.schema_values import avro

pytestmark = pytest.mark.usefixtures("small_steps")

T0 = TopicPartition("t", 0)


def has_batches(request):
    return getattr(request, "batches", b"")


async def saved_and_deleted(cluster, backups, **config):
    """Topic `t` had 30 records, of which group `g` had read 20. Returns its log."""
    await cluster.create_topic("t", config=config)
    await write(cluster, "t", numbered(30))
    await cluster.admin().alter_group_offsets("g", {T0: 20}, dry_run=False)
    await backups.create(cluster)
    log = stored(cluster, "t")
    await cluster.admin().delete_topic("t")
    return log


async def half_restore(cluster, backups, **options):
    with pytest.raises(Interrupted):
        await backups.restore_topic(cluster, "t", at_call(3, matches=has_batches), **options)


def test_a_member_keeps_its_other_topic_and_goes_on_at_the_restored_position(backups):
    async def scenario(cluster):
        log = await saved_and_deleted(cluster, backups)
        await cluster.create_topic("other")
        async with (
            asyncio.timeout(60),
            cluster.consumer(group_id="g", auto_offset_reset="earliest") as member,
        ):
            member.subscribe(pattern="t|other")
            await half_restore(cluster, backups)
            await write(cluster, "other", [b"live"])
            assert (await member.getone()).value == b"live"
            assert T0 not in member.assignment()
            assert (await backups.restore_topic(cluster, "t")).groups == ["g"]
            assert (await member.getone()).offset == 20
        assert [stored(cluster, "t", node=each) for each in (1, 2, 3)] == [log] * 3

    run(scenario, nodes=3)


def test_a_half_restored_topic_is_not_served_nor_backed_up_and_continues_after_a_crash(backups):
    async def scenario(cluster):
        log = await saved_and_deleted(cluster, backups)
        await half_restore(cluster, backups)
        await cluster.crash()
        await cluster.restart()
        broker, topic_id = cluster.processes[1].node.broker, image_of(cluster).topic_ids["t"]
        for call in (
            broker.read(topic_id, 0, 0, bytes_max=100, wait_ms=0),
            broker.list_offset(topic_id, 0, "latest"),
            broker.produce(topic_id, 0, empty_batch(0, 1, 0), leader_epoch=-1, acks=1),
            services_of(cluster).topics.grow(ROOT, "t", 5, validate_only=False),
        ):
            with pytest.raises(LogdError, match="being restored"):
                await call
        with pytest.raises(InvalidConfigError, match="only `logd backup restore"):
            await services_of(cluster).topics.alter(
                ROOT, "t", set_config={}, delete_config=["restore.source"]
            )
        assert "t" not in (await backups.create(cluster)).backup.image.topic_ids
        early = asyncio.ensure_future(write(cluster, "t", [b"early"]))
        await asyncio.sleep(3)
        assert (await backups.restore_topic(cluster, "t")).backup.number == 1
        await early
        assert values(cluster) == [*(each.value for each in log[2]), b"early"]

    run(scenario)


def test_a_restore_is_given_up_by_deleting_its_topic_even_if_that_is_protected(backups):
    async def scenario(cluster):
        log = await saved_and_deleted(cluster, backups)
        await half_restore(cluster, backups, config={"deletion.protection": "true"})
        with pytest.raises(UsageProblem, match="other values of -c"):
            await backups.restore_topic(cluster, "t", config={"retention.ms": "1d"})
        await cluster.admin().delete_topic("t")
        await backups.restore_topic(cluster, "t")
        assert stored(cluster, "t") == log

    run(scenario)


def test_the_backup_with_the_deleted_topic_is_named_and_its_successor_is_left_alone(backups):
    async def scenario(cluster):
        log = await saved_and_deleted(cluster, backups)
        before = Choice(at_ms=cluster.clock.wall_ms())
        await asyncio.sleep(5)
        await backups.create(cluster)
        with pytest.raises(NotFound, match=r"backup 2 has no topic 't'.*--number 1"):
            await backups.restore_topic(cluster, "t", choice=Choice(2))
        await cluster.create_topic("t")
        await write(cluster, "t", [b"again"])
        backup = (await backups.create(cluster)).backup
        with pytest.raises(TopicExistsError, match="never overwrites"):
            await backups.restore_topic(cluster, "t")
        assert "--number 1 restores the deleted one" in backups.notes[-1]
        await half_restore(cluster, backups, new_name="u", choice=before)
        with pytest.raises(TopicExistsError, match="another backup"):
            await backups.restore_topic(cluster, "t", new_name="u", choice=Choice(3))
        await backups.restore_topic(cluster, "t", new_name="u")
        live = {"backup_id": backup.backup_id, "topic_id": image_of(cluster).topic_ids["t"]}
        refused = await rpc(cluster, ROOT, "Backup/RestoreLog", **live, start_offset=1)
        assert "not being restored" in str(refused)
        assert (stored(cluster, "u"), values(cluster)) == (log, [b"again"])

    run(scenario)


@pytest.mark.parametrize("is_down_before", [True, False])
def test_one_node_may_be_down(backups, is_down_before):
    async def scenario(cluster):
        async def lose_leader():
            await cluster.crash(image_of(cluster).topic_named("t").partition(0).leader_id)

        log = await saved_and_deleted(cluster, backups)
        if is_down_before:
            await cluster.crash(2)
        before = None if is_down_before else at_call(3, lose_leader, has_batches)
        await backups.restore_topic(cluster, "t", before)
        async with asyncio.timeout(60), cluster.consumer("t", group_id="g") as member:
            assert (await member.getone()).offset == 20
        assert stored(cluster, "t") == log

    run(scenario, nodes=3)


def test_expired_records_get_their_time_again_and_a_setting_can_be_replaced(backups):
    async def scenario(cluster):
        log = await saved_and_deleted(cluster, backups, **{"retention.ms": "30s"})
        await asyncio.sleep(40)
        await backups.restore_topic(cluster, "t")
        assert any("retention.ms=30000 applies" in note for note in backups.notes)
        await backups.restore_topic(cluster, "t", new_name="u", config={"retention.ms": "-1"})
        await asyncio.sleep(20)
        assert stored(cluster, "t") == log
        await asyncio.sleep(30)
        assert (values(cluster), stored(cluster, "u")) == ([], log)

    run(scenario, config={"retention.check.interval.ms": "2s"})


def test_another_cluster_gets_committed_records_with_one_read_of_each_chunk(backups, monkeypatch):
    async def scenario(old):
        await old.create_topic("t")
        await services_of(old).schemas.register(ROOT, "t-value", avro())
        producer = old.producer(transactional_id="p")
        for value in numbered(15):
            await commit(producer, value)
            await abort(producer, b"aborted")
        await backups.create(old)
        reads, read = Counter(), backups.folder.read
        monkeypatch.setattr(backups.folder, "read", lambda *x: reads.update([x]) or read(*x))
        async with new_cluster() as new:
            await backups.restore_topic(new, "t")
            await commit(new.producer(transactional_id="p"), b"new")
            assert values(new) == [*numbered(15), b"new"]
        assert (len(reads) > 3, set(reads.values())) == (True, {1})
        assert any("subject t-value is missing" in note for note in backups.notes)

    run(scenario)


def test_a_missing_chunk_shows_at_once_and_a_damaged_one_is_never_served(backups):
    async def scenario(cluster):
        log = await saved_and_deleted(cluster, backups)
        topic_id = backups.folder.load().image.topic_ids["t"]
        file = max(backups.path.glob(f"logs/{topic_id.hex()}-0/*.log"))
        data = file.read_bytes()
        file.unlink()
        with pytest.raises(DataLossError, match="is missing"):
            await backups.restore_topic(cluster, "t")
        assert "t" not in image_of(cluster).topic_ids
        file.write_bytes(data[::-1])
        with pytest.raises(DataLossError, match="checksum"):
            await backups.restore_topic(cluster, "t")
        assert image_of(cluster).topic_named("t").restore_source
        file.write_bytes(data)
        await backups.restore_topic(cluster, "t")
        assert stored(cluster, "t") == log

    run(scenario)


@pytest.mark.parametrize("stride", [7, long_case(1)])
def test_a_queue_starts_paused_whichever_call_is_interrupted(backups, stride):
    async def scenario(cluster):
        app = cluster.app()
        await add(app.queue("q"), "abc")
        await work(app.queue("q"), most=1)
        await asyncio.sleep(1)
        await backups.create(cluster)
        for call in range(1, 100, stride):
            name = f"copy{call}"
            try:
                await backups.restore_topic(cluster, "q", at_call(call), new_name=name)
                break
            except Interrupted:
                await asyncio.sleep(1)
                await backups.restore_topic(cluster, "q", new_name=name)
            assert await work(app.queue(name)) == []
            await cluster.admin().queue(name).resume()
            assert await work(app.queue(name)) == ["b", "c"]
        assert call > 6 * stride

    run(scenario)


def test_a_restored_queue_loses_and_sends_nothing_until_it_is_resumed(backups):
    async def scenario(cluster):
        queues = await Queues(cluster).create("dead", "children")
        config = {
            "queue": "true",
            "queue.ttl.ms": "10s",
            "queue.expires.ms": "20s",
            "queue.dead_letter.exchange": "amq.default",
            "queue.dead_letter.routing_key": "dead",
            # Makes a checkpoint before the crash.
            "retention.ms": "2s",
        }
        await cluster.create_topic("q", config=config)
        await add(cluster.app().queue("q"), ["old"])
        await queues.add("q", schedule(every=1_000, start=cluster.clock.wall_ms() + 9_000))
        await queues.add("q", *flow(node("q/0/parent", node("children/0/x"))))
        await asyncio.sleep(1)
        await backups.create(cluster)
        await cluster.admin().delete_topic("q")
        await backups.restore_topic(cluster, "q")
        await asyncio.sleep(10)
        await cluster.crash()
        await cluster.restart()
        await asyncio.sleep(60)
        assert (await queues.ids("q", "waiting"), values(cluster, "dead")) == (["old"], [])
        assert await queues.ids("q", "failed") == []
        await cluster.admin().queue("q").resume()
        await asyncio.sleep(3)
        assert len(values(cluster, "dead")) == 2
        assert await queues.ids("q", "waiting")

    run(scenario)


def test_a_whole_restore_continues_with_its_backup_when_there_is_a_newer_one(backups):
    async def scenario(old):
        log = await saved_and_deleted(old, backups)
        async with new_cluster() as new:
            with pytest.raises(Interrupted):
                await backups.restore(new, at_call(3, matches=has_batches))
            saved = set(backups.path.glob("logs/*/*.log"))
            await old.create_topic("later")
            await write(old, "later", numbered(1))
            await backups.create(old)
            # Damage to the newer backup does not matter.
            max(set(backups.path.glob("logs/*/*.log")) - saved).write_bytes(b"")
            calls, progress = rig.Watched(new, None, rig.ROOT), Progress(len, len)
            await restore_cluster(calls, backups.folder, Choice(), None, progress)
            assert stored(new, "t") == log

    run(scenario)
