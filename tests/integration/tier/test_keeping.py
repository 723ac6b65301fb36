"""What the nodes and the bucket keep of a tiered topic, and for how long."""

import asyncio

import pytest
from logd_wire.errors import (
    InvalidConfigError,
    LogdError,
    OffsetNotAvailableError,
    StorageFullError,
)
from logd_wire.limits import KIB, MIB

from logd.metadata.tier_records import TierMoved
from logd.model.ids import NO_NODE
from logd.storage import tier_objects
from logd.testing import MemoryCluster
from tests.integration.backup.rig import image_of, numbered, partition_of, write
from tests.integration.tier.rig import (
    DELAY_S,
    NODES,
    TIERED,
    VALUES,
    fill,
    local_start,
    objects,
    offsets_of,
    reported,
    tiered,
    until,
    values,
)

pytestmark = pytest.mark.usefixtures("small_objects")


def start(cluster):
    return partition_of(cluster, "t").start_offset


def alter(cluster, config):
    return cluster.admin().alter_topic_config("t", config)


def test_every_replica_frees_its_disk_without_a_restart():
    async def scenario(cluster):
        await fill(cluster, {"file.delete.delay.ms": "1s"})
        await asyncio.sleep(15)
        for node, process in cluster.processes.items():
            folder = partition_of(cluster, "t", node=node).view.directory
            names = [each.name for each in process.files.list_dir(folder) if ".log" in each.name]
            assert sum(process.files.size(f"{folder}/{name}") for name in names) < 5 * KIB

    tiered(scenario, nodes=3)


def test_the_active_segment_of_an_idle_partition_is_uploaded():
    async def scenario(cluster):
        config = {"remote.storage.enable": "true", "local.retention.ms": "30s"}
        await cluster.create_topic("t", config=config)
        await write(cluster, "t", [b"only"])
        await asyncio.sleep(25)
        assert not objects(cluster)
        await until(lambda: local_start(cluster) == 1)
        assert len(objects(cluster)) == 1 and await values(cluster) == [b"only"]

    tiered(scenario)


def test_two_leaders_overlapping_uploads_give_one_history():
    async def scenario(cluster):
        await fill(cluster)
        cluster.bucket.latency_s, old = 3, image_of(cluster).topic_named("t").partition(0).leader_id
        cluster.bucket.requests.clear()
        await write(cluster, "t", VALUES[:20])
        await until(lambda: any(kind == "put" for kind, _ in cluster.bucket.requests))
        await cluster.admin().transfer_leader("t", 0, old % 3 + 1)
        await write(cluster, "t", VALUES[20:])
        await until(lambda: local_start(cluster) > 180)
        cluster.bucket.latency_s = 0.02

        def has_overlap():
            bases = [offsets_of(key).start for key in objects(cluster)]
            return len(bases) > len(set(bases))

        assert has_overlap() and await values(cluster) == VALUES * 2
        await until(lambda: not has_overlap())
        await cluster.admin().transfer_leader("t", 0, old)
        assert await values(cluster) == VALUES * 2

    tiered(scenario, nodes=3, config={"tier.delete_delay_ms": "40s"})


def test_pausing_and_resuming_uploads_leaves_no_gap():
    async def scenario(cluster):
        await fill(cluster)
        with pytest.raises(InvalidConfigError, match="must equal retention"):
            await alter(cluster, {"remote.log.copy.disable": "true"})
        await alter(cluster, {"remote.log.copy.disable": "true", "local.retention.bytes": "-2"})
        await asyncio.sleep(1)
        before = objects(cluster), local_start(cluster)
        await write(cluster, "t", VALUES)
        await asyncio.sleep(10)
        assert (objects(cluster), local_start(cluster)) == before
        assert await values(cluster) == VALUES * 2
        await alter(cluster, {"remote.log.copy.disable": "false", "local.retention.bytes": "2KiB"})
        await until(lambda: local_start(cluster) > 180)
        assert await values(cluster) == VALUES * 2

    tiered(scenario)


