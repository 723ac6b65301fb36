"""How many messages each consumer of a channel may hold.

A queue enforces the limit of one consumer. The room under a limit of the whole channel is offered
to all its queues, because the channel does not know which have messages. A consumer that comes too
late gives its messages back and is served next, alone, so a busy queue cannot starve another.
"""

from __future__ import annotations

import asyncio
from typing import Final

from logd.amqp.unacked import Source

_UNLIMITED: Final = 2**31 - 1
#: How long room stays reserved. Another channel may have taken the messages meanwhile.
_PRECEDENCE_S: Final = 0.25


class Prefetch:
    """The prefetch limits of one channel, which it turns into the windows of its consumers."""

    def __init__(self, consumers: dict[bytes, Source]) -> None:
        self._consumers = consumers
        #: The limit of the channel; 0: none. Call `offer` after a change of this or of `flows`.
        self.limit = 0
        self.flows = True
        self._held = 0
        #: An ordered set of the consumers that came too late.
        self._waiting: dict[Source, None] = {}
        self._precedence_timer: asyncio.TimerHandle | None = None

    def admit(self, source: Source, count: int) -> int:
        """How many of `count` messages may be delivered. Call `offer` once they are."""
        if not self.flows:
            return 0
        if source.no_ack:
            return count
        if self.limit:
            count = min(count, max(self.limit - self._held, 0))
            if count:
                self.stop_waiting(source)
            else:
                self._waiting[source] = None
        self._held += count
        return count

    def release(self, count: int) -> None:
        self._held -= count
        if self.limit:
            self.offer()

    def stop_waiting(self, source: Source) -> None:
        if self._precedence_timer is not None and source is next(iter(self._waiting)):
            self._precedence_timer.cancel()
            self._precedence_timer = None
        self._waiting.pop(source, None)

    def offer(self) -> None:
        """Set the window of each consumer."""
        room, first = max(self.limit - self._held, 0), next(iter(self._waiting), None)
        if room and first and self._precedence_timer is None:
            self._precedence_timer = asyncio.get_running_loop().call_later(
                _PRECEDENCE_S, self._end_precedence, first
            )
        for source in self._consumers.values():
            window = source.prefetch or _UNLIMITED
            if self.limit and not source.no_ack:
                window = min(window, source.unacked + (room if first in (None, source) else 0))
            source.subscription.set_window(window if self.flows else 0)

    def _end_precedence(self, source: Source) -> None:
        self.stop_waiting(source)
        self.offer()
