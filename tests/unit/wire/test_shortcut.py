"""The compiled `shortcut` behaves like the async generator that it wraps."""

from __future__ import annotations

import asyncio
import gc
import math
import weakref
from collections.abc import AsyncGenerator
from typing import Any

import pytest

from tests.support.needs import needs_both
from tests.unit.wire.codecs import both

pytestmark = needs_both


@pytest.fixture(params=["pure", "compiled"])
def codec(request: pytest.FixtureRequest) -> Any:
    return both()[request.param == "compiled"]


class Reading:
    """A row for each digit. Once the turn is over, reading waits for `resumed`."""

    def __init__(self, codec: Any, digits: str = "0123") -> None:
        self.outlet = zip(map(int, digits))
        self.turn = codec.Lease(lambda: 5.0)
        self.resumed = asyncio.Event()
        self.yields = 0
        self.rows = codec.shortcut(self._generate(), self.outlet, self.turn)

    async def _generate(self) -> AsyncGenerator[tuple[int], None]:
        for row in self.outlet:
            self.yields += 1
            yield row
            if self.turn.over():
                await self.resumed.wait()

    async def rest(self) -> list[int]:
        return [number async for (number,) in self.rows]

    async def waiting_step(self) -> asyncio.Task[Any]:
        await anext(self.rows)
        self.turn.until_ms = 5
        task = asyncio.create_task(anext(self.rows))
        started = asyncio.Event()
        asyncio.get_running_loop().call_soon(started.set)
        await started.wait()
        self.turn.until_ms = math.inf
        return task


async def test_rows_after_the_first_bypass_the_generator() -> None:
    reading = Reading(both()[1])
    assert (await reading.rest(), reading.yields) == ([0, 1, 2, 3], 1)


async def test_a_step_takes_one_row_and_only_when_awaited(codec: Any) -> None:
    rows = Reading(codec).rows
    assert await anext(rows, None) == (0,)
    late = anext(rows)
    assert await anext(rows, None) == (1,)
    assert await asyncio.create_task(late) == (2,)
    with pytest.raises(RuntimeError, match="cannot reuse"):
        await late


async def test_a_waiting_step_is_not_overtaken(codec: Any) -> None:
    reading = Reading(codec)
    task = await reading.waiting_step()
    with pytest.raises(RuntimeError, match="already running"):
        await anext(reading.rows)
    reading.resumed.set()
    assert (await task, await reading.rest()) == ((1,), [2, 3])


async def test_cancelling_ends_the_iteration_and_loses_no_row(codec: Any) -> None:
    reading = Reading(codec)
    task = await reading.waiting_step()
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (await reading.rest(), next(reading.outlet)) == ([], (1,))


async def test_cancelling_before_the_step_starts_does_the_same(codec: Any) -> None:
    reading = Reading(codec)
    await anext(reading.rows)
    task = asyncio.create_task(anext(reading.rows))
    task.cancel()
    with pytest.raises(asyncio.CancelledError):
        await task
    assert (await reading.rest(), next(reading.outlet)) == ([], (1,))


async def test_an_error_ends_the_iteration(codec: Any) -> None:
    reading = Reading(codec, "01x3")
    with pytest.raises(ValueError, match="'x'"):
        await reading.rest()
    assert await reading.rest() == []


async def test_closing_ends_the_iteration(codec: Any) -> None:
    reading = Reading(codec)
    assert isinstance(reading.rows, AsyncGenerator)
    close = reading.rows.aclose
    await anext(reading.rows)
    await close()
    assert await reading.rest() == []


async def test_nothing_of_an_iteration_is_left_behind(codec: Any) -> None:
    readings = [Reading(codec), Reading(codec)]
    await readings[0].rest()
    for each in readings:
        each.turn.now_ms = each.rest
    references = list(map(weakref.ref, readings))
    del readings, each
    gc.collect()
    assert [reference() for reference in references] == [None, None]
