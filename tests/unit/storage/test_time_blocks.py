"""The search for a time range misses no record, and reads a sorted log only once."""

from hypothesis import given
from hypothesis import strategies as st
from logd_wire import WireRecord, encode_batch
from logd_wire.time_range import TimeRange

from logd.storage import MemoryFiles
from logd.storage.time_blocks import next_range
from tests.unit.storage.kit import append, content_of, create, overwrite, path_of, sync

TIMES = st.integers(0, 40)


def write(log, batches):
    for times in batches:
        append(
            log, encode_batch([WireRecord(n, at, None, bytes(90)) for n, at in enumerate(times)])
        )
    sync(log)
    return log


def steps(log, times, start=0):
    view, found = log.view, []
    end = view.written_end_offset
    while start < end:
        found.append(next_range(view, range(start, end), times, end, block_bytes=400))
        assert start <= found[-1].start <= found[-1].stop > start
        start = found[-1].stop
    return found


def offsets(found):
    return [offset for part in found for offset in part]


@given(
    st.lists(
        st.tuples(
            st.lists(st.lists(TIMES, min_size=1, max_size=4), max_size=15),
            st.builds(TimeRange, TIMES, TIMES),
            st.integers(0, 30),
        ),
        max_size=6,
    )
)
def test_no_record_is_missed_whatever_earlier_searches_have_learned(rounds):
    log, stored = create(), []
    for batches, times, start in rounds:
        write(log, batches)
        stored += [at for batch in batches for at in batch]
        wanted = {n for n, at in enumerate(stored) if n >= start and times[0] <= at < times[1]}
        assert wanted <= set(offsets(steps(log, times, start)))


def test_a_sorted_log_is_searched_in_short_steps_and_only_once():
    log = write(create(), [[n, n + 1] for n in range(0, 400, 2)])
    first, second = steps(log, TimeRange(0, 11)), steps(log, TimeRange(0, 11))
    assert offsets(first) == offsets(second) == list(range(11))
    assert len(first) > 40 and len(second) == 2
    write(log, [[400, 5, 401]])
    assert offsets(steps(log, TimeRange(0, 11))) == [*range(11), 400, 401, 402]


def test_damage_is_left_for_the_fetch_to_report():
    files = MemoryFiles()
    log = write(create(files), [[n] for n in range(60)])
    base = log.view.segments[2].base_offset
    overwrite(files, path_of(base), bytes(len(content_of(files, path_of(base)))))
    assert base in offsets(steps(log, TimeRange(0, 3)))
