"""The estimate of a state's memory, against what is allocated."""

import gc
import tracemalloc
from hashlib import sha1

import pytest
from logd_wire.errors import NotLeaderError

from logd.model.queue_config import QueueConfig
from logd.queues import steps
from logd.queues.arrivals import Options
from logd.queues.footprint import state_bytes
from logd.queues.queue import Queue
from logd.queues.state import State
from logd.runtime.queues.state_budget import UNMEASURED_MAX, StateBudget

JOBS = range(10_000)


def digests():
    return tuple(sha1(b"%d" % n).digest() for n in JOBS)


def numbers():
    return tuple(int.from_bytes(each[:5]) for each in digests())


def parents(children):
    terms = b"f" * children, bytes(children), (b"q" * 16,)
    return tuple(steps.Member(n, 2**40 + n, False, *terms) for n in JOBS[::20])


COLUMNS = {
    "ids": lambda: {"ids": digests()},
    "delays": lambda: {"delays": numbers()},
    "lives": lambda: {"lives": numbers()},
    "keys": lambda: {"keys": numbers()},
    "priorities": lambda: {"ranks": tuple(n + 1 for n in JOBS)},
    "claims": lambda: {"claims": tuple(steps.Claim(*each, 0) for each in enumerate(digests()))},
    "small flows": lambda: {"members": parents(2)},
    "large flows": lambda: {"members": parents(200)},
}


@pytest.mark.parametrize("kind", COLUMNS)
def test_the_estimate_is_near_the_truth_and_falls_with_a_purge(kind):
    queue = Queue(QueueConfig(fair=kind == "keys"))
    tracemalloc.start()
    try:
        queue.state.apply(steps.Arrived(1, 0, len(JOBS), **COLUMNS[kind]()))
        gc.collect()
        allocated, _ = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert 0.75 < state_bytes(queue.state) / allocated < 1.5
    for each in (steps.JobState.WAITING, steps.JobState.DELAYED, steps.JobState.HELD):
        queue.state.apply(steps.Dropped(each, queue.count(each)))
    assert state_bytes(queue.state) < 1_000


class Partition:
    name = "q-0"


def test_a_partition_takes_few_jobs_until_it_is_loaded():
    partition, state, batch = Partition(), State(), Options(1_000)
    budget = StateBudget(2**20, lambda: False, clock=None)
    budget.check(partition, None, batch)
    with pytest.raises(NotLeaderError, match="not open on this node yet"):
        budget.check(partition, None, batch)
    budget.add(partition, state)
    budget.check(partition, state, batch)


def changed_states(budget, count):
    """Each has taken a job since it was measured."""
    states = [State() for _ in range(count)]
    for state in states:
        budget.add(Partition(), state)
        state.apply(steps.Arrived(1, 0, 1, ids=(b"a",)))
        budget.changed(state)
    return states


def test_changed_states_are_measured_once_the_memory_could_be_low():
    budget = StateBudget(2**20, lambda: False, clock=None)
    quiet, growing, unloaded = changed_states(budget, 3)
    budget.remove(unloaded)
    assert budget.used_bytes == 2 * state_bytes(State()) < 2 * state_bytes(quiet)
    growing.apply(steps.Arrived(1, 1, 500, ids=digests()[:500]))
    budget.changed(growing)
    assert budget.used_bytes == state_bytes(quiet) + state_bytes(growing)


def test_the_number_of_unmeasured_states_is_bounded():
    budget = StateBudget(2**40, lambda: False, clock=None)
    oldest, *_ = changed_states(budget, UNMEASURED_MAX + 1)
    assert budget.used_bytes == state_bytes(oldest) + UNMEASURED_MAX * state_bytes(State())
