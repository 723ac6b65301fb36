"""Warms the servers of a workload, and lets them take turns."""

from __future__ import annotations

import time
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass, field
from statistics import median
from typing import NamedTuple

from bench.crowd import loads
from bench.fleet import Fleet
from bench.options import Say
from bench.runs import Round, Running
from bench.task import Figures
from bench.workloads import Workload

_COMPILING_CORES = 0.2
#: The JVM compiles in bursts, so a single round without compiling does not show that it is warm.
_QUIET_ROUNDS = 4
_LEVEL_ROUNDS, _LEVEL_RISE = 5, 1.03
#: The share of a warm-up's limit for which a new JVM gets small requests.
_FIRST_SHARE = 1 / 8


class Plan(NamedTuple):
    rounds: int
    seconds: float
    #: No round of a warm-up starts after so many seconds.
    warm_up_s: float


@dataclass
class Measured:
    """The counted rounds of one side."""

    rounds: list[Figures] = field(default_factory=list)
    is_warm: bool = True


@dataclass
class WarmUp:
    """The uncounted rounds of a JVM, each with figures that rise as the JVM gets faster."""

    _rounds: list[Sequence[float]] = field(default_factory=list)
    _quiet_rounds: int = 0

    def add(self, speeds: Sequence[float], *, compiling: bool) -> None:
        self._rounds.append(speeds)
        self._quiet_rounds = 0 if compiling else self._quiet_rounds + 1

    @property
    def is_over(self) -> bool:
        """On a full machine the compiler gets little CPU time, so its rest alone proves nothing."""
        if self._quiet_rounds < _QUIET_ROUNDS or len(self._rounds) < 2 * _LEVEL_ROUNDS:
            return False
        return all(
            median(each[_LEVEL_ROUNDS:]) <= _LEVEL_RISE * median(each[:_LEVEL_ROUNDS])
            for each in zip(*self._rounds[-2 * _LEVEL_ROUNDS :], strict=True)
        )


def run_all(
    workloads: Mapping[str, Workload], fleet: Fleet, plan: Plan, say: Say
) -> dict[str, list[Measured] | Exception]:
    """For each workload its sides, logd first, or why it has failed."""
    found: dict[str, list[Measured] | Exception] = {}
    for name, workload in workloads.items():
        say(name)
        # A JVM stays warm for the next workload. No other server inherits a workload's state.
        fleet.keep_only(lane.setup for lane in workload.lanes if lane.setup.system == "kafka")
        try:
            found[name] = _run(workload, fleet, plan, say)
        except Exception as error:
            say(f"{name} has failed: {error!r}")
            found[name] = error
            fleet.keep_only(())
    return found


def _run(workload: Workload, fleet: Fleet, plan: Plan, say: Say) -> list[Measured]:
    with ExitStack() as stack:
        sides = []
        for lane in workload.lanes:
            is_new, server = lane.setup not in fleet, fleet.get(lane.setup)
            if is_new and server.system == "kafka":
                # The JVM compiles what is called often, which large batches take long to do.
                loads.flood(server, _FIRST_SHARE * plan.warm_up_s)
            one_round = stack.enter_context(lane.load(server, plan.seconds))
            is_warm = _warm(workload, server, one_round, plan.warm_up_s)
            fleet.rest(server)
            sides.append((lane.name, server, one_round, Measured(is_warm=is_warm)))
        for number in range(plan.rounds):
            for name, server, one_round, measured in sides[:: -1 if number % 2 else 1]:
                measured.rounds.append(figures := one_round())
                say(f"  {name}: " + ", ".join(f"{k} {v:.2f}" for k, v in figures.items()))
                fleet.rest(server)
    return [measured for *_, measured in sides]


def _warm(workload: Workload, server: Running, one_round: Round, limit_s: float) -> bool:
    """False if the limit came first. Only a JVM needs more than one round."""
    warm_up, end = WarmUp(), time.monotonic() + limit_s
    while True:
        begin, compiled = time.monotonic(), server.processes.compiler_seconds()
        figures = one_round()
        cores = (server.processes.compiler_seconds() - compiled) / (time.monotonic() - begin)
        speeds = [row.speed(figures) for row in workload.rows]
        warm_up.add(speeds, compiling=cores > _COMPILING_CORES)
        if server.system != "kafka" or warm_up.is_over:
            return True
        if time.monotonic() > end:
            return False
