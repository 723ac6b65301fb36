"""Background jobs on logd beside Celery, arq and dramatiq; a part of `make bench`.

Writes jobs.json to bench/results and prints its tables. `python -m bench.publish --jobs` puts them
into the docs.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from functools import partial
from importlib.metadata import distributions
from itertools import product

from bench import install
from bench.fleet import Fleet, Setup
from bench.jobs import tables
from bench.jobs.delayed import delayed
from bench.jobs.lanes import LANES
from bench.jobs.latency import latency
from bench.jobs.rates import rates
from bench.jobs.rig import Rig
from bench.runner import (
    Figures,
    at_least,
    new_document,
    parser_of,
    running,
)
from tools.interrupts import run_interruptibly

_RUNS = (*LANES, "latency", "delayed")


def _arguments() -> argparse.Namespace:
    parser = parser_of("bench.jobs", __doc__, rounds=3, baseline="another revision's rates")
    add, seconds = parser.add_argument, at_least(0.1, float, most=10)
    add("--only", nargs="+", choices=_RUNS, default=_RUNS, help="these runs")
    add("--seconds", type=seconds, default=1.5, help="of a rate; twice for a latency")
    return parser.parse_args()


def _turns(names: list[str], rounds: int, *, with_baseline: bool) -> Iterator[str]:
    """Lanes take turns, round by round. The other runs follow, without the peers' servers."""
    for number, name in product(range(rounds), filter(LANES.__contains__, names)):
        if with_baseline and LANES[name].library == "logd":
            pair = name, name + tables.BASELINE
            yield from reversed(pair) if number % 2 else pair
        else:
            yield name
    yield from [name for name in names if name not in LANES] * rounds


def _measure(name: str, fleet: Fleet, seconds: float, libraries: dict[str, str]) -> Figures:
    if name.endswith(tables.BASELINE):
        setup, own = Setup("baseline", "default", 1), name.removesuffix(tables.BASELINE)
        with Rig(LANES[own], fleet.get(setup), fleet.python_of(setup)) as rig:
            return rates(rig, seconds)
    if lane := LANES.get(name):
        if lane.library != "logd":
            install.ensure(lane.library)
            path = list(map(str, (install.cache() / lane.library).glob("lib/*/site-packages")))
            for found in distributions(name=lane.library, path=path):
                libraries[lane.library] = found.version
        with Rig(lane, fleet.get(Setup(lane.system, "default", 1))) as rig:
            return rates(rig, seconds)
    fleet.keep_only(())
    server = fleet.get(Setup("logd", "default", 3 if name == "delayed" else 1))
    with Rig(LANES["logd-coroutine"], server) as rig:
        if name == "delayed":
            return delayed(rig, 2 * seconds)
        rig.start_workers()
        return latency(rig, "without", 2 * seconds)


def main() -> None:
    arguments = _arguments()
    names = _turns(arguments.only, arguments.rounds, with_baseline=bool(arguments.baseline))
    with running(arguments, tables, new_document(), tables.beside_baseline) as runner:
        for name in names:
            one_round = partial(_measure, name, runner.fleet, arguments.seconds, runner.versions)
            runner.measure(name, one_round)


if __name__ == "__main__":
    run_interruptibly(main)
