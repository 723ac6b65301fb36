"""Retention and cleaning of a queue's log keep the offsets that it needs."""

from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st
from logd_wire.batch import as_control

from logd.storage import MemoryFiles, Moment, PinnedOffsets
from logd.storage.copying import append_copied
from tests.unit.storage.compaction_kit import clean, install, records, roll, steps_of
from tests.unit.storage.kit import CONFIG, NOW_MS, append, create, make_batch, read_from, reopen

QUEUE = replace(CONFIG, is_queue=True, retention_ms=5000, segment_bytes=1400)
OLD_MS = NOW_MS + 6000


class Queue:
    """Segments of 10 offsets: twice four jobs and a decision."""

    def __init__(self, segments=4, **settings):
        self.files, self.passes = MemoryFiles(), 0
        self.log = create(self.files, replace(QUEUE, **settings))
        for _ in range(segments):
            self.add_segment()

    def add_segment(self, now_ms=NOW_MS):
        for batch in [make_batch(4, size=100), as_control(make_batch())] * 2:
            append(self.log, batch, now_ms=now_ms)
        roll(self.log)

    @property
    def end(self):
        return self.log.view.written_end_offset

    def need(self, *offsets, from_offset=None):
        runs = [(offset, offset + 1) for offset in sorted(offsets)]
        self.log.cleaning.needed = PinnedOffsets.of(runs, from_offset or self.end, self.end)

    def plan(self, now_ms=OLD_MS, brake="", **options):
        moment, tag = Moment(now_ms, brake), f"t{self.passes}"
        return self.log.cleaning.plan(moment, self.end, tag=tag, map_bytes=1024, **options)

    def clean(self, now_ms=OLD_MS, **options):
        """One pass, if one is due; returns the offsets that are left."""
        if plan := self.plan(now_ms, **options):
            self.passes += 1
            result = clean(self.files, plan)
            assert install(self.log, result)
        assert self.plan(now_ms, **options) is None, "the same segments are due again"
        return [record.offset for record in records(self.log.view)]


@pytest.mark.parametrize(
    "limit",
    [{}, {"retention_ms": -1, "retention_bytes": 0}, {"retention_ms": -1, "retention_records": 0}],
)
def test_retention_stops_at_the_first_needed_offset_and_the_cleaner_goes_on(limit):
    queue = Queue(**limit)
    assert not queue.log.enforce_retention(OLD_MS, 40), "nothing is known yet"
    assert queue.clean(asked=True) == list(range(40))
    queue.need(19, from_offset=38)
    assert len(queue.log.enforce_retention(OLD_MS, 40)) == 1
    assert queue.log.retention.status(Moment(OLD_MS), 40).needed
    assert queue.clean() == [19, 38, 39]


@given(st.sets(st.integers(0, 39)), st.integers(1, 40))
def test_exactly_the_needed_and_the_young_stay(offsets, from_offset):
    queue = Queue()
    queue.add_segment(OLD_MS)
    queue.need(*offsets, from_offset=from_offset)
    assert queue.clean(asked=True) == sorted({*offsets, *range(from_offset, 50)})


def test_segments_on_both_sides_of_a_needed_one_are_not_merged():
    queue = Queue(3, segment_bytes=4000)
    queue.need(0, *range(10, 20))
    assert queue.clean() == [0, *range(10, 20)]


def test_a_jump_of_the_clock_pauses_cleaning():
    queue = Queue()
    queue.need(0)
    assert queue.plan(brake="the clock jumped") is None


def test_a_segment_is_rewritten_when_half_is_gone_or_after_the_longest_lag():
    queue = Queue(1)
    queue.need(*range(8))
    assert queue.clean() == list(range(8))
    queue.log.close(clean=True)
    queue.log = reopen(queue.files, durable_end=10, clean=True, config=QUEUE)
    queue.need(*range(8))
    assert queue.plan() is None
    queue.need(*range(4))
    assert queue.clean() == list(range(4))
    queue.need(*range(3))
    assert queue.clean() == list(range(4))
    assert queue.clean(OLD_MS + QUEUE.max_compaction_lag_ms) == list(range(3))


def test_each_step_counts_also_if_its_pass_never_ends():
    queue = Queue()
    queue.need(*(n for n in range(40) if n % 10 < 8))
    first = next(step for step in steps_of(queue.files, queue.plan()) if step.file)
    assert queue.log.cleaning.install(first)
    assert [source.base_offset for source in queue.plan().sources] == [10, 20, 30]
    assert queue.log.cleaning.state.first_dirty == 10


def test_with_little_room_a_pass_takes_only_the_emptiest_segment():
    queue = Queue(2)
    queue.need(*range(8), 10)
    assert [source.base_offset for source in queue.plan(room_bytes=500).sources] == [10]


def test_one_old_job_holds_few_segments():
    queue = Queue(0)
    for _ in range(30):
        queue.add_segment()
        queue.need(0)
        assert queue.clean() == [0]
    assert queue.log.view.segment_count <= 4


def test_a_copy_of_a_cleaned_log_knows_its_producers():
    queue = Queue(1)
    batch = make_batch(3, producer=(7, 0, 0))
    append(queue.log, batch)
    roll(queue.log)
    queue.need(0)
    assert queue.clean() == [0]
    copy = create(config=QUEUE)
    append_copied(
        copy, b"".join(one.data for one in read_from(queue.log.view, 0)), append_ms=NOW_MS
    )
    assert append(copy, batch) == (10, 13, NOW_MS, True)


def test_an_idle_queue_rolls_after_its_retention():
    log = create(config=QUEUE)
    append(log, make_batch())
    assert [log.maybe_roll(NOW_MS + age_ms) for age_ms in (4999, 5000)] == [False, True]


def test_a_cut_log_forgets_what_it_needed():
    queue = Queue()
    queue.need()
    queue.log.truncate(20)
    queue.add_segment()
    assert not queue.log.enforce_retention(OLD_MS, queue.end)
