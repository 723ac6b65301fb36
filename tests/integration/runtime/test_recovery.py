"""The survivor of a lost majority serves alone, takes empty nodes in, and keeps old ones out."""

from __future__ import annotations

import asyncio
import itertools
import random

import pytest
from logd_wire.errors import ConfigError

from logd.metadata import MetadataSettings
from logd.runtime.cluster.recovery import open_recovery
from logd.storage import read_all, write_synced
from logd.testing import run
from logd.testing.disk import CrashError
from logd.testing.process import ProcessDiedError
from tests.integration.runtime.test_loss_classes_on_disk import Untouched
from tests.support.replicated_topic import NODES, until


def image(cluster, node=1):
    return cluster.processes[node].node.broker.image


async def write(cluster, numbers, node=1, topic="t"):
    async with cluster.producer(node=node) as producer:
        for number in numbers:
            await producer.send_and_wait(topic, b"%d" % number)


async def read(cluster, node=1, topic="t", **options):
    found = []
    options = {"auto_offset_reset": "earliest", **options}
    async with cluster.consumer(topic, node=node, **options) as consumer:
        while batches := await consumer.getmany(timeout=2 if found else 10):
            found += [int(record.value) for batch in batches.values() for record in batch]
    return sorted(found)


async def filled(cluster, **config):
    await until(lambda: len(image(cluster).voters) == 3)
    await cluster.create_topic("t", partitions=3, config=config)
    await write(cluster, range(10))


async def crash(cluster, *nodes):
    for node in nodes:
        await cluster.crash(node)


def recover(cluster, node=1):
    with Untouched(cluster, node) as files, open_recovery(files) as recovery:
        copies = recovery.copies()
        if recovery.is_needed:
            recovery.carry_out(bytes([node]) * 8, cluster.clock.wall_ms())
        return copies


def is_durable(cluster, node=1):
    now = image(cluster, node)
    return len(now.voters) == 3 and all(
        MetadataSettings().min_insync_replicas(topic) == 2 and len(state.isr) == 3
        for topic in now.topics.values()
        for state in topic.partitions
    )


@pytest.mark.parametrize(
    ("survivor", "config"), [(1, {}), (2, {"min.insync.replicas": "2"}), (3, {"flush.ms": "100"})]
)
def test_the_survivor_serves_alone_and_empty_nodes_restore_durability(survivor, config):
    async def scenario(cluster):
        await filled(cluster, **config)
        placed = [state.replicas for state in image(cluster).topic_named("t").partitions]
        await asyncio.sleep(1)
        await crash(cluster, *NODES)
        copies = recover(cluster, survivor)
        assert {each.state for each in copies} == {"in sync"}
        assert sum(each.end_offset for each in copies) == 10
        await cluster.restart(survivor)
        await write(cluster, range(10, 20), survivor)
        assert await read(cluster, survivor) == list(range(20))
        assert cluster.processes[survivor].node.gauges().under_replicated == 3
        others = [node for node in NODES if node != survivor]
        await asyncio.gather(*(cluster.add(node, peers=NODES) for node in others))
        await until(lambda: is_durable(cluster, survivor))
        topic = image(cluster, survivor).topic_named("t")
        assert [state.replicas for state in topic.partitions] == placed
        await cluster.crash(survivor)
        await write(cluster, range(20, 30), others[0])
        assert await read(cluster, others[0]) == list(range(30))

    run(scenario, nodes=3, limit_s=300)


@pytest.mark.parametrize("used_before", [True, False])
def test_groups_transactions_jobs_and_users_work_on_the_survivor(used_before):
    async def use(cluster, number):
        async with cluster.producer(transactional_id="x") as producer, producer.transaction():
            await producer.send("t", b"%d" % number)
        await cluster.admin().create_user(f"user-{number}", password="a long password")
        app = cluster.app()

        @app.queue("q").task(name="double")
        async def double(n):
            return 2 * n

        async with cluster.worker(app):
            assert await (await double.send(number)).result() == 2 * number
        return await read(cluster, group_id="g", isolation_level="read_committed")

    async def scenario(cluster):
        await filled(cluster)
        seen = await use(cluster, 10) if used_before else [10]
        await crash(cluster, *NODES)
        recover(cluster)
        await cluster.restart(1)
        assert sorted(seen + await use(cluster, 11)) == list(range(12))
        assert len(image(cluster).access.users) == 1 + used_before
        await asyncio.gather(cluster.add(2, peers=NODES), cluster.add(3, peers=NODES))
        await until(lambda: is_durable(cluster))

    run(scenario, nodes=3, limit_s=300)


def test_empty_nodes_that_wait_already_join_after_the_recovery():
    async def scenario(cluster):
        await filled(cluster)
        await crash(cluster, 2, 3)
        await asyncio.sleep(5)
        joining = asyncio.gather(cluster.add(2, peers=NODES), cluster.add(3, peers=NODES))
        await asyncio.sleep(31)
        assert "logd node recover" in cluster.processes[2].node.waiting.words
        await cluster.stop(1)
        recover(cluster)
        await cluster.restart(1)
        await joining
        await until(lambda: is_durable(cluster))

    run(scenario, nodes=3, limit_s=300)


