"""Run `make test test-slow` N times in a row; stop at the first run that fails.

The first run shares the machine with a process that keeps a core busy.
"""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, nullcontext

#: It ends with its parent, even with one that is killed.
_SPIN = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(100_000))"


@contextmanager
def _busy_core() -> Iterator[None]:
    with subprocess.Popen([sys.executable, "-c", _SPIN, str(os.getpid())]) as process:
        try:
            yield
        finally:
            process.kill()


def repeat(command: Sequence[str], runs: int) -> int:
    """Return the exit code of the first run that fails, or 0."""
    # With CI set, a test that lacks a program fails. The figures of small tests are no proof's.
    environment = {**os.environ, "CI": "1", "PROOF_FIGURES": ""}
    for number in range(1, runs + 1):
        started = time.monotonic()
        with _busy_core() if number == 1 else nullcontext():
            code = subprocess.run(command, env=environment, check=False).returncode
        seconds = time.monotonic() - started
        print(f"run {number} of {runs}: exit {code} after {seconds:.0f} s", flush=True)
        if code != 0:
            return code
    return 0


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("runs", type=int)
    sys.exit(repeat(("make", "test", "test-slow"), parser.parse_args().runs))


if __name__ == "__main__":
    main()
