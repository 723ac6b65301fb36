"""The sending processes: python -m bench.jobs.sender LIBRARY FUNCTION PROCESSES

Each line of its input is a number of seconds. All send for so long, and it prints their sum.
"""

from __future__ import annotations

import multiprocessing
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ProcessPoolExecutor
from functools import cache
from importlib import import_module

_LIBRARY, _FUNCTION, _PROCESSES = sys.argv[1], sys.argv[2], int(sys.argv[3])
# Before the fork, so that the processes need not import it again.
_APP = import_module(f"bench.jobs.apps.{_LIBRARY}_app")
_FORK = multiprocessing.get_context("fork")
_ALL = _FORK.Barrier(_PROCESSES)


@cache
def _steps() -> Iterator[int]:
    steps: Iterator[int] = getattr(_APP, _FUNCTION)()
    return steps


def _send(seconds: float) -> int:
    # No process may take the orders of two.
    _ALL.wait()
    end, sent = time.monotonic() + seconds, 0
    while not sent or time.monotonic() < end:
        sent += next(_steps())
    return sent


def main() -> None:
    with ProcessPoolExecutor(_PROCESSES, _FORK) as pool:
        for line in sys.stdin:
            print(sum(pool.map(_send, [float(line)] * _PROCESSES)), flush=True)


if __name__ == "__main__":
    main()
