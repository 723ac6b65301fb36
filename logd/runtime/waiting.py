"""Tells operators what a starting node waits for, and what they can do about it.

It is logged soon, then again with growing pauses, and is always part of the node's readiness. A
start never fails because other nodes are slow: containers may come up in any order, and late.
After `PATIENCE_MS` the message says what to do.
"""

from __future__ import annotations

import logging
from typing import Final

from logd_wire.backoff import doubled

from logd.runtime.ports import Clock

_logger = logging.getLogger("logd.node")

#: Nodes that are started together find each other within a second or two, or later where images
#: are still fetched or volumes attached. After this time somebody should have a look.
PATIENCE_MS: Final = 30_000
#: Until the first line in the log.
FIRST_MS: Final = 1_000
#: Until the next line; doubles each time.
PAUSE_MS: Final = 10_000
PAUSE_MS_MAX: Final = 300_000


class Waiting:
    """What one node waits for. `words` may name node ids and addresses, never data."""

    def __init__(self, clock: Clock) -> None:
        self._clock = clock
        self._since_ms: int | None = None
        self._next_ms = 0
        self._pause_ms = PAUSE_MS
        #: What the node waits for and, once `is_overdue`, what to do; empty: nothing.
        self.words = ""
        self.is_overdue = False

    def __call__(self, what: str, *, remedy: str, detail: str = "") -> None:
        """The node waits for `what`; call this again while it does. `detail` is only logged."""
        now_ms = self._clock.monotonic_ms()
        if self._since_ms is None:
            self._since_ms, self._next_ms = now_ms, now_ms + FIRST_MS
        waited_ms = now_ms - self._since_ms
        if waited_ms >= PATIENCE_MS and not self.is_overdue:
            self.is_overdue, self._next_ms = True, now_ms
        self.words = what
        if self.is_overdue:
            self.words = f"{what}, for {waited_ms // 1000} s by now; {remedy}"
        if now_ms >= self._next_ms:
            self._next_ms = now_ms + self._pause_ms
            self._pause_ms = doubled(self._pause_ms, PAUSE_MS, PAUSE_MS_MAX)
            _logger.warning("%s%s", self.words, f" ({detail})" if detail else "")

    def over(self) -> None:
        """The wait has ended."""
        if self.is_overdue:
            _logger.info("the wait is over")
        self._since_ms, self._pause_ms = None, PAUSE_MS
        self.words, self.is_overdue = "", False
