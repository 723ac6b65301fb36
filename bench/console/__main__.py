"""The console's pages, searches and tails on one node, and its overview when one of three is lost.

    python -m bench.console [--baseline CHECKOUT] [--only PART ...]

It takes about three minutes, and keeps its data in TMPDIR. The exit code is 1 if a goal is missed.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from contextlib import closing
from typing import Final

from bench.console import lost_node, pages, reading, starts
from bench.console.figure import Figure, table_of
from bench.fleet import Fleet, Setup
from bench.interpreters import checkout_argument
from bench.interrupts import run_interruptibly

_TITLES: Final = {
    "pages": "Page",
    "search": "Search",
    "tail": "Tails that nobody reads",
    "node": "A killed node",
    "start": "Start",
}


def _positive(text: str) -> int:
    if not text.isdecimal() or int(text) < 1:
        raise argparse.ArgumentTypeError(f"{text!r} is not a number of 1 or more")
    return int(text)


def _figures(part: str, options: argparse.Namespace) -> Iterator[Figure]:
    rounds = options.rounds
    if part == "node":
        yield from lost_node.measure(kills=min(rounds, 4))
    elif part == "start":
        yield from starts.measure(options.baseline, rounds=rounds)
    else:
        with closing(Fleet(None, None)) as fleet:
            node = fleet.get(Setup("logd", "default", 1)).address
            if part == "pages":
                topics, failed = options.topics, options.failed
                yield from pages.measure(node, topics=topics, failed=failed, rounds=rounds)
            elif part == "search":
                yield from reading.searches(node, records=options.records, rounds=min(rounds, 3))
            else:
                yield from reading.tails(node, seconds=options.seconds)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m bench.console",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--baseline", type=checkout_argument, metavar="CHECKOUT", help="for the part `start`")
    add("--only", nargs="+", choices=_TITLES, default=_TITLES)
    add("--topics", type=_positive, default=1_000, help="and as many groups")
    add("--failed", type=_positive, default=100_000, help="failed jobs")
    add("--records", type=_positive, default=2_000_000, help="that a search reads")
    add("--seconds", type=_positive, default=24, help="for which the tails are not read")
    add("--rounds", type=_positive, default=9, help="at most 3 for searches, and 4 for kills")
    options = parser.parse_args()
    missed = []
    for part in options.only:
        figures = list(_figures(part, options))
        print(table_of(_TITLES[part], figures), end="\n\n", flush=True)
        missed += [part] * any(each.missed for each in figures)
    if missed:
        raise SystemExit(f"goals are missed in: {', '.join(missed)}")


if __name__ == "__main__":
    run_interruptibly(main)
