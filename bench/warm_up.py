"""Decides when a JVM is warm enough to be measured."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, field
from statistics import median

_RISE = 1.1
#: The JVM compiles in bursts, so a single round without compiling does not show that it is warm.
_QUIET_ROUNDS = 4
_LEVEL_ROUNDS, _LEVEL_RISE = 5, 1.03


def still_rising(rounds: Sequence[Sequence[float]]) -> bool:
    """Whether one of the last two rounds has a figure clearly above its best before them.

    One slow round is no plateau: the compiler itself takes CPU time.
    """
    if len(rounds) < 3:
        return True
    return any(max(each[-2:]) > _RISE * max(each[:-2]) for each in zip(*rounds, strict=True))


@dataclass
class WarmUp:
    """The uncounted rounds of a JVM, each with figures that rise as the JVM gets faster."""

    rounds: list[list[float]] = field(default_factory=list)
    _quiet_rounds: int = field(default=0, init=False)

    def add(self, *figures: float, compiling: bool) -> None:
        self.rounds.append(list(figures))
        self._quiet_rounds = 0 if compiling else self._quiet_rounds + 1

    @property
    def is_over(self) -> bool:
        return self._quiet_rounds >= _QUIET_ROUNDS and not still_rising(self.rounds)

    @property
    def is_level(self) -> bool:
        """Stricter than `is_over`, for a load that saturates the machine.

        The compiler then gets little CPU time, and the figures rise too slowly for `still_rising`.
        """
        if not self.is_over or len(self.rounds) < 2 * _LEVEL_ROUNDS:
            return False
        return all(
            median(each[_LEVEL_ROUNDS:]) <= _LEVEL_RISE * median(each[:_LEVEL_ROUNDS])
            for each in zip(*self.rounds[-2 * _LEVEL_ROUNDS :], strict=True)
        )
