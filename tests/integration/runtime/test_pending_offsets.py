"""Offsets in transactions on whole nodes, call by call."""

from __future__ import annotations

import asyncio

import pytest
from logd_client import ErrorCode, InvalidRequestError, LogdError, TopicPartition
from logd_client._engine.coordinator import Coordinator
from logd_client._transport import methods
from logd_proto.v1 import group_pb2
from logd_proto.v1 import transaction_pb2 as pb

from logd.model.names import GROUP_TOPIC
from logd.runtime.groups.coordinator import partition_of
from logd.testing import run

ORDERS = TopicPartition("orders", 0)


class Billing:
    """A producer that commits the offset of its group and nothing else."""

    def __init__(self, cluster):
        self.cluster, self.admin = cluster, cluster.admin()
        engine = self.admin.engine
        self.group = Coordinator(engine.cluster, engine.clock, engine.rng, "billing")

    async def start(self, timeout_ms=60_000):
        await self.cluster.create_topic("orders")
        self.image = self.cluster.process.node.broker.image
        async with self.cluster.producer() as producer:
            for _ in range(3):
                await producer.send_and_wait("orders", b"order")
        self.producer = (await self._at_coordinator("Init", "s", timeout_ms=timeout_ms)).producer
        return self

    async def _at_coordinator(self, verb, plural="", **fields):
        cluster = self.admin.engine.cluster
        find = pb.FindTransactionCoordinatorRequest(transactional_id="b-1")
        found = await cluster.ask(methods.FIND_TRANSACTION_COORDINATOR, find, timeout_ms=9_000)
        name = f"{verb}Transaction{plural}"
        request = getattr(pb, f"{name}Request")(transactional_id="b-1", **fields)
        connection = cluster.connection(found.coordinator.address)
        return await connection.call(f"/logd.v1.Transaction/{name}", request, timeout_ms=9_000)

    async def send(self, offset, **changed):
        fields = {"transactional_id": "b-1", "producer": self.producer, **changed}
        request = group_pb2.CommitOffsetsRequest(group_id="billing", member_epoch=-1, **fields)
        request.offsets.add(topic_id=self.image.topic_ids["orders"], offset=offset, leader_epoch=-1)
        answer = await self.group.call(methods.COMMIT_OFFSETS, request, timeout_ms=30_000)
        assert not answer.outcomes[0].HasField("error")

    async def end(self, *, commit):
        answer = await self._at_coordinator("End", producer=self.producer, commit=commit)
        self.producer = answer.producer

    async def stable(self, *, once=False):
        request = group_pb2.FetchOffsetsRequest(
            group_id="billing", member_epoch=-1, require_stable=True
        )
        call = self.group.attempt if once else self.group.call
        answer = await call(methods.FETCH_OFFSETS, request, timeout_ms=60_000)
        return [each.offset for each in answer.offsets]


def test_a_stable_fetch_waits_for_the_marker_and_no_longer():
    async def scenario(cluster):
        billing, time = await Billing(cluster).start(), asyncio.get_running_loop().time
        await billing.send(2)
        assert await billing.admin.group_offsets("billing") == {}
        begun = time()
        with pytest.raises(LogdError, match=r"orders\[0\] in an open transaction") as caught:
            await billing.stable(once=True)
        assert (caught.value.code, caught.value.retriable) == (
            ErrorCode.UNSTABLE_OFFSET_COMMIT,
            True,
        )
        assert 2 <= time() - begun < 2.5
        waiting, begun = asyncio.create_task(billing.stable(once=True)), time()
        await asyncio.sleep(0.5)
        await billing.end(commit=True)
        assert await waiting == [2]
        assert time() - begun < 1
        await billing.send(3)
        await billing.end(commit=False)
        assert await billing.stable() == [2]

    run(scenario)


def test_a_timeout_forgets_the_offset_and_a_late_commit_leaves_nothing_pending():
    async def scenario(cluster):
        billing = await Billing(cluster).start(timeout_ms=5_000)
        await billing.send(2)
        assert await billing.stable() == []
        with pytest.raises(LogdError) as caught:
            await billing.send(3)
        assert caught.value.code is ErrorCode.TRANSACTION_ABORTED
        assert cluster.process.node.broker.groups.open_transactions() == []
        for lacking in ({"producer": None}, {"transactional_id": ""}):
            with pytest.raises(InvalidRequestError, match="only one of"):
                await billing.send(3, **lacking)

    run(scenario)


def test_the_next_coordinator_of_the_group_takes_the_marker():
    async def scenario(cluster):
        billing = await Billing(cluster).start()
        await billing.send(2)
        topic = (await billing.admin.describe_topic(GROUP_TOPIC)).partitions
        await cluster.crash(topic[partition_of("billing")].leader)
        await asyncio.sleep(15)
        await billing.end(commit=True)
        assert await billing.stable() == [2]

    run(scenario, nodes=3)


def test_an_offset_that_races_with_an_abort_is_never_left_pending():
    async def scenario(cluster):
        billing, taken = await Billing(cluster).start(), set()
        await billing.stable()

        async def send_after(delay_s, producer):
            await asyncio.sleep(delay_s)
            await billing.send(2, producer=producer)

        for step in range(12):
            late = asyncio.create_task(send_after(step * step / 4_000, billing.producer))
            await asyncio.sleep(0.015)
            await billing.end(commit=False)
            (refusal,) = await asyncio.gather(late, return_exceptions=True)
            assert refusal is None or isinstance(refusal, LogdError)
            taken.add(refusal is None)
            await asyncio.sleep(0.5)
            assert await billing.stable(once=True) == []
        assert taken == {True, False}

    run(scenario)
