"""Producers with a few requests in flight, on a disk whose syncs take a fixed time."""

from __future__ import annotations

import asyncio

import pytest

from logd.runtime.records.round_window import SPAN_ROUNDS, RoundWindow
from tests.sim.journal.rig import A, Rig, on_virtual_time

REQUESTS = 4 * SPAN_ROUNDS


async def syncs_for_a_window(turnaround_s, *, has_followers=False):
    rig = await Rig(journal_bytes=1 << 20).start()
    rig.targets[A].has_followers = has_followers

    async def sync(work):
        await asyncio.sleep(0.02)
        return work()

    async def one_in_flight(number):
        for _ in range(REQUESTS):
            await asyncio.sleep(turnaround_s * number / 5)
            await rig.send(A)

    rig._disk.sync = sync
    # Some end before others, whose last requests then wait in vain.
    await asyncio.gather(*map(one_in_flight, range(1, 6)))
    await rig.send(A)
    return rig.journal.sequence / REQUESTS


@on_virtual_time
async def test_five_prompt_requests_come_to_share_a_sync():
    assert await syncs_for_a_window(0.001) < 1.2


@on_virtual_time
async def test_no_round_waits_long_or_for_replicated_batches():
    assert await syncs_for_a_window(0.01) > 1.9
    assert await syncs_for_a_window(0.001, has_followers=True) > 1.9


def share_of_waiting_rounds(counts, window_ms):
    """A round takes 1 ms, and one that waits `window_ms`."""
    window, now_ms, waits = RoundWindow(), 0, []
    for count in counts * 200 * SPAN_ROUNDS:
        waits.append(window.size > 0)
        window.count(window.size or count, now_ms)
        now_ms += window_ms if waits[-1] else 1
    return sum(waits) / len(waits)


def test_rounds_keep_waiting_only_where_it_raises_the_rate():
    assert share_of_waiting_rounds([1, 4], window_ms=1) > 0.99
    assert 0 < share_of_waiting_rounds([1, 4], window_ms=3) < 0.05


@pytest.mark.parametrize("counts", [[1], [1, 2, 4], [20]])
def test_lone_uneven_and_large_rounds_never_wait(counts):
    assert share_of_waiting_rounds(counts, window_ms=1) == 0
