"""Bugs planted into the fair queue, which its simulation must find.

python -m tests.support.fairness_mutants [NAME ...]
"""

from __future__ import annotations

import sys

from tests.support.planting import Mutant, Table

_BUGS = {
    "a-connection-starves": ("oldest is not None and", "False and"),
    "the-ring-stands-still": ("ring.move_to_end(client.name)", "pass"),
    "a-debt-is-forgotten": ("client.left_ns -= debt_ns", "pass"),
    "an-express-line-has-no-bound": (
        "while line.accounts and line.left_ns > 0",
        "while line.accounts",
    ),
    "new-work-passes-the-queue": (" and not self.waiting:", ":"),
    "no-connection-is-light": ("if account.lightness > 0:", "if False:"),
    "every-connection-is-light": ("if account.lightness > 0:", "if True:"),
    "new-connections-crowd-the-light": ("express = self._new if", "express = self._light if"),
    "turns-stay-long": ("self._slice + _SHORT_SLICES", "0"),
}
MUTANTS = tuple(Mutant(name, "fair_queue", *change) for name, change in _BUGS.items())
TABLE = Table("logd/fairness", MUTANTS, "tests/sim/fairness")

if __name__ == "__main__":
    sys.exit(TABLE.main())
