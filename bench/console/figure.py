"""A measured value with its goal, and the tables of such values."""

from __future__ import annotations

import json
from collections.abc import Iterable
from pathlib import Path
from typing import NamedTuple

from bench.figures import Document
from bench.runner import new_document
from bench.sheet import Sheet, spaced, table, two_digits


class Figure(NamedTuple):
    """A median, with the worst single value where there were several."""

    name: str
    value: float
    unit: str
    at_most: float | None = None
    at_least: float | None = None
    worst: float | None = None
    of_baseline: bool = False

    @property
    def missed(self) -> bool:
        above = self.at_most is not None and self.value > self.at_most
        return above or (self.at_least is not None and self.value < self.at_least)

    @property
    def goal(self) -> str:
        bounds = (("at most", self.at_most), ("at least", self.at_least))
        words = [f"{word} {bound:g}" for word, bound in bounds if bound is not None]
        return ", ".join(words + ["**missed**"] * self.missed)


def _shown(number: float | None, unit: str) -> str:
    if number is None:
        return ""
    if unit.endswith("/s"):
        return two_digits(number)
    return f"{number:.2f}" if abs(number) < 10 else spaced(number)


def _cells(figure: Figure) -> list[str]:
    numbers = (_shown(each, figure.unit) for each in (figure.value, figure.worst))
    return [figure.name, figure.unit, *numbers]


class Report:
    """The results of a benchmark that prints goals and baselines, and publishes neither."""

    def __init__(self, name: str) -> None:
        self.FILE = f"{name}.json"

    def write(self, out: Path, parts: Iterable[tuple[str, Iterable[Figure]]]) -> None:
        """Print and keep a table for each title and its figures. Exits if a goal is missed."""
        document, missed = new_document(tables=[]), []
        out.mkdir(parents=True, exist_ok=True)
        (out / self.FILE).unlink(missing_ok=True)
        for title, measuring in parts:
            figures = list(measuring)
            heads = [title, "Unit", "Median", "Worst"]
            published = [_cells(each) for each in figures if not each.of_baseline]
            document["tables"].append(table(heads, published, labels=2))
            printed = [[*_cells(each), each.goal] for each in figures]
            print(table([*heads, "Goal"], printed, labels=2), end="\n\n", flush=True)
            missed += [title] * any(each.missed for each in figures)
        (out / self.FILE).write_text(json.dumps(document, indent=1) + "\n")
        if missed:
            raise SystemExit(f"goals are missed in: {'; '.join(missed)}")

    def results(self, document: Document) -> Sheet:
        return Sheet(document, details=document["tables"])

    def goals(self, document: Document) -> str:
        return ""
