"""Measure a large cluster in virtual time: `python -m tests.sim.scale.run`.

Fails if the cluster does not settle after a loss or a return, fences a running node, or replaces a
running controller.
"""

from __future__ import annotations

import argparse
import gc
import logging
import sys

from tests.sim.scale.simulation import REPLICAS, Size, simulate


def show(name, phase):
    print(f"{name}: {phase.seconds:.2f} s, {phase.records} records, {phase.elections} elections")
    for role in ("controller", "observer", "starting"):
        usage = getattr(phase, role)
        if usage.cpu_s:
            print(
                f"  {role}: CPU {usage.cpu_s * 1000:.0f} ms, "
                f"longest step {usage.longest_step_s * 1000:.1f} ms ({usage.longest_step})"
            )
    print(f"  messages: {dict(phase.messages)}")
    print(f"  of the controller: {dict(phase.controller_messages)}", flush=True)


def problems(report):
    """Yield what the cluster did without cause."""
    if report.needless_fences:
        yield f"nodes {sorted(report.needless_fences)} were fenced while they ran"
    if report.needless_elections:
        yield f"{report.needless_elections} elections began while the controller ran"


def main(arguments=None):
    parser = argparse.ArgumentParser(prog="python -m tests.sim.scale.run", description=__doc__)
    parser.add_argument("--nodes", type=int, default=30)
    parser.add_argument("--topics", type=int, default=30)
    parser.add_argument("--partitions", type=int, default=1_000, help="of each topic")
    parser.add_argument("--slowdown", type=float, default=1.0, help="multiplies all CPU time")
    parser.add_argument("--seed", type=int, default=0)
    options = parser.parse_args(arguments)
    if options.nodes <= REPLICAS or min(options.topics, options.partitions, options.slowdown) <= 0:
        parser.error(f"it takes more than {REPLICAS} nodes, and the other numbers must be positive")
    size = Size(options.nodes, options.topics, options.partitions)
    print(f"{size.nodes} nodes, {size.partitions} partitions in {size.topics} topics")
    logging.disable(logging.WARNING)
    # One collection would scan the objects of all nodes, and be charged to one of them.
    gc.disable()
    report = simulate(
        size, charges=True, slowdown=options.slowdown, seed=options.seed, on_phase=show
    )
    for name, value in report.figures.items():
        print(f"{name}: {value}")
    found = list(problems(report))
    print("\n".join(found) or "passed")
    return 1 if found else 0


if __name__ == "__main__":
    sys.exit(main())
