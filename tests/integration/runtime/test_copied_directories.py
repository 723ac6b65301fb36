"""Copies of data directories run at new addresses, and leave their originals alone."""

from __future__ import annotations

import asyncio

import pytest

from logd.model.node_config import load_node_config
from logd.storage.files import read_all
from logd.storage.memory_files import MemoryFiles
from logd.testing import run
from logd.testing.process import ProcessDiedError, SimProcess
from logd.testing.rng import SimRng
from tests.support.loops import until


def at(host, node):
    return f"{host}-{node}:7172"


def peers(hosts):
    return ",".join(f"{node}@{at(host, node)}" for node, host in hosts.items())


def process_of(cluster, node, files, hosts, *, host="copy"):
    """Node `node` on the machine `host`, with the `cluster.peers` of `hosts`."""
    flags = {
        "node.id": str(node),
        "listeners.grpc": f"{host}-{node}:7171",
        "listeners.peer": at(host, node),
        "cluster.peers": peers(hosts),
        "security.insecure": "true",
    }
    process = SimProcess(
        loop=asyncio.get_running_loop(),
        network=cluster.network,
        files=files,
        clock=cluster.clock,
        rng=SimRng(f"{host}/{node}/{len(cluster.processes)}"),
        trace=cluster.trace,
        config=load_node_config(flags=flags)[0],
    )
    process.name = f"{host}-{node}"
    cluster.processes[100 + len(cluster.processes)] = process
    return process


def key_of(cluster, process):
    return next(key for key, each in cluster.processes.items() if each is process)


async def cold_copy(cluster, *nodes):
    """Write a record, stop the nodes, and return copies of their files."""
    await cluster.create_topic("orders", partitions=len(nodes))
    async with cluster.producer() as producer:
        await producer.send_and_wait("orders", b"tea", partition=0)
    voters = min(len(nodes), 3)
    await until(lambda: len(cluster.process.node.broker.quorum.voters) >= voters)
    for node in nodes:
        await cluster.stop(node)
    return {node: cluster.processes[node].files.synced() for node in nodes}


async def start(*processes):
    await asyncio.gather(*(each.start() for each in processes))


async def start_originals(cluster, *nodes):
    await start(*(cluster.processes[node] for node in nodes))
    await asyncio.sleep(5)


def state_of(cluster, node=1):
    broker = cluster.processes[node].node.broker
    return broker.quorum.term, broker.quorum.end_index, dict(broker.image.nodes)


def note_connections(cluster):
    """Fills with (who, whom) for every attempt to connect."""
    seen = set()
    cluster.network.partition(lambda client, address: bool(seen.add((client, address))))
    return seen


async def values_after_writing(cluster, process, value):
    node = key_of(cluster, process)
    async with cluster.producer(node=node) as producer:
        end = (await producer.send_and_wait("orders", value, partition=0)).offset
    async with cluster.consumer("orders", node=node, auto_offset_reset="earliest") as consumer:
        return [(await consumer.getone()).value for _ in range(end + 1)]


@pytest.mark.parametrize("started", [(1, 2, 3), (2, 3)])
def test_a_copied_cluster_serves_and_never_connects_to_its_original(started):
    async def scenario(cluster):
        await cluster.add(4, peers=[1, 2, 3])
        files = await cold_copy(cluster, 1, 2, 3, 4)
        await start_originals(cluster, 1, 2, 3, 4)
        before, seen = state_of(cluster), note_connections(cluster)
        hosts = dict.fromkeys((1, 2, 3), "copy")
        copies = [process_of(cluster, node, files[node], hosts) for node in started]
        await start(*copies)
        told = {node.address for node in copies[0].node.broker.image.nodes.values()}
        assert told <= {"", *(each.address for each in copies)}
        for each in copies:
            each.crash(power_loss=True)
        await start(*copies)
        fresh = MemoryFiles()
        await process_of(cluster, 6, fresh, hosts | {6: "copy"}).start()
        assert await values_after_writing(cluster, copies[0], b"copy") == [b"tea", b"copy"]
        assert not [pair for pair in seen if "copy" in pair[0] and "memory" in pair[1]]
        assert state_of(cluster) == before
        assert await values_after_writing(cluster, cluster.process, b"live") == [b"tea", b"live"]

    run(scenario, nodes=3, limit_s=120)


