"""The schema registry of one node, in ratios within one run.

    python -m bench.schemas [--only PART ...]

It takes a few minutes, and keeps its data in TMPDIR. The exit code is 1 if a goal is missed.
"""

from __future__ import annotations

from typing import Final

from bench.console.figure import Report
from bench.runner import at_least, parser_of
from bench.schemas import decoding, lookups, refusals
from tools.interrupts import run_interruptibly

#: The title of each part's table, and the function from the options to its figures.
_PARTS: Final = {
    "lookup": ("A lookup by id", lookups.measure),
    "refusal": ("Bad schemas beside a producer", refusals.measure),
    "decode": ("Avro records as JSON", decoding.measure),
}


def main() -> None:
    parser = parser_of("bench.schemas", __doc__, rounds=7, data_dir=False)
    add, count = parser.add_argument, at_least(1)
    add("--only", nargs="+", choices=_PARTS, default=_PARTS)
    add("--schemas", type=at_least(10), default=10_000, help="the other node has a tenth")
    add("--records", type=at_least(50_000), default=300_000, help="that each reader decodes")
    add("--seconds", type=count, default=2, help="of each turn")
    options = parser.parse_args()
    chosen = (_PARTS[part] for part in options.only)
    Report("schemas").write(options.out, ((title, measure(options)) for title, measure in chosen))


if __name__ == "__main__":
    run_interruptibly(main)
