"""A steady load on 1 to 1 000 partitions, beside Kafka; a part of `make bench`.

    ack              the wait for an acknowledgement
    group            from the producer to a consumer group
    lone             the same for 20 records a second, without linger
    jobs             the wait of `send`, and from `send` to the handler
    idle-partitions  the CPU of nodes without clients
    idle-queues      the same with queues
    restart          the time to serve again after `kill -9` under this load

Writes steady.json to bench/results and prints its tables. `python -m bench.publish --steady` puts
them into the docs.
"""

from __future__ import annotations

import argparse
from dataclasses import asdict, fields
from functools import partial

from bench import install
from bench.drivers.worker import STAMP_BYTES
from bench.figures import Document, medians
from bench.runner import (
    Runner,
    at_least,
    new_document,
    parser_of,
    running,
)
from bench.steady import tables
from bench.steady.cells import KINDS, LANES, Cell, cells_of
from bench.steady.rig import Load, Rig
from tools.interrupts import run_interruptibly

#: Below this, a round has too few records for a p99.
_RATE_MIN = 50


def _setting(text: str) -> tuple[str, str]:
    name, equals, value = text.partition("=")
    if not equals:
        raise argparse.ArgumentTypeError(f"{text!r} is not NAME=VALUE")
    return name, value


def arguments_of(words: list[str] | None = None) -> argparse.Namespace:
    parser = parser_of("bench.steady", __doc__, rounds=5, baseline="another revision")
    add, count, amount = parser.add_argument, at_least(1), at_least(0.1, float)
    add("--only", nargs="+", choices=KINDS, default=list(KINDS), help="these workloads")
    add("--goals", action="store_true", help="only the runs that the table of goals needs")
    add("--lane", nargs="+", choices=LANES, default=[], help="these lanes")
    add("--partitions", nargs="+", type=count, default=[], help="or queues")
    add("--nodes", nargs="+", type=int, choices=(1, 3), default=[])
    add("--seconds", type=amount, default=2.0, help="of a round; default: 2")
    add("--rate", type=at_least(10), default=4_000, help="records a second; default: 4000")
    add("--job-rate", type=at_least(10), default=1_000, help="jobs a second; default: 1000")
    add("--size", type=at_least(STAMP_BYTES), default=250, help="bytes of a value; default: 250")
    add("--restart-mib", type=amount, default=20.0, help="of values before a kill; default: 20")
    add("--restart-rounds", type=count, default=1, help="default: 1")
    add("--warm-up-limit", type=amount, default=90.0, help="seconds for a JVM; default: 90")
    add("--config", nargs="+", type=_setting, default=[], help="NAME=VALUE for logd's topics")
    add("--idempotent", action="store_true", help="set enable.idempotence in confluent-kafka")
    add("--pids", action="store_true", help="print the process ids of the servers")
    add("--profile", default="", metavar="COMMAND", help="runs in each round for each node's {pid}")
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


def _run(
    runner: Runner, rig: Rig, arguments: argparse.Namespace, cell: Cell, lanes: list[str]
) -> None:
    named = {cell.run_name(lane): LANES[lane] for lane in lanes}
    with runner.attempt(cell.run_name("cleaning")):
        rig.switch_to(cell, named.values())
    for name, lane in named.items():
        with runner.attempt(name):
            rig.prepare(cell, lane, runner.say)
            if arguments.pids:
                runner.say(f"{name}: pids {rig.server(cell, lane).processes.pids}")
    rounds = arguments.restart_rounds if cell.kind == "restart" else arguments.rounds
    skipped = runner.document["skipped"]
    peers = {name for name, lane in named.items() if lane.server == "kafka"}.difference(skipped)
    runner.take_turns(named, partial(rig.measure, cell), rounds=rounds)
    if again := lighter(cell, lanes, runner.document, peer_failed=not peers.isdisjoint(skipped)):
        _run(runner, rig, arguments, again, lanes)


def lighter(
    cell: Cell, lanes: list[str], document: Document, *, peer_failed: bool = False
) -> Cell | None:
    """The cell at a quarter of its rate, if that has saturated a peer and can be lowered.

    A peer that is far behind has no figure to show that: its requests time out, and fail a round.
    """
    runs, rate = medians(document), (cell.rate or document["load"]["rate"]) // 4
    is_saturated = any(runs.get(cell.run_name(lane), {}).get("saturated") for lane in lanes)
    return cell._replace(rate=rate) if (is_saturated or peer_failed) and rate >= _RATE_MIN else None


def main() -> None:
    arguments = arguments_of()
    plan = plan_of(arguments)
    lanes = [LANES[name] for names in plan.values() for name in names]
    load = Load(**{each.name: getattr(arguments, each.name) for each in fields(Load)})
    with running(arguments, tables, new_document(load=asdict(load))) as runner:
        if any(lane.server == "kafka" for lane in lanes):
            runner.versions["Kafka"] = install.KAFKA_VERSION
        kafka_ports = any(lane.confluent for lane in lanes)
        rig = Rig(runner.fleet, load, runner.versions, kafka_ports=kafka_ports)
        for cell, names in plan.items():
            _run(runner, rig, arguments, cell, names)


if __name__ == "__main__":
    run_interruptibly(main)
