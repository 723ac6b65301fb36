"""The search for the highest rate that a server bears. No I/O."""

from __future__ import annotations

import math
from collections.abc import Callable

#: The search ends when a rate that passed and one that failed are this close.
RESOLUTION = 1.08


def highest(passes: Callable[[float], bool], start: float, *, is_near: bool, least: float) -> float:
    """The highest rate that passed, or 0 if none from `least` on did.

    Steps from `start` double or halve the rate. If `start` is near the result, such as the last
    round's, they begin small and grow.
    """
    low, high, rate = 0.0, math.inf, start
    step = RESOLUTION if is_near else 2.0
    while True:
        low, high = (rate, high) if passes(rate) else (low, rate)
        if high <= low * RESOLUTION * 1.02 or high <= least:
            return low
        if low and high < math.inf:
            rate = math.sqrt(low * high)
        else:
            rate = low * step if low else max(high / step, least)
            step = min(step * step, 2.0)
