"""Every advised way to free space acts within seconds on a full disk, and waits on another."""

import asyncio
import random

import pytest
from logd_wire.limits import MIB

from logd.testing import run
from tests.support.raw_queue import ME, Raw
from tests.support.replicated_topic import all_in_sync, copy_on, others, until

FLOOR = 8 * MIB
CONFIG = {"disk.free_bytes_min": str(FLOOR)}
VALUE = random.Random(1).randbytes(MIB // 2)
WAYS = {
    "trim": lambda admin: admin.delete_records("q", {0: -1}),
    "delete": lambda admin: admin.delete_topic("q"),
    "retention": lambda admin: admin.alter_topic("q", set_config={"retention.ms": "1"}),
    "purge": lambda admin: admin.queue("q").purge(),
}


async def filled(cluster, *, is_queue=False):
    raw = await Raw(cluster).create(queue=str(is_queue).lower())
    for _ in range(6):
        await raw.add(VALUE)
    return raw


def fill_disk(cluster, node):
    files = cluster.processes[node].files
    files.capacity -= files.free_bytes() - (FLOOR - 2 * MIB)
    return files


async def has_room_soon(*disks):
    async with asyncio.timeout(12):
        await until(lambda: all(files.free_bytes() > FLOOR for files in disks))


@pytest.mark.parametrize("nodes", [1, 3])
@pytest.mark.parametrize("way", WAYS)
def test_all_full_disks_get_room(way, nodes):
    async def scenario(cluster):
        await filled(cluster, is_queue=way == "purge")
        disks = [fill_disk(cluster, node) for node in cluster.processes]
        await WAYS[way](cluster.admin())
        await has_room_soon(*disks)

    run(scenario, nodes=nodes, config=CONFIG)


@pytest.mark.parametrize("way", WAYS)
def test_a_follower_that_cannot_append_gets_room(way):
    async def scenario(cluster):
        raw = await filled(cluster, is_queue=way == "purge")
        follower = others(raw.leader)[0]
        files = fill_disk(cluster, follower)
        for _ in range(6):
            await raw.add(VALUE)
        assert follower not in raw.topic.partition(0).isr
        await WAYS[way](cluster.admin())
        await has_room_soon(files)

    run(scenario, nodes=3, config=CONFIG)


def test_a_follower_that_is_full_by_itself_gets_room_in_an_idle_topic():
    async def scenario(cluster):
        raw = await filled(cluster)
        follower = others(raw.leader)[0]
        files = fill_disk(cluster, follower)
        await until(lambda: raw.node.broker.image.nodes[follower].evicted_for)
        await WAYS["retention"](cluster.admin())
        await has_room_soon(files)

    run(scenario, nodes=3, config=CONFIG)


def test_a_purge_keeps_the_jobs_in_other_states():
    async def scenario(cluster):
        raw = await filled(cluster, is_queue=True)
        later = await raw.add(b"later", delay=900_000)
        fill_disk(cluster, 1)
        await raw.queues.change(ME, "q", 0, "discard", offsets=range(later.base_offset))
        await until(lambda: copy_on(cluster, 1).view.start_offset == later.base_offset)
        await cluster.restart()
        assert await raw.counts() == (0, 0, 1, 0, 0)

    run(scenario, config=CONFIG)


@pytest.mark.parametrize("is_full", [False, True])
def test_only_a_full_node_gives_up_its_quarantine(is_full):
    async def scenario(cluster):
        await filled(cluster)
        await all_in_sync(cluster)
        await cluster.stop(3)
        files = fill_disk(cluster, 3) if is_full else cluster.processes[3].files
        await cluster.admin().delete_topic("q")
        await cluster.restart(3)
        assert files.free_bytes() > FLOOR
        assert bool(files.list_dir("quarantine")) != is_full

    run(scenario, nodes=3, config=CONFIG)


@pytest.mark.parametrize("nodes", [1, 3])
def test_a_full_node_keeps_what_may_be_the_only_copy(nodes):
    async def scenario(cluster):
        raw = await filled(cluster)
        files = fill_disk(cluster, 1)
        damaged, unknown = (f"1-{each.hex()}-0" for each in (raw.topic.topic_id, b"u" * 16))
        kept = {damaged, "1-copied-by-hand"}
        for name in (*kept, unknown):
            files.open(f"quarantine/{name}", create=True).close()
        await cluster.restart(1)
        await asyncio.sleep(10)
        left = {entry.name for entry in files.list_dir("quarantine")}
        assert left == (kept if nodes > 1 else {*kept, unknown})

    run(scenario, nodes=nodes, config=CONFIG)


@pytest.mark.parametrize(("way", "wait_s"), [("trim", 60), ("delete", 60), ("retention", 360)])
def test_with_room_the_delays_hold(way, wait_s):
    async def scenario(cluster):
        await filled(cluster)
        free, loop = cluster.files.free_bytes(), asyncio.get_running_loop()
        began = loop.time()
        await WAYS[way](cluster.admin())
        await asyncio.sleep(wait_s - 5)
        assert cluster.files.free_bytes() < free + MIB
        await until(lambda: cluster.files.free_bytes() > free + 2 * MIB)
        assert loop.time() - began < wait_s + 11

    run(scenario, config=CONFIG)
