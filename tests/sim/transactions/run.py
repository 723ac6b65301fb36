"""Run seeds of transactions: `python -m tests.sim.transactions.run --seeds 0:50`.

Seeds from 1000000 on are short, and do few kinds of faults again and again.
"""

from __future__ import annotations

import sys

from tests.sim.commands import Command
from tests.sim.transactions.faults import FAULTS
from tests.sim.transactions.simulation import RARE, STATES, run_seed

COMMAND = Command(
    "tests.sim.transactions.run",
    __doc__,
    run_seed,
    FAULTS,
    STATES,
    RARE,
    {"transactions": "transactions", "committed": "committed", "faults": "faults"},
)

if __name__ == "__main__":
    sys.exit(COMMAND.main())
