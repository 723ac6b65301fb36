"""When the queues of a node take their turns.

Queues that are due together take them in one iteration of the loop, so that their control batches
share a round of the writer, and their frames a message.
"""

from __future__ import annotations

import asyncio
from functools import partial
from typing import Final, Protocol

from logd.runtime.callbacks import TURNS, CallbackQueue
from logd.runtime.writer.disk_driver import ClockNow

#: A queue is busy if its last turn was more work than this. `State.work` counts as microseconds.
BUSY_WORK: Final = 300
#: How long after the last commit settlements that nothing waits for may wait for the next jobs.
SETTLED_DELAY_MS: Final = 5
#: Those of patient sessions wait that long for each queue that holds some, up to this time.
HELD_MS_MAX: Final = 250


class TurnTaker(Protocol):
    """A dispatcher, as the scheduler sees it."""

    #: Of its last turn, with the arrivals and answers that led to it.
    turn_work: int

    def wake(self) -> None: ...

    def take_turn(self) -> None: ...


def _take_turn(taker: TurnTaker, callbacks: CallbackQueue) -> None:
    taker.take_turn()
    callbacks.spent_us += taker.turn_work


class TurnScheduler:
    """The order of the turns of several queues: quiet queues first, and busy ones in rotation."""

    def __init__(self, clock: ClockNow) -> None:
        self._clock = clock
        self._quiet = CallbackQueue(TURNS)
        self._busy = CallbackQueue(TURNS, after=self._quiet)
        #: The queues that hold settlements, and since when; oldest first.
        self._holding: dict[TurnTaker, int] = {}
        self._has_timer = False

    def add(self, taker: TurnTaker) -> None:
        """Let a queue take its turn soon."""
        callbacks = self._busy if taker.turn_work > BUSY_WORK else self._quiet
        if taker not in callbacks:
            callbacks.add(partial(_take_turn, taker, callbacks), taker)

    def take_early(self, taker: TurnTaker) -> None:
        """Let a queue that is due take its turn at once, unless busy ones have had their share."""
        if taker in self._quiet:
            self._quiet.flush(taker)
        elif self._busy.spent_us < TURNS.budget_us:
            self._busy.flush(taker)

    def hold(self, taker: TurnTaker, now_ms: int) -> None:
        """Wake a queue for its settlements later, unless `release` comes first.

        The more queues share a load, the longer each waits for its next job. The delay grows with
        their number, so that most settlements still share that job's turn.
        """
        self._holding.setdefault(taker, now_ms)
        if not self._has_timer:
            self._set_timer(SETTLED_DELAY_MS)

    def release(self, taker: TurnTaker) -> None:
        """The queue holds no settlements any more."""
        self._holding.pop(taker, None)

    def _set_timer(self, wait_ms: int) -> None:
        self._has_timer = True
        asyncio.get_running_loop().call_later(wait_ms / 1000, self._on_timer)

    def _on_timer(self) -> None:
        self._has_timer = False
        delay_ms = min(SETTLED_DELAY_MS * len(self._holding), HELD_MS_MAX)
        now_ms, due = self._clock.monotonic_ms(), []
        for taker, since_ms in self._holding.items():
            # Those that are nearly due share this round of the writer.
            if (wait_ms := since_ms + delay_ms - now_ms) > delay_ms // 8:
                self._set_timer(wait_ms)
                break
            due.append(taker)
        for taker in due:
            del self._holding[taker]
            taker.wake()
