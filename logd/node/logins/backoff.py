"""Slows down password guessing by address. A delay by user would let anybody lock a user out."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable
from dataclasses import dataclass, field
from typing import Final

from logd_wire.errors import OverloadedError

from logd.runtime.ports import Clock

DELAY_MS_MIN: Final = 100
DELAY_MS_MAX: Final = 5_000
#: The delay starts over after this time without a failure.
FORGET_MS: Final = 60_000
WAITING_MAX: Final = 256
_WAIT_MS_MAX: Final = 2 * DELAY_MS_MAX
_ADDRESSES_MAX: Final = 10_000


@dataclass(slots=True)
class _Address:
    next_ms: int
    delay_ms: int = 0
    waiting: int = 0
    lock: asyncio.Lock = field(default_factory=asyncio.Lock)


class Backoff:
    """Attempts from one address run one at a time, so parallel guesses are no faster."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        #: The most recently used comes last.
        self._addresses: dict[str, _Address] = {}

    async def attempt(self, address: str, check: Callable[[], Awaitable[bool]]) -> bool:
        """The result of `check`, one at a time for each address. Raises OverloadedError."""
        now_ms = self._clock.monotonic_ms
        begun_ms = now_ms()
        known = self._addresses.pop(address, None)
        state = self._addresses[address] = known or _Address(begun_ms)
        if len(self._addresses) > _ADDRESSES_MAX:
            del self._addresses[next(iter(self._addresses))]
        if state.waiting >= WAITING_MAX:
            raise too_many_logins(f"from {address} are waiting")
        state.waiting += 1
        try:
            async with state.lock:
                if state.next_ms > begun_ms + _WAIT_MS_MAX:
                    raise too_many_logins(f"from {address} have failed")
                if state.next_ms > now_ms():
                    await self._clock.sleep_ms(state.next_ms - now_ms())
                if await check():
                    return True
                doubled_ms = 2 * state.delay_ms if now_ms() < state.next_ms + FORGET_MS else 0
                state.delay_ms = min(max(doubled_ms, DELAY_MS_MIN), DELAY_MS_MAX)
                state.next_ms = now_ms() + state.delay_ms
                return False
        finally:
            state.waiting -= 1


def too_many_logins(what: str) -> OverloadedError:
    return OverloadedError(f"too many logins {what}", hint="try again in a few seconds")
