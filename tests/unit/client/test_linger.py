"""The open batches for one node leave together, and none waits longer than `linger_ms`."""

from __future__ import annotations

import random

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_client._core.metadata import Leader
from logd_client._core.ports import FreeLock
from logd_client._core.producer.accumulator import Accumulator, BatchingConfig
from logd_client._core.producer.sender import Ack, Sender
from logd_wire.errors import NetworkError

LINGER_MS = 5


class Rig:
    """Partition 0 to 899 are led by one node, the rest by another. Drains as the engine does."""

    def __init__(self, linger_ms=LINGER_MS):
        self.now, self.wakes, self.woken, self.lookups = 0.0, 0, False, 0
        rng = random.Random(7)
        config = BatchingConfig(linger_ms=linger_ms, batch_bytes=1_000)
        self.accumulator = Accumulator(config, FreeLock(), rng, lambda: self.now, self._wake)
        self.sender = Sender(self.accumulator, rng, self._leader, idempotent=False)
        self.topic = self.accumulator.set_partitions("t", 1_000, range(1_000))
        self.requests, self.in_flight, self.waits = [], [], []
        # The node of a partition is known from its first batch on.
        self.write(*range(1_000))
        self.answer()
        self.requests, self.wakes, self.lookups = [], 0, 0

    def _wake(self):
        self.wakes += 1
        self.woken = True

    def _leader(self, _topic, partition):
        self.lookups += 1
        return Leader(b"i" * 16, 1, 0, "a:1" if partition < 900 else "b:1")

    def drain(self):
        self.woken = False
        batches = [send.batch for send in self.sender.drain(self.now)]
        self.in_flight += batches
        self.waits += [self.now - batch.created_ms for batch in batches]
        if batches:
            self.requests.append([batch.partition for batch in batches])

    def write(self, *partitions, size=1):
        for partition in partitions:
            queue = self.topic.queues[partition]
            batch, _ = self.accumulator.append(self.topic, queue, 0, None, bytes(size), ())
        if self.woken:
            self.drain()
        return batch

    def answer(self, *partitions):
        for batch in list(self.in_flight):
            if not partitions or batch.partition in partitions:
                self.in_flight.remove(batch)
                self.sender.on_ack(batch, Ack(0, 0, durable=True, replicas=1), self.now)
        self.drain()

    def pass_time(self, milliseconds):
        end = self.now + milliseconds
        while (deadline := self.sender.next_deadline_ms()) is not None and deadline <= end:
            self.now = deadline
            self.drain()
        self.now = end


def test_batches_gather_until_the_last_answer_and_cost_no_wake():
    rig = Rig()
    rig.write(0, 1)
    for partition in (2, 3, 4):
        rig.write(partition)
    rig.answer(0)
    assert rig.requests == [[0, 1]]
    rig.answer(1)
    assert rig.requests == [[0, 1], [2, 3, 4]]
    assert rig.wakes == 1
    rig.answer()
    rig.write(5)
    assert rig.requests[2:] == [[5]], "a node that owes nothing gets a record at once"


def test_a_node_that_does_not_answer_gets_one_request_for_each_linger():
    rig = Rig()
    for partition in range(11):
        rig.write(partition)
        rig.pass_time(1)
    rig.pass_time(LINGER_MS)
    assert rig.requests == [[0], [1, 2, 3, 4], [5, 6, 7, 8, 9], [10]]


@pytest.mark.parametrize(("count", "size", "waits"), [(100, 900, True), (100, 9, False)])
def test_a_bulk_flow_uses_all_of_its_linger(count, size, waits):
    rig = Rig()
    rig.write(0)
    rig.write(*range(1, count), size=size)
    rig.answer()
    assert len(rig.requests) == (1 if waits else 2)
    rig.pass_time(LINGER_MS)
    assert rig.requests == [[0], list(range(1, count))]


def test_a_slow_partition_holds_the_others_up_once():
    rig = Rig()
    rig.write(0)
    rig.write(1)
    rig.pass_time(LINGER_MS)
    rig.answer(1)
    rig.write(2)
    assert rig.requests == [[0], [1], [2]]


def test_a_failure_ends_the_wait_as_an_answer_does():
    rig = Rig()
    batch = rig.write(0)
    rig.write(1)
    rig.sender.on_failure(batch, NetworkError("reset"), rig.now, sent=True)
    rig.drain()
    assert rig.requests == [[0], [1]]


def test_nodes_do_not_wait_for_each_other():
    rig = Rig()
    for partition in (0, 1, 900):
        rig.write(partition)
    rig.answer(900)
    assert rig.requests == [[0], [900]]


def test_nothing_gathers_without_linger():
    rig = Rig(linger_ms=0)
    for partition in range(3):
        rig.write(partition)
    assert rig.requests == [[0], [1], [2]]


def test_full_and_awaited_batches_go_at_once_and_take_no_other_along():
    rig = Rig()
    rig.write(0)
    rig.write(1)
    rig.write(2, 2, size=600)
    rig.accumulator.hurry(rig.write(3))
    rig.drain()
    assert rig.requests == [[0], [2], [3]]


def test_idle_partitions_are_not_looked_at():
    rig = Rig()
    for partition in range(10):
        rig.write(partition)
        rig.answer()
    assert rig.lookups == 10


steps = st.tuples(
    st.sampled_from([0, 1, 2, 3, 900]), st.sampled_from([1, 600]), st.booleans(), st.integers(0, 4)
)


@given(st.lists(steps, max_size=40))
def test_no_batch_waits_longer_than_its_linger(history):
    rig = Rig()
    for partition, size, answered, milliseconds in history:
        if rig.topic.queues[partition].in_flight:
            # Else it might wait for room in its partition's window.
            rig.answer(partition)
        rig.write(partition, size=size)
        if answered:
            rig.answer(partition)
        rig.pass_time(milliseconds)
        for queue in rig.topic.queues[:4]:
            if len(queue.in_flight) > 1:
                rig.answer(queue.partition)
        if len(rig.topic.queues[900].in_flight) > 1:
            rig.answer(900)
    rig.answer()
    rig.pass_time(LINGER_MS)
    assert max(rig.waits) <= LINGER_MS
    assert all(queue.open is None and not queue.closed for queue in rig.topic.queues)
