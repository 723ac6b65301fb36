"""Transactions beside Kafka's, and the outbox; a part of `make bench`.

    confluent, kafka   confluent-kafka copies with a transaction every 100 ms, on logd and on Kafka
    confluent-plain    the same on logd without transactions
    copy, copy-plain   logd's client copies, with transactions and without
    transaction, send  the wait for a transaction of one record, and for `send_and_wait`
    the same, -paused  after a pause, in which the last transaction's marker is written
    baseline-paused    `transaction-paused` on the nodes of --baseline
    relay, row         `logd outbox relay` from PostgreSQL: rows a second, and one row's time
    aborted            finding the aborted transactions of a read among 100 000
    aborted-long       the same where one of them lasts through the whole log

Writes transactions.json to bench/results and prints its tables. `python -m bench.publish
--transactions` puts them into the docs.
"""

from __future__ import annotations

import argparse
import json
from contextlib import closing
from itertools import product

from bench.runner import (
    appended,
    at_least,
    check_append,
    new_document,
    parser_of,
    running,
)
from bench.runs import Document
from bench.transactions import tables
from bench.transactions.lanes import ABORTED, LANES, Run
from bench.transactions.rig import RECORD_BYTES, Load, Rig
from tools.interrupts import run_interruptibly

_SHORT = {
    "rounds": 1,
    "seconds": 0.3,
    "records": 6_000,
    "rows": 1_000,
    "aborted": 1_000,
    "warm_up_limit": 0.1,
}


def arguments_of(words: list[str] | None = None) -> argparse.Namespace:
    parser = parser_of("bench.transactions", __doc__, rounds=5, baseline="another revision")
    add, amount = parser.add_argument, at_least(0.1, float)
    add("--only", nargs="+", choices=LANES, default=list(LANES), help="these lanes")
    add("--nodes", nargs="+", type=int, choices=(1, 3), default=[1, 3])
    add("--seconds", type=amount, default=2.0, help="of a round of waits; default: 2")
    add("--records", type=at_least(3), default=600_000, help="of a copy; default: 600 000")
    add("--rows", type=at_least(1), default=50_000, help="of the relay's round; default: 50 000")
    add("--aborted", type=at_least(100), default=ABORTED, help="in the log; default: 100 000")
    add("--warm-up-limit", type=amount, default=180.0, help="seconds for a JVM; default: 180")
    add("--short", action="store_true", help="tiny defaults, to see that every lane runs")
    add("--append", action="store_true", help="keep the last results of other groups of lanes")
    if parser.parse_args(words).short:
        parser.set_defaults(**_SHORT)
    arguments = parser.parse_args(words)
    if arguments.only == ["baseline-paused"] and not arguments.baseline:
        parser.error("baseline-paused needs --baseline CHECKOUT")
    if not plan_of(arguments):
        parser.error("nothing to run: relay, row and aborted need --nodes 1")
    check_append(parser, arguments, tables.FILE)
    return arguments


def plan_of(arguments: argparse.Namespace) -> list[list[Run]]:
    """The groups in their order, each with the runs that take turns."""
    groups: dict[tuple[int, str], list[Run]] = {}
    for nodes, (name, lane) in product(sorted(set(arguments.nodes)), LANES.items()):
        if name == "baseline-paused" and not arguments.baseline:
            continue
        if name in arguments.only and (lane.driver or nodes == 1):
            groups.setdefault((nodes, lane.group), []).append(Run(nodes, name))
    return list(groups.values())


def document_of(arguments: argparse.Namespace) -> Document:
    """Without the runs to come. Lanes that take turns are never from two sessions."""
    document = new_document(records=arguments.records, size=RECORD_BYTES)
    if arguments.append:
        again, file = {runs[0].group for runs in plan_of(arguments)}, arguments.out / tables.FILE
        appended(document, file, lambda name: Run.named(name).group in again)
        if not any(group.endswith("copy") for _, group in again):
            document["records"] = json.loads(file.read_text()).get("records", arguments.records)
    return document


def main() -> None:
    arguments = arguments_of()
    load = Load(*(getattr(arguments, name) for name in Load._fields))
    with running(arguments, tables, document_of(arguments)) as runner:
        rig = Rig(runner.fleet, load, runner.versions)
        for runs in plan_of(arguments):
            runner.fleet.keep_only(run.setup for run in runs if LANES[run.lane].group != "index")
            with closing(rig):
                runner.take_turns({run.name: run for run in runs}, rig.measure, rig.prepare)


if __name__ == "__main__":
    run_interruptibly(main)
