"""Processor and wall time of short commands, beside `python -c pass`.

    python -m bench.startup [--baseline CHECKOUT] [--rounds N] [--all]

All commands take turns in each round, and the table has their medians. Each revision talks to its
own node. The exit code is 1 if a command of this checkout exceeds the goal. The lane `command` of
`bench.single` takes the same measurement of four of them. On a machine whose speed changes, compare
runs by the multiples of `pass`.
"""

from __future__ import annotations

import os
import resource
import shlex
import subprocess
import time
from collections import defaultdict
from contextlib import closing
from statistics import median
from typing import NamedTuple

from bench.fleet import Fleet, Setup
from bench.interpreters import Interpreter, of_checkout, own
from bench.runner import (
    parser_of,
)
from bench.sheet import table
from bench.single.lanes import LANES
from tools.interrupts import run_interruptibly

#: Processor time that a command may take beyond that of `python -c pass`.
GOAL_MS = LANES["command"].bounds[1]
BARE = "python -c pass"
CONNECTING = (
    "logd topic list",
    "logd produce t -k a",
    "logd consume t -e",
    "logd consume t -g g -e",
)
_COMMANDS = (
    BARE,
    "python -c 'import typer, asyncio, google.protobuf.descriptor_pb2'",
    "logd version",
    *CONNECTING,
)
_OTHERS = (
    "logd --help",
    "logd produce --help",
    "logd get t a",
    "logd topic describe t",
    "logd topic offsets t",
    "logd group lag",
    "logd cluster health",
    "logd config describe",
    "logd raft status",
)


class Times(NamedTuple):
    cpu_ms: float
    wall_ms: float


def _children_cpu_seconds() -> float:
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def times_of(python: Interpreter, address: str, command: str) -> Times:
    program, *arguments = shlex.split(command)
    start = python.command("logd") if program == "logd" else [str(python.executable)]
    environment = {**os.environ, **python.environment(), "LOGD_BOOTSTRAP": address}
    cpu, wall = _children_cpu_seconds(), time.perf_counter()
    done = subprocess.run(
        [*start, *arguments], input=b"hello\n", env=environment, capture_output=True, check=False
    )
    times = Times(1000 * (_children_cpu_seconds() - cpu), 1000 * (time.perf_counter() - wall))
    if done.returncode or ("consume" in arguments and b"hello\n" not in done.stdout):
        raise SystemExit(f"{command} failed with code {done.returncode}: {done.stderr.decode()}")
    return times


def _medians(
    fleet: Fleet, pythons: dict[str, Interpreter], commands: tuple[str, ...], rounds: int
) -> dict[tuple[str, str], Times]:
    addresses = {system: fleet.get(Setup(system, "default", 1)).address for system in pythons}
    for system, python in pythons.items():
        # One round outside the count writes the bytecode and creates the group.
        for command in ("logd topic create t", *commands):
            times_of(python, addresses[system], command)
    runs: dict[tuple[str, str], list[Times]] = defaultdict(list)
    for command in commands * rounds:
        for system, python in pythons.items():
            runs[system, command].append(times_of(python, addresses[system], command))
    return {key: Times(*map(median, zip(*found, strict=True))) for key, found in runs.items()}


def main() -> None:
    parser = parser_of("bench.startup", __doc__, rounds=20, baseline="another revision", out=False)
    parser.add_argument("--all", action="store_true", help="nine more commands")
    arguments = parser.parse_args()
    pythons = {"logd": own()}
    head = ["Command", "CPU, ms", "beyond `pass`", "times `pass`", "wall, ms"]
    if arguments.baseline:
        pythons["baseline"] = of_checkout(arguments.baseline)
        head += [f"baseline: {title}" for title in head[1:]]
    commands = _COMMANDS + (_OTHERS if arguments.all else ())
    with closing(Fleet(None, arguments.baseline)) as fleet:
        medians = _medians(fleet, pythons, commands, arguments.rounds)
    rows = {command: [f"`{command}`"] for command in commands}
    slow = []
    for (system, command), (cpu_ms, wall_ms) in medians.items():
        bare_ms = medians[system, BARE].cpu_ms
        beyond_ms, times = cpu_ms - bare_ms, cpu_ms / bare_ms
        rows[command] += [f"{cpu_ms:.0f}", f"{beyond_ms:.0f}", f"{times:.1f}", f"{wall_ms:.0f}"]
        if system == "logd" and command.startswith("logd") and beyond_ms > GOAL_MS:
            slow.append(command)
    print(table(head, list(rows.values())))
    if slow:
        raise SystemExit(f"more than {GOAL_MS:g} ms beyond `{BARE}`: {', '.join(slow)}")


if __name__ == "__main__":
    run_interruptibly(main)
