"""Before a stop, the node reads what clients have sent ahead of their rates.

Those writes lie in sockets, where they may have waited for minutes. A client that asks for no
answers has forgotten them, and cannot repeat them at another node.
"""

from __future__ import annotations

from collections.abc import Sequence
from typing import Final, Protocol

from logd.runtime.ports import Clock

#: A client that goes on writing delays the stop by this much.
CATCH_UP_MS: Final = 2_000
_QUIET_MS: Final = 100


class SlowedConnection(Protocol):
    """A connection whose writes have waited for a rate."""

    @property
    def idle_at(self) -> int | None:
        """The bytes that it has received; None while it has work to do."""


async def catch_up(connections: Sequence[SlowedConnection], clock: Clock) -> None:
    """Wait until all have stayed idle for a moment. The caller has lifted the rates."""
    end_ms = clock.monotonic_ms() + CATCH_UP_MS
    while connections and clock.monotonic_ms() < end_ms:
        before = [each.idle_at for each in connections]
        await clock.sleep_ms(_QUIET_MS)
        if None not in before and before == [each.idle_at for each in connections]:
            return
