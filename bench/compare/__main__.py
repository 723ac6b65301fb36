"""The working tree beside a commit, without peers: `make bench-compare BASE=COMMIT`.

    send, read    everyday records in bulk, on 12 partitions
    group         a group member iterates over them, and commits
    fetch, fetch-small    they are read on Kafka's port, from full batches or batches of ten
    lone, kafka   one record at a time: `send_and_wait`, and confluent-kafka
    commit        a group member's commit of one offset
    transaction   a transaction of one record
    jobs          jobs that are added in bulk and run
    flow          the children of a flow, until their parent has its result
    fanout        a confirmed AMQP message to 8 durable queues, whose consumers acknowledge
    lookup        a schema by its id, over HTTP
    send-3, lone-3    the same on three nodes

Prints the CPU time and the Python calls for each message, and writes compare.json to bench/results.
Exits with 1 if something is slower, and with 2 if it could not measure.
"""

from __future__ import annotations

import argparse
import os
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bench import install
from bench.compare import checkout, rig, tables
from bench.compare.workloads import WORKLOADS
from bench.fleet import Fleet
from bench.interpreters import ROOT
from bench.runner import Runner, at_least, new_document, parser_of
from tools.interrupts import run_interruptibly

#: Counted turns are slow, and differ little.
_COUNTED_TURNS = 4


def arguments_of(words: list[str] | None = None) -> argparse.Namespace:
    """With `base` resolved, and built in `baseline`."""
    parser = parser_of("bench.compare", __doc__, rounds=8)
    # argparse would show COMMIT last, where --only takes it for a workload.
    parser.usage = "%(prog)s COMMIT [options]"
    add = parser.add_argument
    add("base", metavar="COMMIT", help="such as HEAD, a branch or a hash")
    add("--only", nargs="+", choices=WORKLOADS, default=list(WORKLOADS), help="these workloads")
    add("--turns", type=at_least(1, most=100), default=12, help="of a side in a round; default: 12")
    arguments = parser.parse_args(words)
    if not hasattr(os, "sched_setaffinity"):
        parser.error(f"the comparison needs Linux; this is {sys.platform}")
    try:
        arguments.base = checkout.resolve(arguments.base)
        arguments.out.mkdir(parents=True, exist_ok=True)
        arguments.baseline = checkout.build(arguments.base, install.cache() / "commits")
    except (checkout.CheckoutError, OSError) as error:
        parser.error(str(error))
    return arguments


def run_round(runner: Runner, arguments: argparse.Namespace, number: int, nodes: int) -> None:
    """On new processes. Round 0 counts calls, which would distort the CPU time of the others."""
    checkouts: list[tuple[str, Path]] = [("base", arguments.baseline), ("tree", ROOT)]
    if number % 2:
        checkouts.reverse()
    start = partial(rig.started, nodes=nodes, data_dir=arguments.data_dir, counts_calls=not number)
    turns = arguments.turns if number else min(arguments.turns, _COUNTED_TURNS)
    with runner.attempt("start"), ExitStack() as stack:
        sides = {name: stack.enter_context(start(folder)) for name, folder in checkouts}
        for side in sides.values():
            side.client.line()
            side.pin()
        for name, workload in WORKLOADS.items():
            if name in arguments.only and workload.nodes == nodes and not runner.failed:
                run = f"{name} {'cpu' if number else 'calls'}"
                runner.measure(run, partial(rig.measure, sides, workload, turns))


def main() -> None:
    arguments = arguments_of()
    document = new_document(base=arguments.base[:12], turns=arguments.turns)
    runner = Runner(document, arguments.out / tables.FILE, Fleet(None, None))
    for number in range(arguments.rounds + 1):
        runner.say(f"round {number} of {arguments.rounds}" if number else "counting calls")
        for nodes in sorted({WORKLOADS[name].nodes for name in arguments.only}):
            run_round(runner, arguments, number, nodes)
            if runner.failed:
                raise SystemExit(2)
    title = f"\nFor each message. Base: {document['base']}. Tree: {document['commit']}."
    print(title, tables.results(document), tables.conclusion(document), sep="\n\n")
    raise SystemExit(1 if tables.rows_judged(document, "slower") else 0)


if __name__ == "__main__":
    run_interruptibly(main)
