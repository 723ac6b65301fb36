"""A large idle cluster of whole nodes that loses a node and its controller, and gets both back."""

from __future__ import annotations

import asyncio
import time
import tracemalloc
from collections import Counter
from contextlib import asynccontextmanager
from dataclasses import dataclass, field

from logd_client._transport.methods import GET_METADATA
from logd_proto.v1 import log_pb2

from logd.runtime.quorum.image_codec import decode_image, encode_image
from logd.testing.cluster import MemoryCluster, address_of
from tests.sim.scale.loop import MeteredLoop, Usage

VOTERS = (1, 2, 3)
REPLICAS = 3
#: All in virtual seconds.
POLL_S = 0.02
IDLE_S = 2.0
PHASE_S_MAX = 120.0


@dataclass(frozen=True)
class Size:
    nodes: int
    topics: int
    partitions_per_topic: int

    @property
    def partitions(self):
        return self.topics * self.partitions_per_topic


@dataclass
class Phase:
    """What happened from an event until every node knew of its end."""

    seconds: float = 0.0
    records: int = 0
    elections: int = 0
    #: By method: messages between all nodes, and those to or from the controller.
    messages: Counter = field(default_factory=Counter)
    controller_messages: Counter = field(default_factory=Counter)
    controller: Usage = field(default_factory=Usage)
    #: The most that any observer spent, except one that starts.
    observer: Usage = field(default_factory=Usage)
    starting: Usage = field(default_factory=Usage)


@dataclass
class Report:
    size: Size
    phases: dict = field(default_factory=dict)
    #: Sizes and counts, by a name that includes the unit.
    figures: dict = field(default_factory=dict)
    #: By "node" and "controller": the replicas on the one that was lost.
    lost_replicas: dict = field(default_factory=dict)
    #: Nodes that were fenced, and terms that began, without cause.
    needless_fences: set = field(default_factory=set)
    needless_elections: int = 0


def simulate(size, *, charges, slowdown=1.0, seed=0, on_phase=lambda name, phase: None):
    """Run the scenario. `charges`: CPU time, times `slowdown`, delays a node; see `MeteredLoop`."""
    loop = MeteredLoop(lambda: time.thread_time() * slowdown)

    async def main():
        cluster = await MemoryCluster(nodes=len(VOTERS), seed=seed).__aenter__()
        try:
            report = await Scenario(loop, cluster, size, on_phase).run(charges)
            assert not cluster.network.failures, cluster.network.failures
            assert not loop.failures, loop.failures
            return report
        finally:
            loop.stop_charging()
            # A clean stop of each node would move all partitions again and again.
            for process in cluster.processes.values():
                process.crash(power_loss=False)

    try:
        return loop.run(main())
    finally:
        loop.finish()


