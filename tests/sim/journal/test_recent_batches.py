"""Reads at the end of a log, which copies in memory serve."""

from __future__ import annotations

from logd.storage.tail_cache import RECENT_BATCHES, RECENT_BYTES_MAX
from tests.sim.journal.rig import A, Rig, on_virtual_time


def every_read(view):
    ends = range(view.start_offset, view.written_end_offset + 1)
    return [
        view.read(offset, bytes_max=bytes_max, limit_offset=limit)
        for offset in ends
        for limit in ends[offset - view.start_offset :]
        for bytes_max in (1, 160, 1 << 20)
    ]


def reads_file(rig, offset):
    seen, view = [], rig.targets[A].log.view
    rig.files.before = lambda operation, _: seen.append(operation)
    view.read(offset, bytes_max=1 << 20, limit_offset=view.written_end_offset)
    rig.files.before = None
    return "pread" in seen


@on_virtual_time
async def test_memory_answers_as_the_file_does():
    rig = await Rig(journal_bytes=1 << 20).start()
    for size in (0, 0, RECENT_BYTES_MAX, 0, 100, 0):
        await rig.send(A, size)
    from_memory = every_read(rig.targets[A].log.view)
    assert not reads_file(rig, 3)
    await rig.stop()
    await rig.start()
    assert reads_file(rig, 5)
    assert every_read(rig.targets[A].log.view) == from_memory


@on_virtual_time
async def test_a_log_keeps_few_and_small_batches_of_its_active_segment():
    rig = await Rig(journal_bytes=1 << 20).start()
    for _ in range(RECENT_BATCHES + 1):
        await rig.send(A)
    assert (reads_file(rig, 0), reads_file(rig, 1)) == (True, False)
    await rig.send(A, RECENT_BYTES_MAX)
    assert reads_file(rig, RECENT_BATCHES) and reads_file(rig, RECENT_BATCHES + 1)
    await rig.send(A)
    log = rig.targets[A].log
    (segment,) = log.cleaning_inputs().segments
    assert segment.recent
    await rig.driver.call(log.roll, rig.targets[A], sync=True)
    assert not segment.recent
