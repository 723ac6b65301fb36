"""The drivers of one kind of machine on this node: one for each partition that it leads."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import Any, Final, Generic, TypeVar

from logd.runtime.machines.driver import Leadership
from logd.runtime.ports import Clock, Spawn
from logd.runtime.signal import Signal

D = TypeVar("D", bound=Leadership[Any])

#: How often drivers look at the clock.
TICK_MS: Final = 100
#: After a longer pause the machine may have been suspended, which delays the loop's timers.
_PAUSE_MS_MAX: Final = 5 * TICK_MS
#: Other work of the loop runs after the ticks of so many drivers.
_TICKS_AT_ONCE: Final = 64


class Drivers(Generic[D]):
    """Runs drivers, and ticks those that do not rest. `start` comes first.

    `name` is that of their tasks. No driver rests while `may_rest` says no. One that `is_due`
    ends its rest. Its tick may be long, and begins a new step of the loop.
    """

    def __init__(
        self,
        name: str,
        clock: Clock,
        spawn: Spawn,
        may_rest: Callable[[], bool] = lambda: True,
        *,
        is_due: Callable[[D, int], bool] | None = None,
    ) -> None:
        self._is_due = is_due
        self._may_rest = may_rest
        self._name = name
        self._clock = clock
        self._spawn = spawn
        #: By topic and partition number. A leadership may just have ended.
        self.running: dict[tuple[str, int], D] = {}
        self._awake: dict[tuple[str, int], None] = {}
        self._all_are_stirred = False
        self._added = Signal()

    def start(self) -> None:
        """Begin to look at the clock."""
        self._spawn(self._tick_loop(), self._name)

    def add(self, driver: D) -> None:
        """Run a driver until its leadership ends; it replaces that of an earlier leadership."""
        partition = driver.partition
        key = (partition.topic, partition.id.partition)
        if earlier := self.running.get(key):
            earlier.on_replaced()
        self.running[key] = driver
        driver.stir = partial(self._awake.setdefault, key)
        driver.stir()
        self._spawn(self._run(key, driver), f"{self._name} {partition.name}")
        self._added.set()

    def stir_all(self) -> None:
        """Give every driver the next tick."""
        self._all_are_stirred = True

    def leading(self, topic: str, number: int) -> D | None:
        """The driver of a partition, if its leadership lasts."""
        driver = self.running.get((topic, number))
        return driver if driver is not None and driver.leads else None

    async def _run(self, key: tuple[str, int], driver: D) -> None:
        await driver.run()
        if self.running.get(key) is driver:
            del self.running[key]

    async def _tick_loop(self) -> None:
        while True:
            added = self._added.next
            if not self.running:
                await added.wait()
            late_ms = self._clock.monotonic_ms() + _PAUSE_MS_MAX
            await self._clock.sleep_ms(TICK_MS)
            now_ms = self._clock.monotonic_ms()
            if self._all_are_stirred or now_ms > late_ms or not self._may_rest():
                self._all_are_stirred = False
                self._awake.update(dict.fromkeys(self.running))
            elif self._is_due is not None:
                for key, driver in self.running.items():
                    if self._is_due(driver, now_ms):
                        self._awake[key] = None
            await self._tick(list(self._awake), now_ms)

    async def _tick(self, keys: list[tuple[str, int]], now_ms: int) -> None:
        for done, key in enumerate(keys):
            driver = self.running.get(key)
            is_due = driver and self._is_due and self._is_due(driver, now_ms)
            if done and (done % _TICKS_AT_ONCE == 0 or is_due):
                await self._clock.sleep_ms(0)
                driver, now_ms = self.running.get(key), self._clock.monotonic_ms()
            if driver is not None:
                driver.tick(now_ms)
            if driver is None or driver.rests:
                del self._awake[key]
