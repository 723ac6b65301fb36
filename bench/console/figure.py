"""A measured value with its goal, and the table of such values."""

from __future__ import annotations

from collections.abc import Iterable
from typing import NamedTuple

from bench.sheet import spaced, table


class Figure(NamedTuple):
    """A median, with the worst single value where there were several."""

    name: str
    value: float
    unit: str
    at_most: float | None = None
    at_least: float | None = None
    worst: float | None = None

    @property
    def missed(self) -> bool:
        above = self.at_most is not None and self.value > self.at_most
        return above or (self.at_least is not None and self.value < self.at_least)

    @property
    def goal(self) -> str:
        bounds = (("at most", self.at_most), ("at least", self.at_least))
        words = [f"{word} {bound:g}" for word, bound in bounds if bound is not None]
        return ", ".join(words + ["**missed**"] * self.missed)


def _shown(number: float | None) -> str:
    if number is None:
        return ""
    return f"{number:.2f}" if abs(number) < 10 else spaced(number)


def table_of(title: str, figures: Iterable[Figure]) -> str:
    rows = [[it.name, it.unit, _shown(it.value), _shown(it.worst), it.goal] for it in figures]
    return table([title, "Unit", "Median", "Worst", "Goal"], rows, labels=2)
