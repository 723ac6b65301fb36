"""`shield`: a caller that leaves takes nothing back."""

import asyncio

import pytest
from logd_wire.shield import shield


async def test_the_outcome_of_the_work_passes():
    futures = [asyncio.get_running_loop().create_future() for _ in range(3)]
    succeeds, fails, is_cancelled = map(shield, futures)
    futures[0].set_result(7)
    futures[1].set_exception(KeyError())
    futures[2].cancel()
    assert await succeeds == await shield(futures[0]) == 7
    with pytest.raises(KeyError):
        await fails
    with pytest.raises(asyncio.CancelledError):
        await is_cancelled


async def test_a_failure_after_one_caller_has_left_goes_to_the_other_unlogged(caplog):
    work = asyncio.get_running_loop().create_future()
    leaves, stays = shield(work), shield(work)
    leaves.cancel()
    await asyncio.wait([leaves])
    work.set_exception(KeyError())
    with pytest.raises(KeyError):
        await stays
    assert caplog.records == []
