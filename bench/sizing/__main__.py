"""What grows with connections, partitions, groups and nodes; a part of `make bench`.

It takes about half an hour, and needs 11 GiB of disk. Writes sizing.json to bench/results
and prints its tables. `python -m bench.publish --sizing` puts them into the docs.
"""

from __future__ import annotations

import multiprocessing
import tempfile
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from bench.runner import Figures, appended, check_append, new_document, parser_of, running
from bench.sizing import tables
from bench.sizing.runs import RUNS, Run
from tools.interrupts import run_interruptibly


def _apart(data_dir: Path | None, run: Run) -> Figures:
    """In a new process: runs tune the garbage collector, and read their children's peak memory."""
    with (
        tempfile.TemporaryDirectory(prefix="logd-sizing-", dir=data_dir) as folder,
        ProcessPoolExecutor(1, multiprocessing.get_context("spawn")) as pool,
    ):
        return pool.submit(run, Path(folder)).result()


def main() -> None:
    parser = parser_of("bench.sizing", __doc__, rounds=1)
    parser.add_argument("--only", nargs="+", choices=RUNS, default=RUNS, help="these runs")
    parser.add_argument("--append", action="store_true", help="keep the other runs' last results")
    arguments, document = parser.parse_args(), new_document()
    check_append(parser, arguments, tables.FILE)
    if arguments.append:
        document = appended(document, arguments.out / tables.FILE, arguments.only.__contains__)
    with running(arguments, tables, document) as runner:
        chosen = {name: RUNS[name] for name in arguments.only}
        runner.take_turns(chosen, partial(_apart, arguments.data_dir))


if __name__ == "__main__":
    run_interruptibly(main)