@pytest.mark.parametrize("first", ["the survivor", "the old members"])
def test_old_members_stop_and_stay_out_although_they_are_a_majority(first):
    async def both_are_refused(cluster):
        ends = await asyncio.gather(cluster.restart(2), cluster.restart(3), return_exceptions=True)
        assert all("was given up" in str(end) for end in ends)

    async def scenario(cluster):
        await filled(cluster)
        await crash(cluster, *NODES)
        recover(cluster)
        if first == "the old members":
            # Their term and their log overtake those of the survivor.
            for _ in range(4):
                await asyncio.gather(cluster.restart(2), cluster.restart(3))
            await cluster.admin(node=2).delete_topic("t")
        await cluster.restart(1)
        await until(lambda: not cluster.processes[2].alive and not cluster.processes[3].alive)
        await both_are_refused(cluster)
        await write(cluster, [10])
        assert await read(cluster) == list(range(11))
        await cluster.stop(1)
        await both_are_refused(cluster)

    run(scenario, nodes=3, limit_s=300)


def test_a_stale_survivor_gives_out_no_producer_id_or_leader_epoch_again():
    async def scenario(cluster):
        await filled(cluster)
        await cluster.create_topic("single", partitions=3, replication_factor=1)
        await cluster.stop(1)
        for node in (2, 3):
            await cluster.restart(node)
            await write(cluster, [99], node)
        lost = image(cluster, 2)
        told = await cluster.admin(node=2).describe_quorum()
        await crash(cluster, 2, 3)
        states = sorted((each.topic, each.state) for each in recover(cluster))
        assert states == [
            ("single", "in sync"),
            *[("single", "missing")] * 2,
            *[("t", "behind")] * 3,
        ]
        await cluster.restart(1)
        quorum = await cluster.admin().describe_quorum()
        assert quorum.term > told.term and quorum.applied_index > told.applied_index
        assert image(cluster).next_producer_id >= lost.next_producer_id
        before, after = (each.topic_named("t").partitions for each in (lost, image(cluster)))
        assert min(s.leader_epoch for s in after) > max(s.leader_epoch for s in before)
        await write(cluster, range(9), topic="single")
        assert await read(cluster, topic="single") == list(range(9))
        assert await read(cluster) == list(range(10))

    run(scenario, nodes=3, limit_s=300)


@pytest.mark.parametrize(("name", "lost"), [(f"{0:020}.log", 1), ("leader-epochs", 0)])
def test_a_damaged_survivor_serves_what_is_intact(name, lost):
    async def scenario(cluster):
        await until(lambda: len(image(cluster).voters) == 3)
        await cluster.create_topic("t")
        await write(cluster, range(10))
        await crash(cluster, 2, 3)
        await cluster.stop(1)
        with Untouched(cluster, 1) as files:
            path = f"partitions/{files.list_dir('partitions')[0].name}/{name}"
            data = bytearray(read_all(files, path))
            data[len(data) // 3] ^= 1
            write_synced(files, path, bytes(data))
        recover(cluster)
        await cluster.restart(1)
        await write(cluster, [10])
        assert len(await read(cluster, on_corrupt="skip")) == 11 - lost

    run(scenario, nodes=3, limit_s=300)


def test_a_running_node_is_refused():
    async def scenario(cluster):
        with pytest.raises(ConfigError, match="in use by a running node"):
            recover(cluster)

    run(scenario)


def is_interrupted(files, step, work):
    """Cut the power at that step of `work(files)`, if it has so many."""
    steps = itertools.count()

    def before(operation, path):
        if operation in ("sync", "sync_dir", "rename") and next(steps) >= step:
            raise CrashError(path)

    files.before = before
    try:
        work(files)
    except CrashError:
        files.crash(random.Random(step))
        return True
    finally:
        files.before = None
    return False


def test_a_power_loss_at_any_step_is_completed_by_a_repeat():
    def carry_out(files):
        with open_recovery(files) as recovery:
            recovery.carry_out(bytes(8), 0)

    async def scenario(cluster):
        await filled(cluster)
        await crash(cluster, *NODES)
        original = cluster.files.synced()
        step = 0
        while is_interrupted(files := original.synced(), step, carry_out):
            if step == 10:
                with pytest.raises(ProcessDiedError, match="was interrupted"):
                    await cluster.add(1, peers=NODES, files=files.synced())
            with open_recovery(files) as recovery:
                if recovery.is_needed:
                    recovery.carry_out(bytes(8), 0)
            await cluster.add(1, peers=NODES, files=files)
            assert await read(cluster) == list(range(10)), step
            await cluster.crash(1)
            step += 1
        assert step > 10

    run(scenario, nodes=3, limit_s=600)
