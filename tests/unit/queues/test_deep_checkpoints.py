"""Checkpoints of a backlog with ids, delays and lifetimes. Never rewrite the stored ones.

Both files have one part per line, for the state of `backlog(1_100)`. Commit abfa293d wrote
`checkpoint_plain.hex`, and the first build with level 18 wrote `checkpoint_compact.hex`.
"""

from __future__ import annotations

import tracemalloc
from pathlib import Path

import pytest
from logd_wire import WireRecord, decode_batch, encode_batch

from logd.model.machines import InconsistentLogError
from logd.queues import checkpoint, steps
from logd.queues.job_ids import TieredIds
from logd.queues.state import State
from logd.runtime.queues import codec
from tests.unit.queues.rig import essence

NOW_MS = 1_767_225_600_000


def fill(state, jobs):
    for first in range(0, jobs, 100):
        offsets = range(first, first + 100)
        ids = tuple(b"order-%d" % offset for offset in offsets)
        delays = tuple(offset * 7_919 % 100_000 for offset in offsets)
        state.apply(steps.Arrived(NOW_MS, first, 100, delays, lives=(500_000,) * 100, ids=ids))
    state.apply(steps.Discarded(NOW_MS, (3, 600)))
    return state


def backlog(jobs):
    state = State()
    state.ids = TieredIds(loose_max=10)
    state.id_of = state.ids.by_offset
    return fill(state, jobs)


def stored(form):
    lines = Path(__file__).with_name(f"checkpoint_{form}.hex").read_text().split()
    return list(map(bytes.fromhex, lines))


def pieces_of(batches):
    return codec.decode_checkpoint((batch, 0) for batch in batches)


def restored(batches):
    checkpoint.restore(state := State(), pieces_of(batches))
    return state


@pytest.mark.parametrize("form", ["plain", "compact"])
def test_a_stored_checkpoint_loads(form):
    state = restored(stored(form))
    assert essence(state) == essence(backlog(1_100))
    assert (len(state.ids), state.ids[b"order-700"]) == (1_098, 700)
    assert state.timers.due_ms_of(700) == NOW_MS + 43_300


def test_turns_and_jobs_may_lie_between_numbered_parts():
    first, *rest = stored("compact")
    (record,) = decode_batch(rest[-1])
    lookalike = encode_batch([WireRecord(0, NOW_MS, record.key, record.value)])
    turn = codec.encode_turn(steps.Turn(1, 0, 0, ()), NOW_MS)
    assert essence(restored([first, turn, lookalike, *rest])) == essence(backlog(1_100))


@pytest.mark.parametrize("lost", [0, 1, -1])
def test_a_lost_part_is_noticed_although_another_checkpoint_follows(lost):
    parts = stored("compact")
    del parts[lost]
    with pytest.raises(InconsistentLogError, match="not complete"):
        restored(parts + stored("compact"))


def test_a_snapshot_copies_no_jobs_and_a_load_makes_no_object_for_each():
    jobs = 30_000
    state = backlog(jobs)
    tracemalloc.start()
    try:
        pieces = checkpoint.dump(state)
        assert tracemalloc.get_traced_memory()[1] < 4 * jobs
        parts = list(codec.encode_checkpoint(pieces, NOW_MS))
        tracemalloc.clear_traces()
        copy = restored(parts)
        assert tracemalloc.get_traced_memory()[1] < 64 * jobs
        assert len(tracemalloc.take_snapshot().traces) < jobs / 5
    finally:
        tracemalloc.stop()
    assert len(copy.ids) == jobs - 2
