"""Measures logd beside its peers, and prints one table: `make bench`.

Exits with 1 if a workload has failed. The others run all the same.
"""

from __future__ import annotations

import argparse
import platform
import sys
from contextlib import closing
from dataclasses import replace

from bench import options, rounds, table
from bench.fleet import Fleet
from bench.interpreters import current_commit
from bench.workloads import WORKLOADS, Workload
from tools.interrupts import run_interruptibly


def _arguments() -> argparse.Namespace:
    parser = options.parser_of("bench", __doc__, WORKLOADS, rounds=5)
    add = parser.add_argument
    add("--seconds", type=options.above_zero(float), default=3, help="of a round; default: 3")
    add("--warm-up", type=options.above_zero(float), default=240, help="most seconds; default: 240")
    peer = parser.add_mutually_exclusive_group().add_argument
    peer("--base", metavar="COMMIT", help="this commit of logd takes the place of every peer")
    peer("--alone", action="store_true", help="without peers, as for a profile")
    return options.parse(parser)


def _as_chosen(workload: Workload, arguments: argparse.Namespace) -> Workload:
    if arguments.base:
        setup = workload.logd.setup._replace(checkout=arguments.checkout)
        return replace(workload, peer=workload.logd._replace(name=arguments.base, setup=setup))
    return replace(workload, peer=None) if arguments.alone else workload


def main() -> None:
    arguments = _arguments()
    about = f"Commit {current_commit()}, CPython {platform.python_version()}."
    plan = rounds.Plan(arguments.rounds, arguments.seconds, arguments.warm_up)
    chosen = {
        name: _as_chosen(workload, arguments)
        for name, workload in WORKLOADS.items()
        if name in arguments.only
    }
    with closing(Fleet(arguments.data_dir or options.disk())) as fleet:
        found = rounds.run_all(chosen, fleet, plan, options.narrator())
    print(about, table.results(chosen, found), sep="\n\n")
    failures = {name: each for name, each in found.items() if isinstance(each, Exception)}
    for name, error in failures.items():
        print(f"{name} has failed: {error}", file=sys.stderr)
    raise SystemExit(int(bool(failures)))


if __name__ == "__main__":
    run_interruptibly(main)
