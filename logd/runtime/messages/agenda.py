"""Spreads the work of many queues over the iterations of the loop.

One publish may give work to thousands of queues. A callback for each would put all of it into one
iteration, during which no socket is read.
"""

from __future__ import annotations

import asyncio
from collections import OrderedDict, deque
from collections.abc import Callable
from typing import Final

#: The work of one iteration, in messages. It is counted and not timed, so that simulations repeat.
ITERATION_MESSAGES: Final = 600
#: A step costs as much as so many messages, beside those that it moves.
STEP_MESSAGES: Final = 40

#: Returns how many messages it has moved.
Step = Callable[[], int]


class Agenda:
    """A line of steps, of which each iteration of the loop runs a bounded amount.

    Owners take turns, so the one step of a quiet client does not wait for a whole fanout.
    """

    def __init__(self) -> None:
        self._steps: OrderedDict[object, deque[Step]] = OrderedDict()
        self._is_due = False

    def add(self, owner: object, step: Step) -> None:
        """Run `step` after the owner's earlier ones, and never within this call."""
        if steps := self._steps.get(owner):
            steps.append(step)
        else:
            self._steps[owner] = deque((step,))
        if not self._is_due:
            self._is_due = True
            asyncio.get_running_loop().call_soon(self._run)

    def _run(self) -> None:
        by_owner, left = self._steps, ITERATION_MESSAGES
        try:
            while by_owner and left > 0:
                owner, steps = by_owner.popitem(last=False)
                step = steps.popleft()
                if steps:
                    by_owner[owner] = steps
                left -= STEP_MESSAGES + step()
        finally:
            self._is_due = bool(by_owner)
            if by_owner:
                asyncio.get_running_loop().call_soon(self._run)
