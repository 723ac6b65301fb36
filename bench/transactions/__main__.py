"""Transactions beside Kafka's, and the outbox; a part of `make bench`.

    confluent, kafka   confluent-kafka copies with a transaction every 100 ms, on logd and on Kafka
    confluent-plain    the same on logd without transactions
    copy, copy-plain   logd's client copies, with transactions and without
    transaction, send  the wait for a transaction of one record, and for `send_and_wait`
    the same, -paused  after a pause, in which the last transaction's marker is written
    relay, row         `logd outbox relay` from PostgreSQL: rows a second, and one row's time
    aborted            finding the aborted transactions of a read among 100 000
    aborted-long       the same where one of them lasts through the whole log

Writes transactions.json to bench/results and prints its tables. `python -m bench.publish
--transactions` puts them into docs/performance.md.
"""

from __future__ import annotations

import argparse
import json
from contextlib import closing
from itertools import product
from pathlib import Path

from bench.fleet import Fleet
from bench.interpreters import ROOT
from bench.interrupts import run_interruptibly
from bench.rounds import Rounds, at_least
from bench.runs import Document
from bench.transactions import tables
from bench.transactions.lanes import ABORTED, LANES, Run
from bench.transactions.rig import RECORD_BYTES, Load, Rig
from logd.cli.process.platform_info import machine, versions

_SHORT = {
    "rounds": 1,
    "seconds": 0.3,
    "records": 6_000,
    "rows": 1_000,
    "aborted": 1_000,
    "warm_up_limit": 0.1,
}


def arguments_of(words: list[str] | None = None) -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog="python -m bench.transactions",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add, amount = parser.add_argument, at_least(0.1, float)
    add("--only", nargs="+", choices=LANES, default=list(LANES), help="these lanes")
    add("--nodes", nargs="+", type=int, choices=(1, 3), default=[1, 3])
    add("--rounds", type=at_least(1), default=5, help="default: 5")
    add("--seconds", type=amount, default=2.0, help="of a round of waits; default: 2")
    add("--records", type=at_least(3), default=600_000, help="of a copy; default: 600 000")
    add("--rows", type=at_least(1), default=50_000, help="of the relay's round; default: 50 000")
    add("--aborted", type=at_least(100), default=ABORTED, help="in the log; default: 100 000")
    add("--warm-up-limit", type=amount, default=180.0, help="seconds for a JVM; default: 180")
    add("--short", action="store_true", help="tiny defaults, to see that every lane runs")
    add("--append", action="store_true", help="keep the last results of other groups of lanes")
    add("--out", type=Path, default=ROOT / "bench" / "results")
    add("--data-dir", type=Path, help="where servers put their data")
    if parser.parse_args(words).short:
        parser.set_defaults(**_SHORT)
    arguments = parser.parse_args(words)
    if not plan_of(arguments):
        parser.error("nothing to run: relay, row and aborted need --nodes 1")
    if arguments.append and not (arguments.out / tables.FILE).exists():
        parser.error(f"--append: {arguments.out} holds no results of python -m bench.transactions")
    return arguments


def plan_of(arguments: argparse.Namespace) -> list[list[Run]]:
    """The groups in their order, each with the runs that take turns."""
    groups: dict[tuple[int, str], list[Run]] = {}
    for nodes, (name, lane) in product(sorted(set(arguments.nodes)), LANES.items()):
        if name in arguments.only and (lane.driver or nodes == 1):
            groups.setdefault((nodes, lane.group), []).append(Run(nodes, name))
    return list(groups.values())


def document_of(arguments: argparse.Namespace) -> Document:
    """Without the runs to come. Lanes that take turns are never from two sessions."""
    last = json.loads((arguments.out / tables.FILE).read_text()) if arguments.append else {}
    again = {runs[0].group for runs in plan_of(arguments)}
    copies = any(group.endswith("copy") for _, group in again)
    document: Document = {
        "machine": machine(),
        "versions": {"CPython": str(versions()["python"])} | last.get("versions", {}),
        "records": arguments.records if copies else last.get("records", arguments.records),
        "size": RECORD_BYTES,
    }
    for part in ("runs", "skipped"):
        found = last.get(part, {}).items()
        document[part] = {k: v for k, v in found if Run.named(k).group not in again}
    return document


def main() -> None:
    arguments = arguments_of()
    arguments.out.mkdir(parents=True, exist_ok=True)
    load = Load(*(getattr(arguments, name) for name in Load._fields))
    document = document_of(arguments)
    rounds = Rounds(document, arguments.out / tables.FILE)
    with closing(Fleet(arguments.data_dir, None)) as fleet:
        rig = Rig(fleet, load)
        for runs in plan_of(arguments):
            fleet.keep_only(run.setup for run in runs if LANES[run.lane].group != "index")
            with closing(rig):
                for run in runs:
                    with rounds.attempt(run.name, rig.versions):
                        rig.prepare(run, rounds.say)
                for run in runs * arguments.rounds:
                    if run.name not in document["skipped"]:
                        with rounds.attempt(run.name, rig.versions):
                            rounds.note(run.name, rig.measure(run))
    print("", tables.results(document), tables.goals(document), sep="\n\n")
    raise SystemExit(int(rounds.failed))


if __name__ == "__main__":
    run_interruptibly(main)
