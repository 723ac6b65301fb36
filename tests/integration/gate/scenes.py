"""One transactional id on three nodes, driven batch by batch, with calls that can be held up."""

from __future__ import annotations

import asyncio
import itertools

from logd_wire import iter_headers
from logd_wire.batch import TRANSACTIONAL_BIT
from logd_wire.control import is_marker, read_marker
from logd_wire.errors import LogdError, NetworkError

from logd.model.ids import TopicPartitionId
from logd.model.transactions import Transactional
from logd.node.services.produce_writer import Batch
from logd.observe import RequestMeters
from logd.runtime.transactions.coordinator import partition_of
from logd.testing import run
from tests.support.loops import until
from tests.support.rights import ROOT
from tests.unit.wire import twin


def batch(producer, sequence, attributes=TRANSACTIONAL_BIT, size=1):
    return twin.batch_bytes(
        twin.record_bytes(0, 0, b"k", b"v" * size),
        attributes=attributes,
        producer_id=producer[0],
        producer_epoch=producer[1],
        base_sequence=sequence,
    )


class Scene:
    """The id's coordinator does not lead partition 0 of `t`, so calls cross the network."""

    def __init__(self, cluster, *, adds):
        self.cluster, self.adds = cluster, adds

    async def begin(self, partitions):
        topic = await self.cluster.create_topic("t", partitions=partitions, replication_factor=3)
        self.leader, self.second, self.coordinator = topic.partitions[0].replicas
        self.topic_id = self.broker(1).image.topic_ids["t"]
        self.key = TopicPartitionId(self.topic_id, 0)
        for number in itertools.count():
            self.name = f"id-{number}"
            if (await self.broker(1).transactions.find(self.name)).leader_id == self.coordinator:
                break
        self.number = partition_of(self.name)
        await asyncio.sleep(0.3)
        self.producer = await self.initialize()

    def broker(self, node):
        return self.cluster.processes[node].node.broker

    def services(self, node):
        return self.cluster.processes[node].node.services

    def gate(self, node=None):
        return self.broker(node or self.leader).transaction_gate

    def partition(self, node=None, number=0):
        node = self.cluster.processes[node or self.leader].node
        return node._partitions.get(TopicPartitionId(self.topic_id, number))

    # --- the client ---------------------------------------------------------------------------

    async def initialize(self, name=None):
        service = self.services(self.coordinator).transactions
        return (await service.initialize(ROOT, name or self.name, 900_000, None)).producer

    async def add(self, *numbers):
        service = self.services(self.coordinator).transactions
        named = [("t", number) for number in numbers or [0]]
        assert not any(await service.add_partitions(ROOT, self.name, self.producer, named))

    async def end(self, *, commit, marked=True):
        self.producer = await self.services(self.coordinator).transactions.end(
            ROOT, self.name, self.producer, commit=commit, raises_epoch=self.adds
        )
        if marked:
            await self.marked()

    async def marked(self):
        await until(lambda: not self.owes())

    def owes(self):
        machines = self.broker(self.coordinator).transactions.machines
        return any(each.owes(self.name) for each in machines)

    def batch(self, sequence, *, number=0, producer=None, name=None, acks=-1):
        named = Transactional(name or self.name, self.adds)
        records = batch(producer or self.producer, sequence)
        return Batch(0, self.topic_id, number, -1, acks, records, named)

    def writer(self, answer, caller=ROOT, node=None):
        records, meter = self.services(node or self.leader).records, RequestMeters().of("Produce")
        return records.writer(caller, answer, meter=meter, where="test")

    async def write(self, *batches, node=None):
        """Hands the batches over; returns a future of the offset, or the error, of each."""
        results = [asyncio.get_running_loop().create_future() for _ in batches]

        def answer(sent, result):
            is_error = isinstance(result, LogdError)
            results[sent.id].set_result(result if is_error else result.base_offset)

        for number, each in enumerate(batches):
            each.id = number
        await self.writer(answer, node=node).write(batches)
        return asyncio.gather(*results)

    async def send(self, sequence, *, node=None, **fields):
        """The batch's offset, or the name of its error."""
        (result,) = named(await (await self.write(self.batch(sequence, **fields), node=node)))
        return result

    def log(self, node=None, number=0):
        """What is written: the sequence of each batch, and "commit" or "abort"."""
        view, found = self.partition(node, number).view, []
        data = view.read(0, bytes_max=1 << 20, limit_offset=view.written_end_offset).records
        for position, header in iter_headers(data):
            if is_marker(header):
                found.append("commit" if read_marker(data, position, header).commit else "abort")
            else:
                found.append(header.base_sequence)
        return found

    # --- faults -------------------------------------------------------------------------------

    def hold_answers(self):
        """The leader hears no answer until the event is set. Returns it, and the calls made."""
        broker, go, calls = self.broker(self.leader), asyncio.Event(), []
        ask = broker.ask

        async def held(node_id, call, *, timeout_ms):
            calls.append(call)
            answer = await ask(node_id, call, timeout_ms=timeout_ms)
            await go.wait()
            return answer

        broker.ask = held
        return go, calls

    def lose_next_markers(self):
        """The coordinator gives up its next call, which the returned list gets, undelivered."""
        broker, lost = self.broker(self.coordinator), []
        ask = broker.ask

        async def losing(node_id, call, *, timeout_ms):
            broker.ask = ask
            lost.append(call)
            raise NetworkError("no answer")

        broker.ask = losing
        return lost

    def lose_calls(self, node):
        """No call of this node arrives; the returned list gets them."""
        lost = []

        async def losing(node_id, call, *, timeout_ms):
            lost.append(call)
            raise NetworkError("no answer")

        self.broker(node).ask = losing
        return lost

    def drop_markers(self):
        """The coordinator takes its markers for written, as after a loss of data."""

        async def dropped(_node_id, _number, _serial, markers):
            return [None] * len(markers)

        self.broker(self.coordinator).transactions.write_markers = dropped

    async def move_leader(self, to):
        await self.cluster.admin().transfer_leader("t", 0, to)
        await until(lambda: all(self.partition(n).state.leader_id == to for n in (1, 2, 3)))
        await until(lambda: self.partition(to).led_epoch is not None)
        self.leader = to

    async def elect_without_beginning(self, to):
        """The node leads by the metadata, as one with a damaged log or a full disk does. Returns
        the function with which it begins."""
        partition = self.partition(to)
        begin, partition._begin_to_lead = partition._begin_to_lead, lambda: None
        await self.cluster.admin().transfer_leader("t", 0, to)
        await until(lambda: all(self.partition(n).state.leader_id == to for n in (1, 2, 3)))
        self.leader = to
        return begin


def named(results):
    return [each.code.name if isinstance(each, LogdError) else each for each in results]


def play(scenario, *, adds=True, partitions=1, **options):
    """`adds`: protocol V2."""

    async def main(cluster):
        scene = Scene(cluster, adds=adds)
        await scene.begin(partitions)
        await scenario(scene)
        assert not any(each.node.failure for each in cluster.processes.values())
        for node, process in cluster.processes.items():
            if process.up:
                assert scene.broker(node).budgets["produce"].held == 0
                # An orderly stop would take a third of the test's time.
                process.crash(power_loss=False)

    run(main, nodes=3, **options)
