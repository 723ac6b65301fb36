"""The working tree beside a commit, without peers: `make bench-compare BASE=COMMIT`.

    send, read    everyday records in bulk, on 12 partitions
    group         a group member iterates over them, and commits
    fetch, fetch-small    they are read on Kafka's port, from full batches or batches of ten
    lone, kafka   one record at a time: `send_and_wait`, and confluent-kafka
    commit        a group member's commit of one offset
    transaction   a transaction of one record
    job, jobs     jobs that are added and run: one at a time, or in bulk
    result, results    jobs whose sender awaits the result: one blocking, or 64 coroutines
    flow          the children of a flow, until their parent has its result
    fanout        a confirmed AMQP message to 8 durable queues, whose consumers acknowledge
    lookup        a schema by its id, over HTTP
    readers       a record that 100 readers of its partition get by Fetch v11
    producers     requests of one record, from 300 idempotent producers to 1 000 partitions
    send-3, lone-3, producers-3    the same on three nodes
    catch-up      a batch of one record, which a new follower copies
    quiet         the p95 of a quiet client's waits, beside a producer that pipelines

Prints the CPU time and the Python calls for each message, and for `quiet` the wait.
Exits with 1 if something is slower, and with 2 if it could not measure.
"""

from __future__ import annotations

import argparse
import sys
from contextlib import ExitStack
from functools import partial
from pathlib import Path

from bench import options
from bench.compare import rig
from bench.compare.tables import Results
from bench.compare.workloads import QUIET, WORKLOADS
from bench.interpreters import ROOT, current_commit
from bench.runs import RunError
from tools.interrupts import run_interruptibly
from tools.processes import ServerError

#: Counted turns are slow, and differ little.
_COUNTED_TURNS = 4
#: The quiet client's turns follow each other without a pause, which would let its node catch up.
_QUIET_TURN_S = 0.25


def _arguments() -> argparse.Namespace:
    parser = options.parser_of("bench.compare", __doc__, [*WORKLOADS, QUIET], rounds=8)
    # argparse would show COMMIT last, where --only takes it for a workload.
    parser.usage = "%(prog)s COMMIT [options]"
    add = parser.add_argument
    add("base", metavar="COMMIT", help="such as HEAD, a branch or a hash")
    add("--turns", type=options.above_zero(int), default=12, help="in a round; default: 12")
    return options.parse(parser)


def _run_round(arguments: argparse.Namespace, number: int, results: Results) -> None:
    """On new processes. Round 0 counts calls, which would distort the times of the others."""
    checkouts: dict[str, Path] = {"base": arguments.checkout, "tree": ROOT}
    if number % 2:
        checkouts = dict(reversed(checkouts.items()))
    chosen = {name: each for name, each in WORKLOADS.items() if name in arguments.only}
    if not number:
        chosen = {name: each for name, each in chosen.items() if each.counts_calls}
    start = partial(rig.started, data_dir=arguments.data_dir, counts_calls=not number)
    turns = arguments.turns if number else min(arguments.turns, _COUNTED_TURNS)
    for nodes in sorted({each.nodes for each in chosen.values()}):
        with ExitStack() as stack:
            sides = {name: stack.enter_context(start(it, nodes)) for name, it in checkouts.items()}
            for side in sides.values():
                side.client.line()
                side.pin()
            for name in (name for name in chosen if chosen[name].nodes == nodes):
                try:
                    figures = rig.measure(sides, chosen[name], turns)
                except (RunError, ServerError) as error:
                    raise RunError(f"{name}: {error}") from error
                if number:
                    results.times.setdefault(name, []).append(figures)
                else:
                    results.calls[name] = figures
    if number and QUIET in arguments.only:
        place, seconds = arguments.data_dir, turns * _QUIET_TURN_S
        waits = {
            f"{name}.p95": rig.quiet_wait_us(it, place, seconds) for name, it in checkouts.items()
        }
        results.times.setdefault(QUIET, []).append(waits)


def main() -> None:
    arguments, results, say = _arguments(), Results(), options.narrator()
    title = f"For each message. Base: {arguments.base}. Tree: {current_commit()}."
    try:
        for number in range(arguments.rounds + 1):
            say(f"round {number} of {arguments.rounds}" if number else "counting calls")
            _run_round(arguments, number, results)
    except (RunError, ServerError, OSError) as error:
        print(f"cannot measure: {error}", file=sys.stderr)
        raise SystemExit(2) from None
    print(title, results.table(), results.conclusion(), sep="\n\n")
    raise SystemExit(1 if results.judged("slower") else 0)


if __name__ == "__main__":
    run_interruptibly(main)
