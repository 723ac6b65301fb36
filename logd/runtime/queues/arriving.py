"""Large batches that enter a queue over several iterations of the loop, and what follows them."""

from __future__ import annotations

import asyncio
from collections import deque
from collections.abc import Callable
from typing import Final, TypeVarTuple, Unpack

from logd.runtime.pacing import Pausing

Ts = TypeVarTuple("Ts")

#: A job with a deduplication id, the dearest kind, takes about 30 microseconds.
ARRIVING_AT_ONCE: Final = 2_000


class Arriving:
    """A line of work in the order of one log. It is empty unless a large batch is under way.

    Later batches wait here, and so do the answers to producers, who expect to find their jobs.
    """

    def __init__(self, on_empty: Callable[[], None]) -> None:
        self._on_empty = on_empty
        self.line: deque[Pausing[None]] = deque()

    def __bool__(self) -> bool:
        return bool(self.line)

    def add(self, work: Pausing[None]) -> None:
        if not self.line:
            asyncio.get_running_loop().call_soon(self._step)
        self.line.append(work)

    def then(self, call: Callable[[Unpack[Ts]], None], *arguments: *Ts) -> None:
        """Make the call behind all that is in line, which is usually at once."""
        if self.line:
            self.line.append(_later(call, *arguments))
        else:
            call(*arguments)

    def _step(self) -> None:
        line = self.line
        try:
            while line:
                for _ in line[0]:
                    return
                line.popleft()
        finally:
            if line:
                asyncio.get_running_loop().call_soon(self._step)
            else:
                self._on_empty()


def _later(call: Callable[[Unpack[Ts]], None], *arguments: *Ts) -> Pausing[None]:
    call(*arguments)
    yield from ()
