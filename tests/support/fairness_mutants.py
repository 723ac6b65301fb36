"""Bugs planted into the fair queue, which its simulation must find.

python -m tests.support.fairness_mutants [NAME ...]
"""

from __future__ import annotations

import sys

from tests.support.planting import Mutant, Table

_BUGS = {
    "a-debtor-starves": ("self._turn - oldest[5] < OVERDUE_TURNS", "True"),
    "first-come-first-served": ("entry = (tag, ", "entry = (self._now, "),
    "a-share-for-each-connection": (
        "client.waiting if client.waiting > client.waited else client.waited",
        "1",
    ),
    "new-connections-stop-time": ("entry[4] == _NEW", "False"),
    "new-work-passes-the-queue": (" and not self.waiting:", ":"),
    "a-turn-has-no-end": ("while self.waiting and self._left_ns > 0:", "while self.waiting:"),
    "light-work-counts-in-full": ("_LIGHT_DIVISOR: Final = 8", "_LIGHT_DIVISOR: Final = 1"),
    "credit-is-never-used-up": ("credit_ns if credit_ns < CREDIT_NS else CREDIT_NS", "CREDIT_NS"),
}
MUTANTS = tuple(Mutant(name, "fair_queue", *change) for name, change in _BUGS.items())
TABLE = Table("logd/fairness", MUTANTS, "tests/sim/fairness")

if __name__ == "__main__":
    sys.exit(TABLE.main())
