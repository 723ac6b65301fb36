"""The two files of tests/tiers, and the tier that they give a test."""

from __future__ import annotations

from pathlib import Path
from typing import Final, NamedTuple

ROOT: Final = Path(__file__).resolve().parents[2]
#: Test functions that cost too much for `make test`. `make tiers` writes it.
SLOW: Final = ROOT / "tests/tiers/slow.txt"
#: Functions or single cases that `make test` runs at any cost. People write it.
ESSENTIAL: Final = ROOT / "tests/tiers/essential.txt"


def function_of(test: str) -> str:
    """Return pytest's id of a test without the name of its case."""
    return test.partition("[")[0]


def read_list(path: Path) -> frozenset[str]:
    lines = (line.strip() for line in path.read_text(encoding="utf-8").splitlines())
    return frozenset(line for line in lines if line and not line.startswith("#"))


class Tiers(NamedTuple):
    """The contents of both lists. A test that neither names, such as a new one, is not slow."""

    slow: frozenset[str]
    essential: frozenset[str]

    @classmethod
    def read(cls) -> Tiers:
        return cls(read_list(SLOW), read_list(ESSENTIAL))

    def is_essential(self, test: str) -> bool:
        return test in self.essential or function_of(test) in self.essential

    def is_slow(self, test: str) -> bool:
        return function_of(test) in self.slow and not self.is_essential(test)