@pytest.mark.parametrize(
    ("setting", "first", "last"),
    [({"retention.records": "50"}, 30, 50), ({"retention.bytes": "14KiB"}, 30, 50)],
)
def test_retention_reaches_the_bucket_after_the_delay(setting, first, last):
    async def scenario(cluster):
        await fill(cluster)
        await alter(cluster, setting)
        await until(lambda: start(cluster) > 0)
        assert first <= start(cluster) <= last and await values(cluster) == VALUES[start(cluster) :]
        await asyncio.sleep(DELAY_S - 3)
        assert offsets_of(objects(cluster)[0]).start == 0
        await until(lambda: offsets_of(objects(cluster)[0]).start == start(cluster))
        sizes = sum(len(cluster.bucket.objects[key]) for key in objects(cluster))
        assert partition_of(cluster, "t").tier.pointer.size_bytes == sizes

    tiered(scenario)


def test_records_expire_by_age_in_the_tier_and_then_on_the_node():
    async def scenario(cluster):
        await fill(cluster, {"retention.ms": "100s"})
        await asyncio.sleep(60)
        await write(cluster, "t", VALUES)
        await asyncio.sleep(30)
        assert start(cluster) == 0
        await asyncio.sleep(20)
        assert 80 < start(cluster) <= 100
        await until(lambda: start(cluster) == local_start(cluster) == 200 and not objects(cluster))
        await write(cluster, "t", VALUES)
        await until(lambda: local_start(cluster) > 280)
        assert await values(cluster) == VALUES

    tiered(scenario)


@pytest.mark.parametrize("local", [{"local.retention.ms": "22s"}, {"local.retention.ms": "-2"}])
def test_a_slow_topic_forgets_its_records_as_soon_as_without_a_tier(local):
    async def scenario(cluster):
        config = {"remote.storage.enable": "true", "retention.ms": "24s", "segment.ms": "2s"}
        await cluster.create_topic("t", config=config | local)
        async with cluster.producer() as producer:
            for second in range(60):
                await producer.send_and_wait("t", b"a visit")
                assert second - 24 - 2 - 4 <= start(cluster) <= max(second - 23, 0)
                await asyncio.sleep(1)

    tiered(scenario)


@pytest.mark.parametrize(("local_ms", "kept_from"), [("1h", 100), ("3h", 0), ("-2", 0)])
def test_local_retention_believes_old_timestamps(local_ms, kept_from):
    async def scenario(cluster):
        config = {"retention.ms": "1h" if local_ms == "-2" else "3h", "local.retention.bytes": "-2"}
        await cluster.create_topic("t", config=TIERED | config | {"local.retention.ms": local_ms})
        await write(cluster, "t", VALUES, timestamp=cluster.clock.wall_ms() - 7_200_000)
        await asyncio.sleep(10)
        assert local_start(cluster) == kept_from and await values(cluster) == VALUES

    tiered(scenario)


@pytest.mark.parametrize("bytes_per_s", [1_200, 300])
def test_a_backlog_drains_over_a_link_that_is_too_narrow_for_all_puts(bytes_per_s):
    async def scenario(cluster):
        bucket, sending = cluster.bucket, []

        async def put(key, data):
            left = len(data)
            sending.append(key)
            try:
                for _ in range(8):
                    await asyncio.sleep(1)
                    if (left := left - bytes_per_s / len(sending)) <= 0:
                        bucket.objects[key] = data
                        return
                raise OffsetNotAvailableError("the server does not answer in time")
            finally:
                sending.remove(key)

        await cluster.create_topic("t", config={"segment.bytes": "2KiB"})
        await write(cluster, "t", VALUES)
        bucket.put = put
        await alter(cluster, TIERED)
        await until(lambda: local_start(cluster) > 80, limit_s=200)
        assert await values(cluster) == VALUES

    tiered(scenario)


