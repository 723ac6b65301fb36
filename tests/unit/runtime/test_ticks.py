"""Which partitions are told that time has passed."""

from __future__ import annotations

from types import SimpleNamespace

import pytest

from logd.runtime.replicas.ticks import TICK_MS, TICK_PORTION, Ticks


class Enough(Exception):
    """Ends a loop that has no end."""


class CountingClock:
    """Counts the pauses of a loop, and ends it at its second round."""

    def __init__(self) -> None:
        self.pauses: list[float] = []

    def monotonic_ms(self) -> int:
        return len(self.pauses)

    async def sleep_ms(self, milliseconds: float) -> None:
        self.pauses.append(milliseconds)
        if self.pauses.count(TICK_MS) == 2:
            raise Enough


@pytest.mark.parametrize(("count", "pauses"), [(3, 0), (TICK_PORTION, 0), (TICK_PORTION + 1, 1)])
async def test_others_have_their_turn_while_many_partitions_look_at_the_clock(
    count: int, pauses: int
) -> None:
    clock, ticks = CountingClock(), [0] * count
    owner = Ticks(clock)

    class Ticking:
        state = SimpleNamespace(replicas=(1, 2))

        def __init__(self, number: int) -> None:
            self.id = number

        def tick(self, now_ms: int) -> None:
            ticks[self.id] += 1

    for number in range(count):
        owner.watch(Ticking(number))
    with pytest.raises(Enough):
        await owner.run(None)
    assert ticks == [1] * count
    assert clock.pauses == [TICK_MS, *[0] * pauses, TICK_MS]
