"""Reads at the end of a log, which its tail serves."""

from __future__ import annotations

from tests.sim.journal.rig import LARGE, A, Rig, on_virtual_time
from tests.support.needs import compiled_only

pytestmark = compiled_only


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
    for size in (0, 0, LARGE, 0, 100, 0):
        await rig.send(A, size)
    from_memory = every_read(rig.targets[A].log.view)
    assert not reads_file(rig, 3)
    await rig.stop()
    await rig.start()
    assert reads_file(rig, 5)
    assert every_read(rig.targets[A].log.view) == from_memory


@on_virtual_time
async def test_a_tail_keeps_small_batches_of_the_active_segment():
    rig = await Rig(journal_bytes=1 << 20).start()
    await rig.append(A, rounds=3)
    assert (reads_file(rig, 0), reads_file(rig, 1)) == (True, False)
    await rig.send(A, LARGE)
    assert reads_file(rig, 2) and reads_file(rig, 3)
    await rig.send(A)
    assert rig.driver.tails.memory_bytes
    await rig.roll(A)
    assert not rig.driver.tails.memory_bytes
