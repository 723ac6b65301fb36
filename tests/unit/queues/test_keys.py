"""`per_key`, `fair` and `rate_per_key` with deep backlogs and many keys."""

from __future__ import annotations

import tracemalloc
from bisect import bisect_left

import pytest

from logd.model.queue_config import QueueConfig, Rate
from logd.model.work import JobRetry, WorkAttach, WorkRequest
from logd.native import pure_wide, wide
from logd.queues import checkpoint
from logd.queues.arrivals import Options
from logd.queues.containers.wide_set import CHUNK_MAX, NONE, WideSet
from logd.queues.key_search import HEADS_MAX, KeySearch
from logd.queues.queue import Queue
from logd.queues.rate import START_MS
from logd.queues.state import State
from logd.testing.rng import SimRng
from tests.support.samples import long_case
from tests.unit.queues.rig import Rig


class Deep:
    """A queue without the twin, which is too slow for a backlog. Keys are numbers; 0 is none."""

    def __init__(self, **config):
        self.queue = Queue(QueueConfig(**config))
        self._sessions = 0

    def add(self, keys):
        """Returns the last job."""
        for at in range(0, len(keys), 1_000):
            some = keys[at : at + 1_000]
            self.queue.arrive(self.queue.state.seen_end, Options(len(some), keys=some), 1)
            self.queue.flush(everything=True)
        return self.queue.state.seen_end - 1

    def pull(self, count):
        self._sessions += 1
        attach = WorkAttach(b"", 0, self._sessions, 1, 30_000, ())
        session = self.queue.attach(attach, WorkRequest(sequence=1, pull=count), 1, 1)
        self.queue.advance(1, 1)
        return self.queue.flush(everything=True)[1][session].offsets

    def fail_over(self, *, with_index=True):
        state, pieces = State(), checkpoint.dump(self.queue.state)
        checkpoint.restore(state, (it for it in pieces if with_index or "by_key" not in it[0]))
        self.queue = Queue(self.queue.config, state)
        self.queue.lead(1, 1)


def test_the_backlog_of_a_busy_key_stops_no_other_key():
    deep = Deep(per_key=1)
    other = deep.add([1] * 110_000 + [2])
    assert deep.pull(8) == [0, other]


