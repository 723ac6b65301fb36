"""What steps cost in a deep backlog, in calls and allocated bytes, and what each job keeps."""

from __future__ import annotations

import gc
import sys
import tracemalloc
from functools import cache
from pathlib import Path

import pytest

from logd.model.queue_config import KEEP_ALL, QueueConfig
from logd.model.work import JobFailure, JobNote
from logd.queues import checkpoint, listing, steps
from logd.queues.containers.offset_rows import RECENT_MAX, OffsetRows
from logd.queues.decisions import BULK_MAX
from logd.queues.footprint import state_bytes
from logd.queues.queue import Queue
from logd.queues.state import State
from logd.queues.steps import JobState
from logd.queues.work import Tries
from logd.runtime.queues import codec
from logd.testing.clock import WALL_START_MS as NOW
from logd.testing.rng import SimRng
from tests.unit.queues.rig import essence

BATCH, SHALLOW, DEEP = 1_024, 6 * 1_024, 18 * 1_024
STATES = [JobState.DONE, JobState.FAILED, JobState.DELAYED, JobState.WAITING]


def steps_to(which, first):
    """Done jobs are plain, and the others have all that is kept for a job in their state."""
    offsets, arrived = tuple(range(first, first + BATCH)), steps.Arrived(NOW, first, BATCH)
    if which is JobState.DELAYED:
        claims = tuple(steps.Claim(at, b"order-%d" % at, NOW + 9) for at in offsets)
        yield arrived._replace(delays=(5,) * BATCH, removals=(b"9/9",) * BATCH, claims=claims)
        yield steps.Noted(NOW, tuple(JobNote(at, b"note", "later") for at in offsets))
    elif which is JobState.WAITING:
        yield arrived
        yield steps.Rescheduled(NOW, offsets, steps.UNCHANGED, first // BATCH % 2)
        yield steps.Noted(NOW, tuple(JobNote(at, b"", ("front", "back")[at % 2]) for at in offsets))
    else:
        yield arrived
        yield steps.Leased(NOW, offsets, 1, 1, 1_000, 0)
        if which is JobState.DONE:
            yield steps.Settled(NOW, offsets, 1, (), kept=True)
        else:
            failures = tuple(JobFailure(at, f"reason {at % 3}") for at in reversed(offsets))
            yield steps.Failed(NOW, failures, 1, lost=False, owed=True)


@cache
def filled(which, depth):
    state = State()
    for number, first in enumerate(range(0, depth, BATCH), 1):
        state.replay(steps.Turn(number, first + BATCH, 0, tuple(steps_to(which, first))))
        state.placed(number, depth + number)
    return state


def copy_of(state):
    copy = State()
    checkpoint.restore(copy, checkpoint.dump(state))
    return copy


def cost(operation):
    """The calls count work in Python, and the peak of memory counts copies in C."""
    calls = 0

    def count(*_):
        nonlocal calls
        calls += 1

    gc.disable()
    tracemalloc.start()
    sys.setprofile(count)
    try:
        operation()
        return calls, tracemalloc.get_traced_memory()[1]
    finally:
        sys.setprofile(None)
        tracemalloc.stop()
        gc.enable()


def costs(which, depth):
    state = copy_of(filled(which, depth))
    queue, job = Queue(QueueConfig(keep_done=KEEP_ALL), state), depth - 9
    operations = {
        "counts": lambda: (listing.counts(queue), state.waiting.oldest(), state_bytes(state)),
        "get": lambda: listing.describe(state, job),
        "page": lambda: listing.page(state, which, None, 10),
        "promote": lambda: queue.reschedule([job], NOW, 0),
        "cancel": lambda: queue.cancel([job - 1], NOW),
        "retry": lambda: queue.revive([job - 2], STATES[:2], NOW),
        "discard": lambda: queue.discard([job - 3], NOW),
        "purge": lambda: queue.drop(which, 100),
        "deadline": lambda: queue.wait_ms(1, NOW),
        "all are due": lambda: queue.advance(1, NOW + 5),
        # These are last, because the next change of each chunk copies it.
        "checkpoint": lambda: checkpoint.dump(state),
    }
    return {name: cost(operation) for name, operation in operations.items()}


@pytest.mark.parametrize("which", STATES)
def test_no_step_grows_with_the_backlog(which):
    shallow, more_jobs = costs(which, SHALLOW), DEEP - SHALLOW
    for name, (calls, size) in costs(which, DEEP).items():
        assert calls - shallow[name][0] < more_jobs / 10, name
        assert size - shallow[name][1] < 2 * more_jobs, name


@pytest.mark.parametrize("which", STATES)
def test_a_job_has_no_object_and_is_loaded_without_a_call(which):
    shallow, deep, more_jobs = filled(which, SHALLOW), filled(which, DEEP), DEEP - SHALLOW
    found = []
    for state in (shallow, deep):
        pieces = list(checkpoint.dump(state))
        found.append(cost(lambda pieces=pieces: checkpoint.restore(State(), pieces)))
    assert found[1][0] - found[0][0] < more_jobs
    assert found[1][1] - found[0][1] < 100 * more_jobs
    assert more_jobs < state_bytes(deep) - state_bytes(shallow) < 100 * more_jobs


@pytest.mark.parametrize("which", STATES)
def test_a_checkpoint_holds_the_backlog_that_is_purged_while_it_is_packed(which):
    state, restored = filled(which, SHALLOW), State()
    queue = Queue(QueueConfig(), copy_of(state))
    snapshot = checkpoint.dump(queue.state)
    assert [queue.drop(which, SHALLOW) for _ in range(4)] == [BULK_MAX] * 3 + [SHALLOW % BULK_MAX]
    assert state_bytes(queue.state) == 0
    checkpoint.restore(restored, pieces := list(snapshot))
    assert essence(restored) == essence(state)
    assert (restored.placements, vars(restored.revisions)) == (
        state.placements,
        vars(state.revisions),
    )
    failed = state.failed.oldest_first()
    owed = [(at, b"reason %d" % (at % 3)) for at in failed]
    assert list(restored.pending_dead_letters.items()) == owed
    turns = () if which is JobState.WAITING else range(SHALLOW + 1, SHALLOW + 1 + state.turn)
    assert list(checkpoint.needed_by(pieces).offsets) == [*range(SHALLOW), *turns]


@pytest.mark.parametrize("which", STATES)
def test_a_plain_checkpoint_of_a_backlog_loads(which):
    """Commit dc0802f7 wrote one line for each of `STATES`, as it does below level 18."""
    lines = Path(__file__).with_name("checkpoint_plain_backlogs.hex").read_text().split()
    pieces = list(codec.decode_checkpoint([(bytes.fromhex(lines[STATES.index(which)]), 0)]))
    state, restored = filled(which, 1_000), State()
    checkpoint.restore(restored, pieces)
    assert not any(name.endswith(".frames") for name, _ in pieces)
    assert essence(restored) == essence(state)
    assert restored.placements == state.placements
    assert vars(restored.revisions) == vars(state.revisions)
    assert list(restored.pending_dead_letters.items()) == list(state.pending_dead_letters.items())
    needed = checkpoint.needed_by(checkpoint.dump(state)).offsets
    assert list(checkpoint.needed_by(pieces).offsets) == list(needed)


def test_the_log_keeps_the_record_of_a_gone_job_that_holds_an_id():
    state = State()
    state.apply(steps.Arrived(NOW, 7, 2, claims=(steps.Claim(8, b"id", NOW + 9),)))
    state.apply(steps.Leased(NOW, (7, 8), 1, 1, 1_000, 0))
    state.apply(steps.Settled(NOW, (7, 8), 1, (), kept=False))
    assert list(checkpoint.needed_by(checkpoint.dump(state)).offsets) == [8]


def test_a_retried_job_replaces_its_own_expired_claim():
    queue = Queue(QueueConfig())
    queue.state.apply(steps.Arrived(NOW, 0, 1, claims=(steps.Claim(0, b"id", NOW + 9),)))
    assert queue.cancel([0], NOW) == queue.retry([0], [JobState.FAILED], NOW + 9) == 1
    queue.advance(1, NOW + 9_000)
    assert queue.state.deduplication.claims[b"id"][:2] == (0, 0)


def test_offset_rows_beside_a_dict():
    rng, real, model = SimRng(1), OffsetRows(3, Tries, tuple), {}
    offsets = range(4 * RECENT_MAX)
    for turn in range(8):
        snapshot, before = real.rows(), sorted((at, *row) for at, row in model.items())
        for offset in rng.choices(offsets, k=2 * RECENT_MAX):
            real[offset] = model[offset] = Tries(rng.randrange(2), -turn, rng.choice((0, NOW)))
        real.discard(gone := offsets if turn == 4 else rng.sample(offsets, RECENT_MAX))
        model = {at: model[at] for at in model.keys() - gone}
        assert (list(snapshot), real, len(real)) == (before, model, len(model))
        assert set(filter(real.__contains__, offsets)) == set(model)
