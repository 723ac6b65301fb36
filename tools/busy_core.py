"""Run a command beside a process that keeps a core busy."""

from __future__ import annotations

import argparse
import os
import subprocess
import sys
from collections.abc import Sequence

#: It ends with its parent, even with one that is killed.
_SPIN = "import os, sys\nwhile os.getppid() == int(sys.argv[1]): sum(range(100_000))"


def beside_a_busy_core(command: Sequence[str]) -> int:
    """Return the command's exit code."""
    with subprocess.Popen([sys.executable, "-c", _SPIN, str(os.getpid())]) as process:
        try:
            return subprocess.run(command, check=False).returncode
        finally:
            process.kill()


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("program")
    parser.add_argument("arguments", nargs=argparse.REMAINDER)
    options = parser.parse_args()
    sys.exit(beside_a_busy_core([options.program, *options.arguments]))


if __name__ == "__main__":
    main()