def test_retention_and_trims_may_overtake_an_upload():
    async def scenario(cluster):
        await fill(cluster, {"retention.records": "120"})
        cluster.bucket.latency_s = 8
        await write(cluster, "t", VALUES * 2)
        await until(lambda: start(cluster) > 150)
        assert await cluster.admin().delete_records("t", {0: 203}) == {0: 203}
        cluster.bucket.latency_s = 0.02
        await until(lambda: local_start(cluster) > 280)
        await until(lambda: offsets_of(objects(cluster)[0]).start == 203)
        assert await values(cluster) == VALUES[3:]

    tiered(scenario)


def test_a_deleted_topic_leaves_no_objects_and_does_not_wait_for_the_bucket():
    async def scenario(cluster):
        await fill(cluster, partitions=2)
        before, cluster.bucket.is_away = objects(cluster), True
        await cluster.admin().delete_topic("t")
        cluster.bucket.is_away = False
        await asyncio.sleep(DELAY_S - 1)
        assert objects(cluster) == before
        await cluster.restart(cluster.leader())
        await until(lambda: not objects(cluster) and not image_of(cluster).tier.is_used)
        await asyncio.sleep(2)
        cluster.bucket.requests.clear()
        await asyncio.sleep(120)
        assert cluster.bucket.requests == []

    tiered(scenario, nodes=3)


def test_it_is_turned_on_for_an_existing_topic_and_off_and_on_again():
    async def scenario(cluster):
        await cluster.create_topic("t", config={"segment.bytes": "2KiB"})
        await write(cluster, "t", VALUES)
        await cluster.admin().delete_records("t", {0: 3})
        await alter(cluster, TIERED | {"deletion.protection": "true"})
        await until(lambda: local_start(cluster) > 80)
        assert await values(cluster) == VALUES[3:]
        off = {"remote.storage.enable": "false"}
        with pytest.raises(InvalidConfigError, match=r"remote\.log\.delete\.on\.disable"):
            await alter(cluster, off)
        with pytest.raises(InvalidConfigError, match="is protected"):
            await alter(cluster, off | {"remote.log.delete.on.disable": "true"})
        await alter(cluster, {"deletion.protection": "false"})
        await asyncio.sleep(3)
        old, kept = objects(cluster), local_start(cluster)
        await alter(cluster, off | {"remote.log.delete.on.disable": "true"})
        await write(cluster, "t", VALUES)
        assert await values(cluster) == VALUES[kept:] + VALUES
        await alter(cluster, TIERED)
        await until(lambda: local_start(cluster) > 180 and not set(old) & set(objects(cluster)))
        await cluster.restart(image_of(cluster).topic_named("t").partition(0).leader_id)
        assert await values(cluster) == VALUES[kept:] + VALUES

    tiered(scenario, nodes=3)


def test_a_full_disk_refuses_writes_drops_nothing_and_empties_when_the_bucket_is_back():
    async def scenario(cluster):
        await fill(cluster, {"segment.bytes": "64KiB", "local.retention.bytes": "0"})
        cluster.bucket.is_away, files, sent = True, cluster.files, []
        files.capacity = files.total_bytes() - files.free_bytes() + 3 * MIB
        async with cluster.producer(
            delivery_timeout_ms=20_000, request_timeout_ms=5_000
        ) as producer:
            with pytest.raises(LogdError) as caught:
                for value in numbered(200, size=30 * KIB):
                    await producer.send_and_wait("t", value)
                    sent.append(value)
        assert StorageFullError in (type(caught.value), type(caught.value.__cause__)) and sent
        assert local_start(cluster) <= 100
        cluster.bucket.is_away = False
        await until(lambda: files.free_bytes() > 2.5 * MIB)
        await asyncio.sleep(10)
        await write(cluster, "t", [b"again"])
        assert await values(cluster) == [*VALUES, *sent, b"again"]

    tiered(scenario, config={"disk.free_bytes_min": "2MiB", "disk.journal_bytes": "0"})


