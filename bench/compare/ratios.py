"""The ratio of paired measurements, with a confidence interval and a verdict."""

from __future__ import annotations

import math
from collections.abc import Sequence
from statistics import fmean, stdev
from typing import NamedTuple

#: Student's t for a two-sided 99 % interval, by degrees of freedom. A gap takes the wider value.
_T = {1: 63.66, 2: 9.93, 3: 5.85, 4: 4.61, 5: 4.04, 6: 3.71, 7: 3.50, 9: 3.25, 14: 2.98, 29: 2.76}
#: A run has 30 intervals. Without a margin, up to one run in four would report a false difference.
_MARGIN = 1.02
#: An interval that reaches this ratio does not rule out a slowdown that matters.
_SLOWDOWN = 1.15


class Ratio(NamedTuple):
    """A geometric mean and its 99 % confidence interval. Above 1, the working tree costs more."""

    mean: float
    low: float
    high: float

    @property
    def verdict(self) -> str:
        if self.low > _MARGIN:
            return "slower"
        if self.high < 1 / _MARGIN:
            return "faster"
        return "same" if self.high < _SLOWDOWN else "unsure"


def ratio_of(rounds: Sequence[float]) -> Ratio:
    """From the ratios of independent rounds. The turns of one process are not independent."""
    if len(rounds) == 1:
        return Ratio(rounds[0], 0, math.inf)
    logs = [math.log(each) for each in rounds]
    t = min(value for freedom, value in _T.items() if freedom < len(logs))
    mean, reach = fmean(logs), t * stdev(logs) / math.sqrt(len(logs))
    return Ratio(math.exp(mean), math.exp(mean - reach), math.exp(mean + reach))
