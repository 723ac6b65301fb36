"""Flipped bits in `raft/` are repaired from memory, from the peers, or by a recovery."""

from __future__ import annotations

import asyncio
import errno
import random

import pytest

from logd.runtime.cluster.recovery import open_recovery
from logd.runtime.quorum.raft_damage import damage_in
from logd.runtime.quorum.salvage import salvage
from logd.runtime.quorum.snapshots import stored_snapshots
from logd.storage import read_all, write_synced
from logd.testing import run
from logd.testing.process import ProcessDiedError
from tests.integration.runtime.test_loss_classes_on_disk import Untouched
from tests.integration.runtime.test_recovery import (
    crash,
    filled,
    image,
    is_durable,
    read,
    recover,
    write,
)
from tests.support.replicated_topic import NODES, until

KINDS = ("log", "snapshot", "hard-state")


def path_of(files, kind):
    if kind == "log":
        return next(
            f"raft/log/{e.name}" for e in files.list_dir("raft/log") if e.name.endswith(".log")
        )
    return stored_snapshots(files)[-1][1] if kind == "snapshot" else f"raft/{kind}"


def flip(files, kind, position=None, mask=4):
    path = path_of(files, kind)
    data = bytearray(read_all(files, path))
    data[len(data) // 2 if position is None else position] ^= mask
    write_synced(files, path, bytes(data))


def damage(cluster, node, kind, mask=4):
    with Untouched(cluster, node) as files:
        flip(files, kind, mask=mask)


def repairs(cluster, node):
    return cluster.processes[node].node.meters.repair.repaired_ranges


async def prepare(cluster, kind):
    if len(cluster.processes) > 1:
        await filled(cluster)
    else:
        await cluster.create_topic("t")
        await write(cluster, range(10))
    for process in cluster.processes.values() if kind == "snapshot" else ():
        assert await process.node._membership.consensus.rewrite_files()
    await cluster.create_topic("later")
    await until(lambda: all("later" in image(cluster, n).topic_ids for n in cluster.processes))


@pytest.mark.parametrize("kind", [*KINDS, "log/leader-epochs"])
def test_running_nodes_repair_themselves_even_if_all_are_damaged(kind):
    async def scenario(cluster):
        await prepare(cluster, kind)
        assert [repairs(cluster, node) for node in NODES] == [0, 0, 0]
        for node in NODES:
            damage(cluster, node, kind, 0xFF)
        await until(lambda: all(repairs(cluster, node) for node in NODES))
        await cluster.add(4, peers=NODES)
        assert [damage_in(cluster.processes[node].files) for node in NODES] == [[], [], []]
        await crash(cluster, *NODES)
        await asyncio.gather(*map(cluster.restart, NODES))
        assert "later" in image(cluster).topic_ids
        assert await read(cluster) == list(range(10))

    run(scenario, nodes=3, config={"scrub.interval_ms": "100"}, limit_s=120)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize(("node", "how"), [(1, "stop"), (3, "crash")])
@pytest.mark.each_value
def test_a_starting_node_copies_the_metadata_and_keeps_its_partitions(kind, node, how):
    async def scenario(cluster):
        await prepare(cluster, kind)
        await cluster.create_topic("single", partitions=3, replication_factor=1)
        await write(cluster, range(30), topic="single")
        await getattr(cluster, how)(node)
        damage(cluster, node, kind, 0xFF)
        await cluster.restart(node)
        assert repairs(cluster, node) == 1
        assert await read(cluster, topic="single") == list(range(30))
        await cluster.crash(2)
        await write(cluster, [10])
        assert await read(cluster) == list(range(11))

    run(scenario, nodes=3, limit_s=120)


@pytest.mark.parametrize("kind", KINDS)
@pytest.mark.parametrize("started", [(1, 2), NODES])
@pytest.mark.each_value
def test_one_whole_voter_is_enough(kind, started):
    async def scenario(cluster):
        await prepare(cluster, kind)
        await crash(cluster, *NODES)
        damage(cluster, 1, kind)
        damage(cluster, 3, kind)
        await asyncio.gather(*map(cluster.restart, started))
        await cluster.create_topic("after")
        assert await read(cluster) == list(range(10))

    run(scenario, nodes=3, limit_s=120)


def test_a_node_that_has_set_its_log_aside_elects_nobody_who_lacks_it():
    async def scenario(cluster):
        await filled(cluster)
        await cluster.stop(2)
        await cluster.create_topic("later")
        await cluster.crash(3)
        damage(cluster, 3, "log")
        cluster.processes[3].on_file_operation = lambda _, path: (
            cluster.isolate(1) if "set-aside" in path else None
        )
        starting = asyncio.ensure_future(cluster.restart(3))
        await until(lambda: cluster.processes[3].alive and repairs(cluster, 3))
        await crash(cluster, 1, 3)
        await asyncio.gather(starting, return_exceptions=True)
        cluster.heal()
        starting = asyncio.gather(cluster.restart(2), cluster.restart(3))
        await asyncio.wait([starting], timeout=15)
        assert cluster.leader() is None
        await asyncio.gather(cluster.restart(1), starting)
        await until(lambda: is_durable(cluster))
        assert "later" in image(cluster, 2).topic_ids

    run(scenario, nodes=3, limit_s=120)


@pytest.mark.parametrize(("kind", "mask"), [("log", 4), ("snapshot", 4), ("hard-state", 0xFF)])
@pytest.mark.parametrize("how", ["stop", "crash"])
def test_a_single_node_names_the_command_that_brings_it_back(kind, mask, how):
    async def scenario(cluster):
        await prepare(cluster, kind)
        await getattr(cluster, how)()
        damage(cluster, 1, kind, mask)
        with pytest.raises(ProcessDiedError) as died:
            await cluster.restart()
        assert "logd node recover" in died.value.__cause__.hint
        recover(cluster)
        await cluster.restart()
        assert "later" in image(cluster).topic_ids
        assert await read(cluster) == list(range(10))

    run(scenario, limit_s=120)


@pytest.mark.parametrize("how", ["stop", "crash"])
def test_a_flip_in_any_byte_of_the_log_is_found_and_corrected(how):
    async def scenario(cluster):
        await prepare(cluster, "log")
        whole, rng = image(cluster), random.Random(how)
        await getattr(cluster, how)()
        files = cluster.files.synced()
        for position in range(files.size(path_of(files, "log"))):
            mask = 1 << rng.randrange(8)
            flip(files, "log", position, mask)
            assert damage_in(files), position
            assert salvage(files, whole.cluster_id).image == whole, position
            flip(files, "log", position, mask)

    run(scenario)


def test_an_entry_beyond_correction_costs_its_topic_whose_files_are_kept():
    async def scenario(cluster):
        await cluster.create_topic("unlucky")
        await prepare(cluster, "log")
        await cluster.stop()
        with Untouched(cluster, 1) as files:
            flip(files, "log", read_all(files, path_of(files, "log")).index(b"unlucky"), 0xFF)
            with open_recovery(files) as recovery:
                assert len(recovery.found.unreadable) == len(recovery.orphans()) == 1
        recover(cluster)
        await cluster.restart()
        assert sorted(image(cluster).topic_ids) == ["later", "t"]
        assert len(cluster.files.list_dir("orphans")) == 1
        assert await read(cluster) == list(range(10))

    run(scenario, limit_s=120)


@pytest.mark.parametrize("how", ["stop", "crash"])
def test_a_start_on_damage_in_any_file_destroys_nothing(how):
    async def scenario(cluster):
        await prepare(cluster, "snapshot")
        await getattr(cluster, how)()
        original = cluster.files.synced()
        # The fields of a batch that its checksum does not cover, and the last entry.
        places = [("log", position) for position in (7, 11, 15, 16, -1)]
        places += [("ledger", position) for position in range(20, 300, 64)]
        places += [(f"log/{e.name}", None) for e in original.list_dir("raft/log") if e.size]
        for kind, position in places:
            flip(files := original.synced(), kind, position)
            try:
                await cluster.add(1, peers=[], files=files)
            except ProcessDiedError:
                recover(cluster)
                await cluster.restart()
            assert sorted(image(cluster).topic_ids) == ["later", "t"], (kind, position)
            await cluster.stop()

    run(scenario, limit_s=120)


@pytest.mark.parametrize("call", ["read_all", "verify_log", "stored_snapshots"])
def test_a_lack_of_file_descriptors_is_no_damage_and_stops_no_node(call, monkeypatch):
    refused = []

    def refuse(*_):
        refused.append(call)
        raise OSError(errno.EMFILE, "Too many open files")

    async def scenario(cluster):
        monkeypatch.setattr(f"logd.runtime.quorum.raft_damage.{call}", refuse)
        await until(lambda: len(refused) >= 3)
        assert repairs(cluster, 1) == 0

    run(scenario, config={"scrub.interval_ms": "100"})