@pytest.mark.parametrize(("nodes", "segment"), [(1, "256KiB"), (1, "64MiB"), (3, "256KiB")])
def test_a_short_disk_gives_up_what_is_uploaded(nodes, segment, monkeypatch):
    monkeypatch.setattr(tier_objects, "OBJECT_BYTES", MIB)
    sent = numbered(80, size=100 * KIB)

    async def scenario(cluster):
        config = {"remote.storage.enable": "true", "segment.bytes": segment}
        await cluster.create_topic("t", config=config)
        leader = image_of(cluster).topic_named("t").partition(0).leader_id
        files = cluster.processes[short := leader % nodes + 1].files
        files.capacity = files.total_bytes() - files.free_bytes() + 6 * MIB
        async with cluster.producer() as producer:
            for value in sent:
                await producer.send_and_wait("t", value)
                await asyncio.sleep(0.3)
        await until(lambda: partition_of(cluster, "t", node=short).view.written_end_offset == 80)
        assert local_start(cluster) > 0 and await values(cluster) == sent

    tiered(scenario, nodes=nodes, config={"disk.free_bytes_min": "2MiB", "disk.journal_bytes": "0"})


def test_a_quota_counts_local_bytes():
    async def scenario(cluster):
        await cluster.admin().set_quota(topic="t", stored=40 * KIB)
        await fill(cluster)
        for _ in range(3):
            await asyncio.sleep(5)
            await write(cluster, "t", VALUES)
        assert await values(cluster) == VALUES * 4

    tiered(scenario)


def test_a_new_replica_copies_only_the_local_part_and_serves_all():
    async def scenario(cluster):
        await fill(cluster, replication_factor=1)
        new = image_of(cluster).topic_named("t").partition(0).leader_id % 3 + 1
        await cluster.admin().reassign_partitions({("t", 0): [new]})
        await until(lambda: image_of(cluster).topic_named("t").partition(0).replicas == (new,))
        assert local_start(cluster, node=new) > 80 and await values(cluster) == VALUES

    tiered(scenario, nodes=3)


def test_after_the_loss_of_the_only_replica_the_tier_remains():
    async def scenario(cluster):
        await fill(cluster, replication_factor=1)
        await asyncio.sleep(3)
        lost = image_of(cluster).topic_named("t").partition(0).leader_id
        end = partition_of(cluster, "t").tier.pointer.end_offset
        await cluster.crash(lost)
        await until(lambda: image_of(cluster).topic_named("t").partition(0).leader_id == NO_NODE)
        await cluster.admin(node=lost % 3 + 1).replace_node(lost, accept_data_loss=True)
        await cluster.add(lost, peers=[1, 2, 3])
        await write(cluster, "t", [b"new"])
        assert await values(cluster) == [*VALUES[:end], b"new"]

    tiered(scenario, nodes=3)


def test_records_that_a_power_loss_takes_from_the_log_stay_in_the_tier():
    async def scenario(cluster):
        config = TIERED | {"flush": "none", "segment.bytes": "1MiB"}
        await cluster.create_topic("t", config=config | {"local.retention.bytes": "-2"})
        await write(cluster, "t", VALUES)
        await until(lambda: partition_of(cluster, "t").tier.pointer.end_offset > 80)
        await asyncio.sleep(1)
        end, synced = partition_of(cluster, "t").tier.pointer.end_offset, cluster.files.synced()
        await cluster.crash()
        cluster.process.files = synced
        await cluster.restart()
        await write(cluster, "t", [b"new"])
        assert local_start(cluster) == end and await values(cluster) == [*VALUES[:end], b"new"]

    tiered(scenario, config={"retention.check.interval.ms": "1h"})


def test_a_pointer_that_a_recovery_has_set_back_is_bridged_by_the_listing():
    async def scenario(cluster):
        await fill(cluster)
        partition, broker = partition_of(cluster, "t"), cluster.process.node.broker
        old = partition.tier.pointer
        await write(cluster, "t", VALUES)
        await until(lambda: local_start(cluster) > 180)
        await asyncio.sleep(3)
        # No command moves a pointer back.
        await broker._metadata._propose([TierMoved(*partition.id, old)], 1_000)
        await cluster.restart()
        assert await values(cluster) == VALUES * 2
        await write(cluster, "t", VALUES)
        await asyncio.sleep(4 * DELAY_S)
        await cluster.restart()
        assert await values(cluster) == VALUES * 3

    tiered(scenario)


