"""Queued writes keep their order, and share the check of the node."""

import asyncio

from logd_wire.errors import NotLeaderError

from logd.node.write_queue import PASS_WRITES_MAX, WriteQueue
from tests.support.loops import settle


class Rig:
    def __init__(self, count):
        self.checks, self.refusal, self.handed = 0, None, {}
        self.queue = WriteQueue(self.check, lambda: 0)
        for number in range(count):
            self.queue.add(self.hand_over, number)

    def check(self):
        self.checks += 1
        if self.refusal:
            raise self.refusal

    def hand_over(self, number, _now_ns, refusal):
        self.handed[number] = refusal


async def test_the_first_write_leaves_at_once_and_each_bounded_pass_checks_once():
    rig = Rig(2 * PASS_WRITES_MAX)
    assert [*rig.handed] == [0]
    await asyncio.sleep(0)
    assert len(rig.handed) == 1 + PASS_WRITES_MAX
    await settle()
    assert ([*rig.handed], rig.checks) == ([*range(2 * PASS_WRITES_MAX)], 3)


async def test_a_node_that_stops_serving_refuses_the_writes_that_wait():
    rig = Rig(3)
    rig.refusal = NotLeaderError("out of service")
    await settle()
    assert rig.handed == {0: None, 1: rig.refusal, 2: rig.refusal}


async def test_a_flush_within_a_flush_keeps_the_order():
    rig = Rig(2)
    rig.queue.add(lambda *_: rig.queue.flush(), None)
    rig.queue.add(rig.hand_over, 2)
    rig.queue.flush()
    assert [*rig.handed] == [0, 1, 2]