def test_a_copy_of_a_single_node_serves_beside_its_original():
    async def scenario(cluster):
        original = process_of(cluster, 1, MemoryFiles(), {1: "old"}, host="old")
        await original.start()
        await cluster.admin(node=key_of(cluster, original)).create_topic("orders")
        await original.stop()
        copy = process_of(cluster, 1, original.files.synced(), {1: "copy"})
        await start(original, copy)
        assert await values_after_writing(cluster, copy, b"copy") == [b"copy"]
        assert await values_after_writing(cluster, original, b"live") == [b"live"]

    run(scenario, limit_s=60)


@pytest.mark.parametrize("reaches_original", [True, False])
@pytest.mark.parametrize("own_host", ["copy", "memory"], ids=["copied", "cloned"])
@pytest.mark.parametrize("leads", [True, False], ids=["controller", "follower"])
@pytest.mark.each_value
def test_a_copy_of_a_running_node_is_refused(leads, own_host, reaches_original):
    async def scenario(cluster):
        files = await cold_copy(cluster, 1, 2, 3)
        await start_originals(cluster, 1, 2, 3)
        node = next(each for each in (1, 2, 3) if (each == cluster.leader()) == leads)
        if not reaches_original:
            cluster.network.partition(lambda *ends: ends == (f"copy-{node}", at("memory", node)))
        before = state_of(cluster)
        hosts = dict.fromkeys((1, 2, 3), "memory") | {node: own_host}
        copy = process_of(cluster, node, files[node], hosts)
        if leads and not reaches_original:
            # It cannot ask the controller, and the others refuse to hear it.
            starting = asyncio.ensure_future(copy.start())
            await asyncio.sleep(20)
            assert not starting.done()
            copy.crash(power_loss=False)
            await asyncio.gather(starting, return_exceptions=True)
        else:
            with pytest.raises(ProcessDiedError, match=f"already running at memory-{node}:7172"):
                await copy.start()
        await asyncio.sleep(5)
        assert state_of(cluster) == before

    run(scenario, nodes=3, limit_s=120)


@pytest.mark.parametrize("moved", [(3,), (2, 3)])
def test_nodes_move_while_the_others_keep_their_configuration(moved):
    async def scenario(cluster):
        await cluster.add(4, peers=[1, 2, 3])
        files = await cold_copy(cluster, 1, 2, 3, 4)
        hosts = dict.fromkeys((1, 2, 3), "memory") | dict.fromkeys(moved, "new")
        running = [
            process_of(cluster, node, files[node], hosts, host="new")
            if node in moved
            else cluster.processes[node]
            for node in (1, 2, 3, 4)
        ]
        for _ in range(2):
            await start(*running)
            assert (await values_after_writing(cluster, running[2], b"more"))[0] == b"tea"
            nodes = running[0].node.broker.image.nodes
            assert [nodes[node].peer_address for node in (1, 2, 3, 4)] == [
                each.peer_address for each in running
            ]
            for each in running:
                await each.stop()
        await start(*running)
        with pytest.raises(ProcessDiedError, match="already running at new-3:7172"):
            stale = dict.fromkeys((1, 2, 3), "memory")
            await process_of(cluster, 3, files[3].synced(), stale, host="memory").start()

    run(scenario, nodes=3, limit_s=120)


def test_a_node_that_was_started_with_wrong_peers_returns_to_its_cluster():
    async def scenario(cluster):
        files = await cold_copy(cluster, 1, 2, 3)
        stray = process_of(cluster, 1, files[1], dict.fromkeys((1, 2, 3), "copy"))
        starting = asyncio.ensure_future(stray.start())
        await asyncio.sleep(5)
        stray.crash(power_loss=False)
        await asyncio.gather(starting, return_exceptions=True)
        assert b"memory-2:7172" in read_all(files[1].synced(), "meta.json")
        back = process_of(cluster, 1, files[1], dict.fromkeys((1, 2, 3), "memory"), host="memory")
        await start(back, cluster.processes[2])
        assert b"memory-2:7172" not in read_all(files[1].synced(), "meta.json")

    run(scenario, nodes=3, limit_s=120)
