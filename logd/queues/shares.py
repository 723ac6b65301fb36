"""Divides the jobs of one turn among sessions, as dealing them out one at a time would."""

from __future__ import annotations

from collections.abc import Mapping
from typing import TypeVar

T = TypeVar("T")


def equal_shares(wanted: Mapping[T, int], jobs: int) -> tuple[dict[T, int], list[T]]:
    """Return how many jobs each gets, and who gets one of those that do not divide evenly.

    Nobody gets more than it wants. The odd jobs go to the first in the order of `wanted`.
    """
    if (takers := len(wanted)) == 1:
        ((each, count),) = wanted.items()
        return {each: min(count, jobs)}, []
    for least in sorted(wanted.values()):
        if least * takers > jobs:
            break
        jobs, takers = jobs - least, takers - 1
    else:
        return dict(wanted), []
    share, odd = divmod(jobs, takers)
    shares = {each: min(count, share) for each, count in wanted.items()}
    favoured = [each for each, count in wanted.items() if count > share][:odd]
    return shares | dict.fromkeys(favoured, share + 1), favoured
