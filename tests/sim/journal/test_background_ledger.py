"""The ledger is written beside planned rounds, and never beside work that may touch it."""

from __future__ import annotations

import asyncio
import errno

import pytest
from logd_wire.errors import OutcomeUnknownError

from logd.runtime.writer.disk_driver import LEDGER_DELAY_MS
from logd.storage import Ledger
from tests.sim.journal.rig import A, B, on_virtual_time, warm
from tests.support.needs import compiled_only


async def held():
    """A rig whose write of A's end 2 to the ledger waits for the event."""
    rig, gate = await warm(), asyncio.Event()
    await rig.append(A)
    sync = rig._disk.sync

    async def late_sync(work):
        rig._disk.sync = sync
        await gate.wait()
        return await sync(work)

    rig._disk.sync = late_sync
    await rig.let_the_ledger_follow()
    assert synced_ends(rig) == {A: 1, B: 1}
    return rig, gate


def synced_ends(rig):
    return Ledger.peek(rig.files.synced(), "ledger")


@compiled_only
@on_virtual_time
async def test_appends_pass_a_slow_ledger_until_its_next_lines_are_due():
    rig, gate = await held()
    await rig.append(B, rounds=3)
    assert rig.driver.busy_ms > LEDGER_DELAY_MS
    await rig.let_the_ledger_follow()
    late = rig.send(B)
    await rig.let_the_ledger_follow()
    assert not late.done()
    gate.set()
    await late
    assert synced_ends(rig) == {A: 2, B: 4}
    await rig.survive_power_loss()


@compiled_only
@on_virtual_time
async def test_the_ledger_follows_a_writer_that_never_rests():
    rig, answers = await warm(journal_bytes=1 << 20), []
    for _ in range(8 * LEDGER_DELAY_MS):
        answers.append(rig.send(A))
        await asyncio.sleep(0.0002)
    assert 1 < synced_ends(rig)[A] <= rig.log(A).durable_end
    await asyncio.gather(*answers)
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_late_write_does_not_raise_the_end_of_a_truncated_log():
    rig, gate = await held()
    cut = rig.truncate(A, 1)
    await rig.let_the_ledger_follow()
    assert rig.log(A).durable_end == 2
    gate.set()
    await cut
    await rig.let_the_ledger_follow()
    assert synced_ends(rig) == {A: 1, B: 1}
    await rig.survive_power_loss()


@on_virtual_time
async def test_a_failed_sync_is_fatal_and_the_work_behind_it_does_not_run():
    rig, gate = await held()
    error, ran = OSError(errno.EIO, "the disk has failed"), []

    def fail(operation, path):
        if (operation, path) == ("sync", "ledger"):
            raise error

    rig.files.before = fail
    behind = rig.driver.call(lambda: ran.append(True))
    await rig.let_the_ledger_follow()
    gate.set()
    with pytest.raises(OutcomeUnknownError):
        await behind
    assert (rig.fatal, ran) == ([error], [])


@on_virtual_time
async def test_a_node_that_gives_up_can_wait_for_the_write():
    rig, gate = await held()
    await rig._tasks.cancel_all()
    gate.set()
    await rig.driver.ledger_writer.wait_until_idle()
    assert synced_ends(rig) == {A: 2, B: 1}
