"""Decides from measured costs which test functions are slow."""

from __future__ import annotations

from collections import Counter, defaultdict
from collections.abc import Iterable, Mapping, Set
from statistics import fmean
from typing import Final, NamedTuple

from tools.tiers.lists import function_of

#: A function is slow if one of its cases takes this long on average,
CASE_SECONDS: Final = 0.1
#: or if all of them together take this long.
FUNCTION_SECONDS: Final = 1.0
#: A function changes its tier only if it passes the bound by this factor, so that the noise of one
#: measurement moves nothing.
MARGIN: Final = 1.5


class Cost(NamedTuple):
    """The time for which one test has kept a worker of pytest busy."""

    test: str
    #: Its own set-up, body and teardown.
    seconds: float
    #: Each fixture that it shares with other tests, and the set-up that this test has waited for.
    shared: Mapping[str, float]


def weights(costs: Iterable[Cost]) -> dict[str, float]:
    """Return each function's cost as a multiple of the bound.

    The users of a shared fixture bear its set-up in equal parts. Otherwise the first of them would
    count as slow, and the next one would take its place in `make test`.
    """
    latest = {cost.test: cost for cost in costs}.values()
    set_up: defaultdict[str, float] = defaultdict(float)
    users: Counter[str] = Counter()
    for cost in latest:
        users.update(cost.shared.keys())
        for fixture, seconds in cost.shared.items():
            set_up[fixture] += seconds
    cases = defaultdict(list)
    for cost in latest:
        part = sum(set_up[fixture] / users[fixture] for fixture in cost.shared)
        cases[function_of(cost.test)].append(cost.seconds + part)
    return {
        function: max(fmean(seconds) / CASE_SECONDS, sum(seconds) / FUNCTION_SECONDS)
        for function, seconds in cases.items()
    }


def slow_functions(costs: Iterable[Cost], before: Set[str]) -> list[str]:
    return sorted(
        function
        for function, weight in weights(costs).items()
        if weight > (1 / MARGIN if function in before else MARGIN)
    )
