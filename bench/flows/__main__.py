"""The cost of idle schedules, and the time that flows take; a part of `make bench`.

Writes flows.json to bench/results and prints its tables. `python -m bench.publish --flows` puts
them into the docs.
"""

from __future__ import annotations

import argparse
import asyncio
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager
from pathlib import Path

from logd_client import App

from bench.fleet import Fleet, Setup
from bench.flows import runs, tables
from bench.jobs.rig import Rig
from bench.runner import (
    Runner,
    at_least,
    new_document,
    parser_of,
    running,
)
from tools.interrupts import run_interruptibly

_RUNS = ("schedules", "flows")


def _arguments() -> argparse.Namespace:
    parser = parser_of("bench.flows", __doc__, rounds=3)
    add = parser.add_argument
    add("--only", nargs="+", choices=_RUNS, default=_RUNS, help="these runs")
    add("--seconds", type=at_least(1, float), default=5.0, help="of an idle round; default: 5")
    return parser.parse_args()


@contextmanager
def _warm_rig(data_dir: Path | None, nodes: int) -> Iterator[tuple[App, Rig]]:
    """Fresh nodes and a worker, which have run one flow."""
    with (
        closing(Fleet(data_dir, None)) as fleet,
        Rig(runs.LANE, fleet.get(Setup("logd", "default", nodes))) as rig,
        App(rig.server.address) as app,
    ):
        rig.start_workers()
        runs.flows(app, rig, 1)
        yield app, rig


def _schedules(arguments: argparse.Namespace, runner: Runner) -> None:
    data_dir = arguments.data_dir
    with _warm_rig(data_dir, 1) as (_, bare), _warm_rig(data_dir, 1) as (_, scheduled):
        begin = time.monotonic()
        asyncio.run(runs.declare(scheduled))
        runner.say(f"the schedules were declared in {time.monotonic() - begin:.1f} s")
        scheduled.server.processes.settle()
        rigs = {"without": bare, "with": scheduled}
        for _ in range(arguments.rounds):
            runner.note("schedules", runs.idle(rigs, arguments.seconds))


def _flows(arguments: argparse.Namespace, runner: Runner, nodes: int) -> None:
    with _warm_rig(arguments.data_dir, nodes) as (app, rig):
        for count in list(tables.COUNTS) * arguments.rounds:
            rig.server.processes.settle()
            runner.note(f"flows {nodes} {count}", runs.flows(app, rig, count))


def main() -> None:
    arguments = _arguments()
    with running(arguments, tables, new_document()) as runner:
        if "schedules" in arguments.only:
            with runner.attempt("schedules"):
                _schedules(arguments, runner)
        for nodes in tables.NODES if "flows" in arguments.only else ():
            with runner.attempt(f"flows {nodes}"):
                _flows(arguments, runner, nodes)


if __name__ == "__main__":
    run_interruptibly(main)
