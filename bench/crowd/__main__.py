"""Many clients on one node or three, beside Kafka and RabbitMQ; a part of `make bench`.

    lone:kafka,idempotent,grpc,amqp          the highest rate of lone requests on many connections
    readers:10,100,300                       the time to each reader on Kafka's port
    consumers:100                            the node's CPU for a delivery to logd's own consumers
    fanout:memory,durable                    the highest steady rate of an AMQP fanout
    quiet:pipeline,replay,crowd,jobs,metadata  a quiet client on each port, beside this neighbour
    quiet:strangers                          the same as `crowd`, with a Kafka client id of its own
    connections:300,3000                     the CPU for a request, and the added memory

One case of logd alone, in about ten seconds:

    python -m bench.crowd --only lone:kafka --system logd --nodes 1 --rounds 1

Writes crowd.json to bench/results and prints its tables. `python -m bench.publish --crowd` puts
them into the docs.
"""

from __future__ import annotations

import argparse
from dataclasses import asdict, fields

from bench.crowd import tables
from bench.crowd.amqp_links import VALUE_BYTES_MAX
from bench.crowd.load import STAMP
from bench.crowd.plan import ROWS, SYSTEMS, Run, choice, plan_of
from bench.crowd.rig import Load, Rig
from bench.crowd.writers import PORTS
from bench.runner import appended, at_least, check_append, new_document, parser_of, running
from tools.interrupts import run_interruptibly

#: Each with its default and its help.
_COUNTS = {
    "--writers": (300, "connections of `lone`"),
    "--partitions": (12, "or AMQP queues, that many writers share"),
    "--bound-ms": (100, "the p99 of `lone`"),
    "--queues": (60, "of `fanout`"),
    "--fanout-bound-ms": (500, "the p99 of its deliveries"),
    "--pipeline": (1_000, "unanswered requests of that neighbour"),
    "--replay-records": (20_000, "of that neighbour"),
    "--visitors": (50, "clients at once of the neighbour `metadata`"),
    "--metadata-partitions": (1_000, "that they ask for"),
    "--crowd": (500, "connections of that neighbour"),
    "--crowd-rate": (40_000, "requests a second that they offer"),
}


def arguments_of(words: list[str] | None = None) -> argparse.Namespace:
    about = "another revision, for `consumers`, or for all rows with `--system baseline`"
    parser = parser_of("bench.crowd", __doc__, rounds=5, baseline=about)
    add, amount = parser.add_argument, at_least(0.1, float)
    add("--only", nargs="+", type=choice, default=[*map(choice, ROWS)], metavar="ROW[:CASE,...]")
    add("--system", nargs="+", choices=SYSTEMS, default=[], help="default: logd and the row's peer")
    add("--nodes", nargs="+", type=int, choices=(1, 3), default=[])
    add(
        "--seconds", type=amount, default=2.0, help="of a round, or a trial of a search; default: 2"
    )
    add("--rate", type=at_least(1), help="a second, in place of a search or of the row's own rate")
    size = at_least(STAMP.size, most=VALUE_BYTES_MAX)
    add("--size", nargs=2, type=size, default=[50, 450], help="bytes of values; default: 50 450")
    add("--port", choices=PORTS, default="kafka", help="of `connections` and writing neighbours")
    for flag, (default, text) in _COUNTS.items():
        add(flag, type=at_least(1), default=default, help=f"{text}; default: {default}")
    add("--warm-up-limit", type=amount, default=100.0, help="seconds for a JVM; default: 100")
    add("--pids", action="store_true", help="print the process ids of the servers")
    add("--append", action="store_true", help="keep the last results of other cases")
    arguments = parser.parse_args(words)
    arguments.size.sort()
    if "baseline" in arguments.system and not arguments.baseline:
        parser.error("--system baseline needs --baseline CHECKOUT")
    if not plan_of(arguments):
        parser.error("none of these rows runs on one of these systems")
    check_append(parser, arguments, tables.FILE)
    return arguments


def main() -> None:
    arguments = arguments_of()
    load = Load(**{each.name: getattr(arguments, each.name) for each in fields(Load)})
    plan, document = plan_of(arguments), new_document(load=asdict(load))
    if arguments.append:
        again = {runs[0].group for runs in plan}
        appended(document, arguments.out / tables.FILE, lambda name: Run.named(name).group in again)
    with running(arguments, tables, document, tables.beside_baseline) as runner:
        rig = Rig(runner.fleet, load, runner.versions, print_pids=arguments.pids)
        for runs in plan:
            rig.switch_to(runs)
            runner.take_turns({run.name: run for run in runs}, rig.measure, rig.prepare)


if __name__ == "__main__":
    run_interruptibly(main)
