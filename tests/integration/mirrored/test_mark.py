"""Only a mirror changes a mirrored topic, and only until it is finished."""

import asyncio
from types import SimpleNamespace

import pytest
from logd_wire.errors import InvalidConfigError, InvalidRequestError, LogdError, TopicExistsError

from logd.model.mirror_source import LEASE_MS, LEASED_TOPICS_MAX, MIRROR_SETTINGS, Lease
from logd.testing import run
from tests.integration.backup.rig import image_of, partition_of, stored, write
from tests.integration.backup.test_transactions import commit
from tests.integration.mirrored.rig import REFUSAL, SOURCE, batch, mirrored, offsets
from tests.support.rights import ROOT, errors_in, rpc


@pytest.mark.parametrize("nodes", [1, 3])
def test_every_write_is_refused_until_the_finish(nodes):
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster, records=3)
        admin = cluster.admin()
        writes = (
            lambda: write(cluster, "t", [b"plain"]),
            lambda: commit(cluster.producer(transactional_id="x"), b"committed"),
            lambda: admin.delete_records("t", {0: 1}),
            lambda: admin.erase_keys("t", ["k"], validate_only=True),
            lambda: admin.alter_topic("t", partitions=2),
        )
        for each in writes:
            with pytest.raises(LogdError, match=REFUSAL) as refusal:
                await each()
            assert not refusal.value.retriable
        await asyncio.sleep(5)
        assert stored(cluster, "t")[:2] == (0, 3)
        await target.finish(topic_id)
        for node in cluster.processes:
            assert not partition_of(cluster, "t", node=node).config.refuses_writes
        for each in writes:
            await each()
        assert offsets(cluster) == [1, 2, 3, 4]

    run(scenario, nodes=nodes)


def test_a_mirror_changes_its_topic_and_users_cannot_change_the_mark():
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster, {"retention.bytes": "5"})
        await target.alter(topic_id, partitions=3, set_config={"retention.ms": "1h"})
        await target.alter(topic_id, partitions=2, delete_config=["retention.bytes"])
        assert await target.write(topic_id, 2, batch(0)) == 1
        for time_ms in (1_800_000_000_000, 5):
            await target.set_complete(topic_id, time_ms)
        admin = cluster.admin()
        for name in MIRROR_SETTINGS:
            for change in (
                admin.create_topic("u", config={name: "1"}),
                admin.alter_topic("t", set_config={name: "1"}),
                admin.alter_topic("t", delete_config=[name]),
                target.alter(topic_id, set_config={name: "1"}),
            ):
                with pytest.raises(InvalidConfigError, match="only `logd mirror`"):
                    await change
        await cluster.crash()
        await cluster.restart()
        topic = (await target.mirrored())["t"]
        assert (topic.mirror_source, topic.mirror_complete_ms) == (SOURCE, 1_800_000_000_000)
        await target.finish(topic_id)
        assert image_of(cluster).topic_named("t").config == {"retention.ms": "3600000"}

    run(scenario, nodes=3)


def test_a_finished_or_foreign_topic_is_never_changed():
    async def scenario(cluster):
        target, finished = await mirrored(cluster)
        await target.finish(finished)
        await cluster.create_topic("own")
        before = image_of(cluster)
        assert await target.create("new", SOURCE, 1, {}, validate_only=True) is None
        for name, topic_id in before.topic_ids.items():
            await target.finish(topic_id)
            with pytest.raises(TopicExistsError):
                await target.create(name, SOURCE, 1, {})
            for change in (
                target.write(topic_id, 0, batch(0)),
                target.trim(topic_id, 0, 1),
                target.alter(topic_id, partitions=2),
                target.set_complete(topic_id, 1),
            ):
                with pytest.raises(InvalidRequestError, match="is not mirrored"):
                    await change
            assert stored(cluster, name) == (0, 0, [])
            assert await target.renew("a", {topic_id: ""}) == {}
        assert image_of(cluster) is before

    run(scenario)


def test_a_write_that_the_finish_overtakes_inside_the_node_is_refused():
    async def scenario(cluster):
        target, topic_id = await mirrored(cluster)

        async def read_after_the_finish(work):
            await target.finish(topic_id)
            return work()

        cluster.process.node.broker.copies._disk = SimpleNamespace(read=read_after_the_finish)
        with pytest.raises(InvalidRequestError, match="is not mirrored"):
            await target.write(topic_id, 0, batch(0))
        assert stored(cluster, "t") == (0, 0, [])

    run(scenario)


def test_a_lease_has_one_holder_until_it_is_released_or_lapses():
    async def scenario(cluster):
        target, key = await mirrored(cluster)
        assert await target.leases([key]) == {key: Lease()}
        for problem in ("", "trimmed", ""):
            assert await target.renew("a", {key: problem}) == {key: Lease("a", problem)}
            await asyncio.sleep(LEASE_MS / 2_000)
            await target.release("b", [key])
            assert await target.renew("b", {key: "other"}) == {key: Lease("a", problem)}
        await target.release("a", [key])
        assert (await target.renew("b", {key: "long" * 9_999}))[key].holder == "b"
        await asyncio.sleep(LEASE_MS / 1_000)
        assert await target.renew("a", {key: ""}) == {key: Lease("a")}

        await cluster.crash(partition_of(cluster, "t").state.leader_id)
        assert await target.renew("a", {key: ""}) == {}
        async with asyncio.timeout(30):
            while await target.renew("a", {key: ""}) != {key: Lease("a")}:
                await asyncio.sleep(1)
        await target.finish(key)
        assert not partition_of(cluster, "t").config.refuses_writes

    run(scenario, nodes=3)


def test_invalid_requests_change_nothing():
    async def scenario(cluster):
        _, topic_id = await mirrored(cluster)
        new, old = {"topic_id": b"n" * 16, "name": "u", "source": "c/t"}, {"topic_id": topic_id}
        many = [{"topic_id": b"%16d" % number} for number in range(LEASED_TOPICS_MAX + 1)]
        before = image_of(cluster)
        for method, fields in (
            ("CreateMirror", new | {"topic_id": b"short"}),
            ("CreateMirror", new | {"name": "no name"}),
            ("CreateMirror", new | {"name": "__consumer_offsets"}),
            ("CreateMirror", new | {"source": ""}),
            ("CreateMirror", new | {"source": "c/\n"}),
            ("CreateMirror", new | {"partitions": -1}),
            ("CreateMirror", new | {"config": {"queue": "true"}}),
            ("CreateMirror", new | {"config": {"queue": " TRUE"}}),
            ("AlterMirror", {"topic_id": b"short"}),
            ("AlterMirror", old | {"partitions": 10**9}),
            ("AlterMirror", old | {"complete_ms": -1}),
            ("AlterMirror", old | {"set_config": {"queue": "true"}}),
            ("LeaseMirrors", {"holder": "h" * 1_001}),
            ("LeaseMirrors", {"topics": many}),
        ):
            [code] = errors_in(await rpc(cluster, ROOT, f"Backup/{method}", **fields))
            assert code.startswith("INVALID_"), (method, fields)
        assert image_of(cluster) is before

    run(scenario)
