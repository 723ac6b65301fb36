"""The first tick of a schedule that replaces another."""

import pytest

from logd.model.queue_config import QueueConfig
from logd.queues import checkpoint
from logd.queues.arrivals import Declaration, Options
from logd.queues.queue import Queue
from logd.queues.state import State
from logd.queues.steps import ScheduleTick, Ticked


def declare(queue, offset, at_ms):
    each_second = Declaration(b"s", offset, lambda ms: (ms // 1_000 + 1) * 1_000)
    queue.arrive(offset, Options(1, roles={0: each_second}), at_ms)
    return queue.state.schedules.next_ms


@pytest.mark.parametrize("at_ms", [999, 1_500, 2_500])
def test_a_new_leader_neither_repeats_a_tick_nor_loses_one_that_is_due(at_ms):
    old, state = Queue(QueueConfig()), State()
    assert declare(old, 0, 500) == 1_000
    old.forward(Ticked(1_000, (ScheduleTick(0, 1_000, 2_000),)))
    checkpoint.restore(state, checkpoint.dump(old.state))
    new = Queue(QueueConfig(), state)
    assert [declare(new, offset, at_ms) for offset in (1, 2)] == [2_000, 2_000]


def test_runs_by_hand_outlast_a_checkpoint_and_a_replacement():
    old, state = Queue(QueueConfig()), State()
    declare(old, 0, 500)
    old.arrive(1, Options(2, ids=[b"s@run-1", b"other@run-1"]), 600)
    old.forward(Ticked(1_000, (ScheduleTick(0, 0, 2_000),), skipped=(0,)))
    checkpoint.restore(state, checkpoint.dump(old.state))
    assert state.schedules.by_offset[0].skipped == 1
    declare(Queue(QueueConfig(), state), 3, 1_500)
    assert state.schedules.by_offset[3].extra_jobs == [1]
