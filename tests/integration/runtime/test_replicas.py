"""Three nodes that copy partitions: what a replica does about a log that it cannot stand on."""

from __future__ import annotations

import asyncio

from logd.storage import remove_tree
from logd.testing import MemoryCluster, run
from logd.testing.disk import DiskLatency
from tests.support.loops import until
from tests.support.replicated_topic import segments_on


async def all_alike(cluster: MemoryCluster) -> bytes:
    """The bytes of partition 0, once every node has them and counts as in sync."""
    async with asyncio.timeout(30):
        while True:
            found = [
                each
                for process in cluster.processes.values()
                for each in process.node._partitions.all()
            ]
            ends = {(each.view.durable_end_offset, each.high_watermark) for each in found}
            owes = any(it.tail and it.tail.owed(it.log.active_segment)[1] for it in found)
            if len(ends) == 1 and not owes and all(len(each.state.isr) == 3 for each in found):
                break
            await asyncio.sleep(0.1)
    copies = [b"".join(segments_on(cluster, node)) for node in cluster.processes]
    assert copies[0] == copies[1] == copies[2]
    return copies[0]


def test_a_replica_whose_folder_is_gone_is_copied_anew() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        topic = await cluster.create_topic("t")
        topic_id = bytes.fromhex(topic.id)
        async with cluster.producer() as producer:
            for number in range(50):
                await producer.send_and_wait("t", b"%d" % number)
        before = await all_alike(cluster)
        await cluster.stop(2)
        files = cluster.processes[2].files
        hook, files.before = files.before, None
        remove_tree(files, f"partitions/{topic_id.hex()}-0")
        files.before = hook
        await cluster.restart(2)
        assert await all_alike(cluster) == before

    run(scenario, nodes=3)


def test_partitions_that_refuse_acks_all_are_counted() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("strict", config={"min.insync.replicas": "3"})
        await cluster.create_topic("usual")
        node = cluster.processes[1].node
        assert (node.gauges().under_replicated, node.gauges().under_min_isr) == (0, 0)
        await cluster.crash(3)
        async with asyncio.timeout(30):
            while node.gauges().under_replicated < 2:
                await asyncio.sleep(0.1)
        assert (node.gauges().under_min_isr, node.gauges().leaderless) == (1, 0)

    run(scenario, nodes=3)


def test_a_node_that_closes_its_logs_copies_from_no_new_leader() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("t")
        (topic,) = cluster.processes[1].node.broker.image.topics.values()
        state = topic.partition(0)
        leaving, next_leader = (node for node in state.replicas if node != state.leader_id)
        node, other = cluster.processes[leaving].node, cluster.processes[next_leader].node
        await until(lambda: bool(node._partitions.all()))
        (log,) = node._partitions.all()
        empty_journal, may_close = node._driver.empty_journal, asyncio.Event()
        is_closing = asyncio.Event()

        async def pause_the_close() -> None:
            is_closing.set()
            await may_close.wait()
            await empty_journal()

        node._driver.empty_journal = pause_the_close
        stopping = asyncio.ensure_future(cluster.stop(leaving))
        await until(lambda: other.broker.image.nodes[leaving].fenced)
        await is_closing.wait()
        epoch = log.leader_epoch
        moved = await cluster.admin(node=next_leader).transfer_leader("t", 0, next_leader)

        def hears() -> bool:
            heard = node.broker.image.topics[topic.topic_id].partition(0)
            return heard.leader_id == next_leader

        await until(hears)
        assert not stopping.done(), "it hears of the new leader while it closes"
        may_close.set()
        await stopping
        assert log.leader_epoch == epoch < moved.leader_epoch

    run(scenario, nodes=3, latency=DiskLatency(sync_ms=300))


def test_planned_transfers_lose_nothing_while_a_producer_writes() -> None:
    async def scenario(cluster: MemoryCluster) -> None:
        await cluster.create_topic("t")
        stop = asyncio.Event()
        sent: list[int] = []
        gaps: list[float] = []
        loop = asyncio.get_running_loop()

        async def write() -> None:
            async with cluster.producer() as producer:
                while not stop.is_set():
                    began = loop.time()
                    record = await producer.send_and_wait("t", b"%d" % len(sent))
                    sent.append(record.offset)
                    gaps.append(loop.time() - began)

        writing = asyncio.ensure_future(write())
        admin = cluster.admin()
        for node in (2, 3, 1, 3, 2):
            count = len(sent)
            async with asyncio.timeout(30):
                while len(sent) < count + 20:
                    await asyncio.sleep(0.01)
            moved = await admin.transfer_leader("t", 0, node)
            assert (moved.leader, sorted(moved.isr)) == (node, [1, 2, 3])
        stop.set()
        await writing
        assert sent == list(range(len(sent))), "every record once, in order"
        assert max(gaps) < 0.3, "a transfer is hardly noticed"
        await all_alike(cluster)

    run(scenario, nodes=3)