class Scenario:
    def __init__(self, loop, cluster, size, on_phase):
        self._loop = loop
        self._cluster = cluster
        self._size = size
        self._on_phase = on_phase
        self._report = Report(size)
        self._phase = Phase()
        self._controller = cluster.processes[cluster.leader()]
        #: The node that is down or starting.
        self._absent = None
        cluster.network.interceptor = self._count

    async def run(self, charges):
        cluster = self._cluster
        joining = range(len(VOTERS) + 1, self._size.nodes + 1)
        await asyncio.gather(*(cluster.add(node, peers=VOTERS) for node in joining))
        await self._until(lambda image: len(image.voters) == len(VOTERS))
        self._loop.charges = charges
        first_term = self._controller.node.broker.quorum.term
        async with self._measured("create"):
            await self._create_topics()
        await self._rest()
        async with self._measured("idle"):
            await self._rest()
        self._count_connections()
        async with self._measured("metadata answer"):
            await self._ask_for_metadata()
        await self._lose_and_return("node", self._size.nodes)
        await self._lose_and_return("controller", cluster.leader())
        await self._rest()
        elections = self._controller.node.broker.quorum.term - first_term
        needed = self._report.phases["controller lost"].elections
        self._report.needless_elections = elections - needed
        self._measure_metadata()
        return self._report

    async def _create_topics(self):
        size, admin = self._size, self._cluster.admin(node=self._size.nodes)
        for number in range(size.topics):
            await admin.create_topic(
                f"topic-{number}", partitions=size.partitions_per_topic, replication_factor=REPLICAS
            )
        await admin.close()
        await self._until(lambda image: len(image.topics) == size.topics)
        for process in self._cluster.processes.values():
            await process.node._membership.metadata.wait_followed()

    async def _ask_for_metadata(self):
        channel = self._cluster.transport().connect(address_of(self._size.nodes))
        request = log_pb2.GetMetadataRequest(all_topics=True)
        answer = await channel.unary(GET_METADATA, request, timeout_ms=10_000)
        await channel.close()
        assert sum(len(topic.partitions) for topic in answer.topics) == self._size.partitions
        self._report.figures["metadata answer, bytes"] = answer.ByteSize()

    async def _lose_and_return(self, what, node):
        """The node's machine falls silent, so that only timeouts show the loss."""
        cluster, self._absent = self._cluster, node
        replicas = self._controller.node.broker.image.partitions_of(node)
        self._report.lost_replicas[what] = len(list(replicas))
        async with self._measured(f"{what} lost"):
            cluster.isolate(node)
            await cluster.crash(node, power_loss=False)
            await self._until(
                lambda image: (
                    image.nodes[node].fenced
                    and all(node not in at.isr and at.leader_id in at.isr for at in _states(image))
                )
            )
        await self._rest()
        async with self._measured(f"{what} returns", starting=node):
            cluster.heal()
            starting = asyncio.ensure_future(cluster.restart(node))
            await self._until(lambda image: all(len(at.isr) == REPLICAS for at in _states(image)))
            await starting
        self._absent = None

    async def _rest(self):
        for _ in range(round(IDLE_S / POLL_S)):
            await self._look()

    async def _look(self):
        """Wait a moment, and return the metadata of whoever is the controller then."""
        await asyncio.sleep(POLL_S)
        self._controller = self._cluster.processes.get(self._cluster.leader(), self._controller)
        metadata = self._controller.node._membership.metadata
        fenced = metadata.image.nodes.keys() - metadata.image.nodes_in_service
        self._report.needless_fences |= fenced - {self._absent}
        return metadata

    async def _until(self, holds):
        """Wait until it holds of the controller's image, and every running node has that image."""
        deadline = self._loop.time() + PHASE_S_MAX
        seen, index = None, None
        while index is None or any(each.applied_index < index for each in self._metadata()):
            assert self._loop.time() < deadline, f"the cluster does not settle: {self._phase}"
            metadata = await self._look()
            if metadata.image is not seen:
                seen = metadata.image
                index = metadata.applied_index if holds(seen) else None

    def _metadata(self):
        running = (each for each in self._cluster.processes.values() if each.up)
        return [each.node._membership.metadata for each in running]

    @asynccontextmanager
    async def _measured(self, name, starting=None):
        phase = self._phase = Phase()
        self._loop.take_usage()
        began, before = self._loop.time(), self._controller.node.broker.quorum
        yield
        self._phase = Phase()
        after, usage = self._controller.node.broker.quorum, self._loop.take_usage()
        phase.seconds = self._loop.time() - began
        phase.records = after.applied_index - before.applied_index
        phase.elections = after.term - before.term
        phase.controller = usage[self._controller.node]
        processes = self._cluster.processes
        if starting is not None:
            phase.starting = usage[processes[starting].node]
        observers = [usage[processes[node].node] for node in processes.keys() - {*VOTERS, starting}]
        slowest = max(observers, key=lambda each: each.longest_step_s, default=Usage())
        cpu_s = max((each.cpu_s for each in observers), default=0.0)
        phase.observer = Usage(cpu_s, slowest.longest_step_s, slowest.longest_step)
        self._report.phases[name] = phase
        self._on_phase(name, phase)

    def _count(self, connection, method, to_server, data):
        method, controller = method.rpartition("/")[2], self._controller
        self._phase.messages[method] += 1
        if connection.client == controller.name or connection.address == controller.peer_address:
            self._phase.controller_messages[method] += 1
        return False

    def _count_connections(self):
        accepted = Counter(each.address for each in self._cluster.network.connections())
        self._report.figures |= {
            "connections between nodes": accepted.total(),
            "connections to the controller": accepted.pop(self._controller.peer_address),
            "connections to another node": max(accepted.values()),
        }

    def _measure_metadata(self):
        snapshot = encode_image(self._controller.node.broker.image)
        tracemalloc.start()
        image = decode_image(snapshot)
        image_bytes, _ = tracemalloc.get_traced_memory()
        tracemalloc.stop()
        assert all(each.image == image for each in self._metadata()), "the images differ"
        # Segments are preallocated.
        files = self._controller.files.synced_files("raft/log").values()
        self._report.figures |= {
            "snapshot, bytes": len(snapshot),
            "metadata log on disk, bytes": sum(len(data.rstrip(b"\0")) for data in files),
            "image in memory, bytes": image_bytes,
        }


def _states(image):
    return (state for topic in image.topics.values() for state in topic.partitions)
