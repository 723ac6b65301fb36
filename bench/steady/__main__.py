"""A steady load on 1 to 1 000 partitions, beside Kafka; a part of `make bench`.

    ack              the wait for an acknowledgement
    group            from the producer to a consumer group
    lone             the same for 20 records a second, without linger
    jobs             the wait of `send`, and from `send` to the handler
    idle-partitions  the CPU of nodes without clients
    idle-queues      the same with queues
    restart          the time to serve again after `kill -9` under this load

Writes steady.json to bench/results and prints its tables. `python -m bench.publish --steady` puts
them into docs/performance.md.
"""

from __future__ import annotations

import argparse
import json
import math
import time
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import asdict, fields
from pathlib import Path

from logd_client import LogdError

from bench import install
from bench.drivers.worker import STAMP_BYTES
from bench.fleet import Fleet
from bench.interpreters import ROOT, checkout_argument
from bench.interrupts import run_interruptibly
from bench.runs import Document, RunError
from bench.servers.process import ServerError
from bench.steady import tables
from bench.steady.cells import KINDS, LANES, Cell, cells_of
from bench.steady.rig import Load, Rig
from logd.cli.machine import machine, versions


def _at_least(least: float, kind: type[float] = int) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not least <= kind(text) < math.inf:
            raise argparse.ArgumentTypeError(f"{text} is not a number from {least} on")
        return kind(text)

    return number


def _setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=VALUE")
    return name, value


def arguments_of(words: list[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.steady",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add, count, amount = parser.add_argument, _at_least(1), _at_least(0.1, float)
    add("--only", nargs="+", choices=KINDS, default=list(KINDS), help="these workloads")
    add("--goals", action="store_true", help="only the runs that the table of goals needs")
    add("--lane", nargs="+", choices=LANES, default=[], help="these lanes")
    add("--partitions", nargs="+", type=count, default=[], help="or queues")
    add("--nodes", nargs="+", type=int, choices=(1, 3), default=[])
    add("--rounds", type=count, default=5, help="default: 5")
    add("--seconds", type=amount, default=2.0, help="of a round; default: 2")
    add("--rate", type=_at_least(10), default=4_000, help="records a second; default: 4000")
    add("--job-rate", type=_at_least(10), default=1_000, help="jobs a second; default: 1000")
    add("--size", type=_at_least(STAMP_BYTES), default=250, help="bytes of a value; default: 250")
    add("--restart-mib", type=amount, default=20.0, help="of values before a kill; default: 20")
    add("--restart-rounds", type=count, default=1, help="default: 1")
    add("--warm-up-limit", type=amount, default=90.0, help="seconds for a JVM; default: 90")
    add("--config", nargs="+", type=_setting, default=[], help="NAME=VALUE for logd's topics")
    add("--baseline", type=checkout_argument, metavar="CHECKOUT", help="another revision")
    add("--pids", action="store_true", help="print the process ids of the servers")
    add("--profile", default="", metavar="COMMAND", help="runs in each round for each node's {pid}")
    add("--out", type=Path, default=ROOT / "bench" / "results")
    add("--data-dir", type=Path, help="where servers put their data")
    arguments = parser.parse_args(words)
    arguments.config = dict(arguments.config)
    usable = [name for name in LANES if arguments.baseline or LANES[name].server != "baseline"]
    if not set(arguments.lane) <= set(usable):
        parser.error("the baseline lanes need --baseline CHECKOUT")
    arguments.lane = arguments.lane or usable
    if not plan_of(arguments):
        parser.error("no run has one of these workloads, sizes and lanes")
    return arguments


def plan_of(arguments: argparse.Namespace) -> dict[Cell, list[str]]:
    """The cells in their order, each with its lanes."""
    needed = {run for goal in tables.GOALS for run in (goal.ours, goal.theirs)}
    plan: dict[Cell, list[str]] = {}
    for cell in cells_of(arguments.only, arguments.nodes, arguments.partitions):
        for lane in KINDS[cell.kind].lanes:
            if lane in arguments.lane and (not arguments.goals or (cell, lane) in needed):
                plan.setdefault(cell, []).append(lane)
    return plan


class _Session:
    """The rounds of all cells. A lane that fails leaves its cell, and has no figures there."""

    def __init__(self, rig: Rig, arguments: argparse.Namespace, document: Document) -> None:
        self.failed = False
        self._rig, self._arguments, self._document = rig, arguments, document
        self._begin = time.monotonic()

    def _say(self, text: str) -> None:
        print(f"{time.monotonic() - self._begin:4.0f} s {text}", flush=True)

    @contextmanager
    def _attempt(self, name: str) -> Iterator[None]:
        document = self._document
        try:
            yield
        except (install.NotToBeHadError, ServerError, RunError, LogdError, OSError) as error:
            self.failed = self.failed or not isinstance(error, install.NotToBeHadError)
            document["runs"].pop(name, None)
            document["skipped"][name] = str(error)
            self._say(f"{name}: FAILED, {error}")
        document["versions"] |= self._rig.versions
        (self._arguments.out / tables.FILE).write_text(json.dumps(document, indent=1) + "\n")

    def run(self, cell: Cell, lanes: list[str]) -> None:
        rig, arguments = self._rig, self._arguments
        named = {cell.run_name(lane): LANES[lane] for lane in lanes}
        with self._attempt(cell.run_name("cleaning")):
            rig.turn_to(cell, named.values())
        for name, lane in named.items():
            with self._attempt(name):
                rig.prepare(cell, lane, self._say)
                if arguments.pids:
                    self._say(f"{name}: pids {rig.server(cell, lane).processes.pids}")
        for _ in range(arguments.restart_rounds if cell.kind == "restart" else arguments.rounds):
            for name in [name for name in named if name not in self._document["skipped"]]:
                with self._attempt(name):
                    figures = rig.measure(cell, named[name])
                    self._document["runs"].setdefault(name, []).append(figures)
                    self._say(f"{name}: " + " ".join(f"{k}={v:.2f}" for k, v in figures.items()))


def main() -> None:
    arguments = arguments_of()
    arguments.out.mkdir(parents=True, exist_ok=True)
    plan = plan_of(arguments)
    lanes = [LANES[name] for names in plan.values() for name in names]
    load = Load(**{each.name: getattr(arguments, each.name) for each in fields(Load)})
    known = {"CPython": str(versions()["python"])}
    if any(lane.server == "kafka" for lane in lanes):
        known["Kafka"] = install.KAFKA_VERSION
    document: Document = {"machine": machine(), "versions": known, "load": asdict(load)}
    document |= {"runs": {}, "skipped": {}}
    with closing(Fleet(arguments.data_dir, arguments.baseline)) as fleet:
        rig = Rig(fleet, load, kafka_ports=any(lane.confluent for lane in lanes))
        session = _Session(rig, arguments, document)
        for cell, names in plan.items():
            session.run(cell, names)
    print("", tables.results(document), tables.goals(document), sep="\n\n")
    raise SystemExit(int(session.failed))


if __name__ == "__main__":
    run_interruptibly(main)
