"""The console's pages, searches and tails on one node, and its overview when one of three is lost.

    python -m bench.console [--baseline CHECKOUT] [--only PART ...]

It takes about three minutes, and keeps its data in TMPDIR. The exit code is 1 if a goal is missed.
Searches have at most 3 rounds, and kills 4.
"""

from __future__ import annotations

import argparse
from collections.abc import Iterator
from contextlib import closing
from typing import Final

from bench.console import lost_node, pages, reading, starts
from bench.console.figure import Figure, Report
from bench.fleet import Fleet, Setup
from bench.runner import (
    at_least,
    parser_of,
)
from tools.interrupts import run_interruptibly

_TITLES: Final = {
    "pages": "Page",
    "search": "Search",
    "tail": "Tails that nobody reads",
    "node": "A killed node",
    "start": "Start",
}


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
    about = "for the part `start`"
    parser = parser_of("bench.console", __doc__, rounds=9, baseline=about, data_dir=False)
    add, count = parser.add_argument, at_least(1)
    add("--only", nargs="+", choices=_TITLES, default=_TITLES)
    add("--topics", type=count, default=1_000, help="and as many groups")
    add("--failed", type=count, default=100_000, help="failed jobs")
    add("--records", type=count, default=2_000_000, help="that a search reads")
    add("--seconds", type=count, default=24, help="for which the tails are not read")
    options = parser.parse_args()
    parts = ((_TITLES[part], _figures(part, options)) for part in options.only)
    Report("console").write(options.out, parts)


if __name__ == "__main__":
    run_interruptibly(main)
