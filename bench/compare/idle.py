"""The node's CPU time for an idle `aio.Consumer`, in the working tree and at a commit.

Both sides run at the same time, each with its own node and client. A round takes about a minute.
"""

from __future__ import annotations

import time
from collections.abc import Sequence
from contextlib import ExitStack, closing
from pathlib import Path
from statistics import median

from bench import install
from bench.compare import checkout, rig
from bench.drivers.idle import GROUP_SIZE
from bench.interpreters import ROOT, driving_checkout
from bench.runner import at_least, parser_of
from bench.runs import Worker
from bench.task import Task
from logd.platform.resources import allow_open_files
from tools.interrupts import run_interruptibly

#: A client that hangs is killed after about this time.
_ROUND_SECONDS = 900


def _costs(checkouts: Sequence[Path], groups: int, seconds: float) -> list[float]:
    """For each checkout, the microseconds of one member in a second."""
    with ExitStack() as stack:
        sides, clients = [], []
        for folder in checkouts:
            sides.append(stack.enter_context(rig.started(folder, 1, None, counts_calls=False)))
            task = Task("consume", sides[-1].nodes.grpc_address, "", "", 0, seconds=_ROUND_SECONDS)
            client = Worker(driving_checkout(folder), "idle", task)
            clients.append(stack.enter_context(closing(client)))

        def used_with(more_groups: int) -> list[float]:
            for each in clients:
                each.go(str(more_groups))
            for side, each in zip(sides, clients, strict=True):
                each.answer(side.nodes.check)
            time.sleep(seconds / 3)
            before = [side.used("nodes") for side in sides]
            time.sleep(seconds)
            return [side.used("nodes") - used for side, used in zip(sides, before, strict=True)]

        # The first group also pays for the coordinators.
        pairs = zip(used_with(1), used_with(groups), strict=True)
        return [(many - few) / (seconds * groups * GROUP_SIZE) for few, many in pairs]


def main() -> None:
    parser = parser_of("bench.compare.idle", __doc__, rounds=5, out=False)
    add = parser.add_argument
    add("base", metavar="COMMIT", help="such as HEAD, a branch or a hash")
    add("--members", type=at_least(GROUP_SIZE), default=200, help="default: 200")
    add("--seconds", type=at_least(1, float, most=120), default=15, help="default: 15")
    arguments, ratios = parser.parse_args(), []
    try:
        baseline = checkout.build(checkout.resolve(arguments.base), install.cache() / "commits")
    except (checkout.CheckoutError, OSError) as error:
        parser.error(str(error))
    allow_open_files()
    for _ in range(arguments.rounds):
        base, tree = _costs([baseline, ROOT], arguments.members // GROUP_SIZE, arguments.seconds)
        if min(base, tree) <= 0:
            raise SystemExit("the cost is below the noise; take more members or more seconds")
        print(f"µs a second for each member: base {base:.0f}, tree {tree:.0f}", flush=True)
        ratios.append(tree / base)
    print(f"median ratio: {median(ratios):.2f}")


if __name__ == "__main__":
    run_interruptibly(main)