@pytest.mark.parametrize("jobs", [5_000, long_case(1_000_000)])
@pytest.mark.parametrize("failover", [None, {}, {"with_index": False}], ids=str)
def test_a_sixth_key_is_among_the_next_leases(jobs, failover):
    deep = Deep(fair=True)
    deep.add([1 + 5 * number // jobs for number in range(jobs)])
    deep.pull(6)
    sixth = deep.add([6])
    if failover is not None:
        deep.fail_over(**failover)
    assert sixth in deep.pull(10)


@pytest.mark.parametrize("at_once", [1, 2, 8])
def test_keys_take_turns(at_once):
    deep = Deep(fair=True)
    deep.add([1, 1, 1, 1, 1, 2, 2, 3])
    leased = [offset for _ in range(8 // at_once) for offset in deep.pull(at_once)]
    assert leased == [0, 5, 7, 1, 6, 2, 3, 4]


@pytest.mark.parametrize("old_key", [0, 1])
def test_a_stream_of_new_keys_starves_no_old_one(old_key):
    deep, leased = Deep(fair=True), set()
    deep.add([old_key] * 3)
    for key in range(2, 12):
        deep.add([key])
        leased.update(deep.pull(1))
    assert leased >= {0, 1, 2}


def test_the_backlog_of_a_plain_queue_shares_one_turn_once_it_is_fair():
    deep = Deep()
    deep.add([0] * 5_000)
    deep.queue.configure(QueueConfig(fair=True), 1)
    new = deep.add([1])
    assert [deep.pull(1) for _ in range(4)] == [[0], [1], [new], [2]]


def test_many_keys_are_blocked_and_unblocked_over_several_turns():
    deep, keys = Deep(per_key=1), list(range(1, HEADS_MAX + 10))
    deep.add(keys)
    assert len(deep.pull(len(keys))) == len(keys)
    free = deep.add([*keys, 10**9])
    assert (deep.pull(1), deep.queue.wait_ms(1, 1)) == ([], 0)
    assert deep.pull(1) == [free]
    deep.queue.configure(QueueConfig(per_key=2), 1)
    deep.fail_over()
    assert (deep.pull(1), deep.queue.wait_ms(1, 1)) == ([], 0)
    assert deep.pull(1) == [len(keys)]


def test_a_job_with_a_key_of_its_own_loads_in_at_most_64_bytes():
    deep, rng = Deep(fair=True), SimRng(1)
    keys = [rng.randint(1, 2**56) for _ in range(20_000)]
    deep.add(keys)
    tracemalloc.start()
    try:
        deep.fail_over()
        held, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    waiting = deep.queue.state.waiting
    assert peak <= 64 * len(keys)
    assert waiting.nbytes + waiting.keys.nbytes == pytest.approx(held, rel=0.2)


@pytest.mark.parametrize("others", [0, 17_000])
def test_the_busiest_keys_have_exact_counts(others):
    deep = Deep(fair=True)
    deep.add([7] * 30 + [2**56] * 2_000 + [0] * 99 + [8] + list(range(100, 100 + others)))
    assert deep.queue.state.waiting.busiest_keys(2) == [(2_000, 30), (30, 0)]


@pytest.mark.parametrize("checkpoints", [False, True])
def test_the_rate_of_a_key_holds_through_a_failover(checkpoints):
    rig = Rig(rate_per_key=Rate(2, 5_000))
    jobs = rig.add(*[{"key": "a"}] * 3)
    rig.attach(1, window=9)
    assert rig.turn(checkpoints=checkpoints)[1].offsets == jobs[:2]
    rig.fail_over()
    others = rig.add({"key": "b"}, {}, {}, {})
    rig.attach(1, jobs[:2], window=9)
    assert (rig.given(), rig.given(5_000), rig.given(1)) == (others, [], jobs[2:])


def test_a_retry_counts_against_the_rate_of_its_key_from_the_start_before():
    rig = Rig(rate_per_key=Rate(1, 100), per_key=1)
    first, second = rig.add({"key": "a"}, {"key": "a"})
    session = rig.attach(1, window=9)
    assert (rig.given(), rig.given(START_MS // 2)) == ([first], [])
    rig.say(session, window=9, retried=(JobRetry(first, 0, True, ""),))
    assert (rig.given(100), rig.given(1)) == ([], [first])
    rig.say(session, window=9, settled=(first,))
    assert (rig.given(100), rig.given(1)) == ([], [second])
    rig.turn(START_MS + 101)
    assert not rig.queue.state.waiting.key_starts


def test_a_wide_set_agrees_with_a_sorted_list_and_its_dumps_do_not_change():
    rng, real, model, dumps = SimRng(1), WideSet(), [], []
    numbers = [rng.choice((0, 5, 2**64 - 1)) << 64 | n << 53 for n in range(4 * CHUNK_MAX)]
    for number in rng.sample(numbers, len(numbers)) + rng.sample(numbers, len(numbers)):
        at = bisect_left(model, number)
        assert real.count(0, number) == at
        assert real.first_from(number) == [*model, NONE][at]
        if model[at : at + 1] == [number]:
            del model[at]
            assert list(real.remove(number)) == [NONE, *model, NONE][at : at + 2]
        else:
            assert list(real.add(number)) == [NONE, *model, NONE][at : at + 2]
            model.insert(at, number)
        if rng.chance(0.01):
            dumps.append((real.dump(), model[:]))
    for frames, expected in dumps:
        loaded = WideSet()
        loaded.load(frames)
        assert list(loaded.sample(10**6)) == expected


@pytest.mark.parametrize("module", [pure_wide, wide], ids=["pure", "chosen"])
def test_a_wide_set_removes_many_numbers_as_it_removes_each(module):
    # A chunk of a round size is copied anyway, so the last one must have another size.
    numbers = [n * (2**64 // 3 + 99) for n in range(4 * CHUNK_MAX + 7)]
    real, twin, loaded = WideSet(), WideSet(), WideSet()
    for number in numbers:
        real.add(number)
        twin.add(number)
    frames, order = real.dump(), SimRng(1).sample(numbers, len(numbers))
    pairs = [(number, twin.remove(number)[1]) for number in order]
    gaps = [above - number if above >> 66 == number >> 66 else 0 for number, above in pairs]
    assert real.remove_all(order, 66, module.remove_wide) == gaps
    assert not real
    loaded.load(frames)
    assert list(loaded.starting_at(numbers[5])) == numbers[5:]


def test_a_queue_leases_with_the_removal_that_its_state_was_given():
    deep, removed = Deep(), []

    def remove_wide(numbers, *rest):
        removed.extend(numbers)
        return wide.remove_wide(numbers, *rest)

    deep.queue = Queue(QueueConfig(fair=True), State(remove_wide))
    deep.add([1, 1, 2])
    assert deep.pull(2) == [0, 2]
    assert len(removed) == 2


def test_a_limit_that_is_never_reached_changes_no_turn():
    rng, free, limited = SimRng(1), Deep(fair=True), Deep(fair=True, per_key=1_000)
    for _ in range(60):
        keys, count = [rng.choice(range(1, 9)) for _ in range(12)], rng.choice(range(1, 24))
        free.add(keys)
        limited.add(keys)
        assert free.pull(count) == limited.pull(count)


def test_a_new_limit_counts_the_jobs_that_run_already():
    deep = Deep(fair=True)
    deep.add([1, 1, 1, 2, 2, 2])
    assert deep.pull(3) == [0, 3, 1]
    assert KeySearch(deep.queue.state.waiting, QueueConfig(per_key=2)).startable(3) == [4]
