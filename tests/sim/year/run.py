"""Run seeds of a year with default retention: `python -m tests.sim.year.run --seeds 0:10`.

Even seeds have one node, and odd seeds three. Seeds from 1000000 on repeat few kinds of faults.
"""

from __future__ import annotations

import sys

from tests.sim.commands import Command
from tests.sim.year.simulation import FAULTS, STATES, run_seed

SUMS = {"days": "days", "lifetimes": "lifetimes"}
COMMAND = Command("tests.sim.year.run", __doc__, run_seed, FAULTS, STATES, (), SUMS)

if __name__ == "__main__":
    sys.exit(COMMAND.main())