async def copy_of(cluster, config):
    """A cluster of one node on a copy of the stopped node's files, with the same bucket."""
    other = MemoryCluster(seed="copy", config=NODES | config)
    other.bucket = cluster.bucket
    make, files = other._make, cluster.files.synced()
    other._make = lambda node, settings: make(node, settings, files)
    return other


@pytest.mark.parametrize("starts_first", [False, True])
def test_a_copied_data_directory_deletes_nothing_until_it_claims_the_tier(starts_first):
    async def scenario(cluster):
        await fill(cluster)
        await cluster.stop()
        # Whichever starts first, a copy knows by its path or by its token that it is one.
        other = await copy_of(cluster, {"node.data_dir": "copy"} if starts_first else {})
        if not starts_first:
            await cluster.restart()
            await asyncio.sleep(3)
        async with other:
            before = objects(cluster)
            assert await values(other) == VALUES
            await other.admin().delete_records("t", {0: 50})
            await write(other, "t", VALUES)
            await asyncio.sleep(3 * DELAY_S)
            await other.admin().delete_topic("t")
            await asyncio.sleep(3 * DELAY_S)
            assert "claim-tier" in (await reported(other))["tier_not_owned"]
            assert objects(cluster) == before
            await cluster.restart()
            assert await values(cluster) == VALUES
            await asyncio.sleep(3)
            assert await reported(cluster) == {}
            assert await other.admin().claim_tier() == NODES["tier.location"]
            await until(lambda: not objects(cluster))
            await asyncio.sleep(61)
            assert "tier_not_owned" in await reported(cluster)

    tiered(scenario)


def test_a_cluster_that_has_moved_uploads_again_once_it_has_claimed_its_tier():
    async def scenario(cluster):
        await fill(cluster)
        for node in (1, 2, 3):
            await cluster.stop(node)
        peers = ",".join(f"{node}@moved-{node}:7172" for node in (1, 2, 3))

        def start_moved(node):
            config = {"listeners.peer": f"moved-{node}:7172", "cluster.peers": peers}
            return cluster.add(node, peers=[], config=config, files=cluster.processes[node].files)

        await asyncio.gather(*map(start_moved, (1, 2, 3)))
        before = dict(cluster.bucket.objects)
        await write(cluster, "t", VALUES)
        await asyncio.sleep(15)
        assert cluster.bucket.objects == before
        assert "has moved" in (await reported(cluster, 2))["tier_not_owned"]
        await cluster.admin().claim_tier()
        await until(lambda: local_start(cluster) > 180)
        assert await values(cluster) == VALUES * 2
        assert [await reported(cluster, node) for node in (1, 2, 3)] == [{}] * 3

    tiered(scenario, nodes=3)


def test_all_nodes_need_the_same_location():
    async def scenario(cluster):
        async def restart_with(location):
            await cluster.stop(3)
            files = cluster.processes[3].files
            await cluster.add(3, peers=[1, 2], config={"tier.location": location}, files=files)
            await asyncio.sleep(3)

        await restart_with("")
        with pytest.raises(InvalidConfigError, match="nodes 1 and 3 differ"):
            await cluster.create_topic("t", config=TIERED)
        await restart_with(NODES["tier.location"] + "/")
        await fill(cluster)
        await restart_with("s3://logd/other")
        await cluster.admin().transfer_leader("t", 0, 3)
        before = objects(cluster), local_start(cluster)
        await write(cluster, "t", VALUES)
        reading = asyncio.ensure_future(values(cluster))
        await asyncio.sleep(10)
        assert NODES["tier.location"] in (await reported(cluster, 3))["tier_misconfigured"]
        assert objects(cluster) == before[0] and local_start(cluster) <= 100 and not reading.done()
        await cluster.admin().transfer_leader("t", 0, 1)
        assert await reading == VALUES * 2

    tiered(scenario, nodes=3)
