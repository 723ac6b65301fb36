"""Many small producers on many partitions, and the groups that read them; a part of `make bench`.

    few            the highest rate on 24 partitions
    quiet          a quiet client's p95 beside `few`
    quiet-same-id  the same when it has the crowd's client id
    many           the highest rate on 1 000 partitions
    librdkafka     CPU time and waits at fixed rates on 500 partitions, while three groups read
    java           the same with Java's consumers
    own            the same with logd's consumers
    frozen         on five nodes, the p99 of partitions without a replica on a frozen one

Without --only, the rows that have a goal on so many nodes run. One row, for tuning:

    python -m bench.partitions --only librdkafka --rates 5000 --system logd --rounds 1

It needs Linux and a C compiler, and `java` needs a JDK. Writes partitions.json to bench/results
and prints its tables. `python -m bench.publish --partitions` puts them into the docs.
"""

from __future__ import annotations

import argparse
from contextlib import closing
from dataclasses import asdict, fields
from pathlib import Path

from bench import install
from bench.compare import checkout
from bench.interpreters import checkout_argument
from bench.partitions import tables
from bench.partitions.plan import (
    FROZEN_NODES,
    RATES,
    ROWS,
    SYSTEMS,
    Load,
    Run,
    rows_with_goals,
    runs_of,
)
from bench.partitions.rig import Rig
from bench.runner import appended, at_least, check_append, new_document, parser_of, running
from bench.runs import Document
from tools.interrupts import run_interruptibly

#: By field of Load: the least, the most, and the help.
_COUNTS = {
    "connections": (10, 10_000, "each with a producer id of its own"),
    "in_flight": (1, 1_000, "unanswered requests of a connection"),
    "size": (8, 65_536, "bytes of a value"),
    "partitions": (0, 10_000, "of every row, or 0 for each row's own count"),
    "groups": (1, 100, "each reads every record"),
    "members": (1, 100, "of a group"),
    "frozen_rate": (100, 1_000_000, "records a second in the row `frozen`"),
}


def _baseline(text: str) -> Path:
    if Path(text).is_dir():
        return checkout_argument(text)
    try:
        return checkout.build(checkout.resolve(text), install.cache() / "commits")
    except checkout.CheckoutError as error:
        raise argparse.ArgumentTypeError(str(error)) from None


def arguments_of(words: list[str] | None = None) -> argparse.Namespace:
    parser = parser_of("bench.partitions", __doc__, rounds=5)
    add, seconds, rate = parser.add_argument, at_least(0.1, float, 600), at_least(100, most=10**6)
    add("--baseline", type=_baseline, metavar="REVISION", help="a checkout's folder, or a commit")
    add("--only", nargs="+", choices=ROWS, default=[], help="these rows")
    add("--system", nargs="+", choices=SYSTEMS, default=[], help="default: all that a row has")
    add(
        "--nodes",
        nargs="+",
        type=int,
        choices=(1, 3, FROZEN_NODES),
        help="default: all; one with --only",
    )
    add("--rates", nargs="+", type=rate, help="while groups read; default: those of the goals")
    add("--seconds", type=seconds, default=2.0, help="of a turn; default: 2")
    for name, (least, most, text) in _COUNTS.items():
        flag, default = "--" + name.replace("_", "-"), getattr(Load, name)
        kind = at_least(least, most=most)
        add(flag, type=kind, default=default, help=f"{text}; default: {default}")
    add("--warm-up-limit", type=seconds, default=120.0, help="seconds for Kafka; default: 120")
    add("--profile", default="", metavar="COMMAND", help="runs in logd's turns for each {pid}")
    add("--append", action="store_true", help="keep the last results of other rows")
    arguments = parser.parse_args(words)
    if "baseline" in arguments.system and not arguments.baseline:
        parser.error("--system baseline needs --baseline REVISION")
    if arguments.baseline and arguments.system and "baseline" not in arguments.system:
        parser.error("no run uses --baseline: add baseline to --system")
    planned = {runs[0].row for runs in plan_of(arguments)}
    if not planned or not planned.issuperset(arguments.only):
        rows = ", ".join(row for row in arguments.only if row not in planned) or "any row"
        parser.error(f"these systems and nodes cannot run {rows}")
    check_append(parser, arguments, tables.FILE)
    return arguments


def plan_of(arguments: argparse.Namespace) -> list[list[Run]]:
    """The rows in their order, each with the runs that take turns."""
    systems = arguments.system or [it for it in SYSTEMS if arguments.baseline or it != "baseline"]
    default = (1, FROZEN_NODES) if arguments.only else (1, 3, FROZEN_NODES)
    plan = []
    for nodes in sorted(set(arguments.nodes or default)):
        wanted = arguments.only or [*rows_with_goals(nodes), "frozen"]
        for name, row in ROWS.items():
            if name not in wanted or (name == "frozen") != (nodes == FROZEN_NODES):
                continue
            rates = [arguments.frozen_rate if name == "frozen" else 0]
            if row.reader:
                rates = sorted(set(arguments.rates or (RATES if nodes == 1 else RATES[:1])))
            plan += [runs_of(name, rate, nodes, systems) for rate in rates]
    return [runs for runs in plan if runs]


def document_of(arguments: argparse.Namespace, load: Load) -> Document:
    """Without the runs to come. Runs that take turns are never from two sessions."""
    document = new_document(load=asdict(load), seconds=arguments.seconds)
    if arguments.append:
        again = {run._replace(system=it).name for run, *_ in plan_of(arguments) for it in SYSTEMS}
        appended(document, arguments.out / tables.FILE, again.__contains__)
    return document


def main() -> None:
    arguments = arguments_of()
    load = Load(**{each.name: getattr(arguments, each.name) for each in fields(Load)})
    with running(arguments, tables, document_of(arguments, load), tables.ratios) as runner:
        rig = Rig(runner.fleet, load, arguments.seconds, arguments.warm_up_limit, arguments.profile)
        with closing(rig):
            for runs in plan_of(arguments):
                if any(run.system == "kafka" for run in runs):
                    runner.versions["Kafka"] = install.KAFKA_VERSION
                rig.switch_to(runs[0])
                runner.take_turns({run.name: run for run in runs}, rig.measure, rig.prepare)


if __name__ == "__main__":
    run_interruptibly(main)
