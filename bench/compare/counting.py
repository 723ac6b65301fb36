"""Runs a module and counts the Python calls of all its threads, in a file that others can read.

    python counting.py FOLDER MODULE ARGUMENT...

It runs by its path and imports nothing of the project, so that it serves any commit.
"""

from __future__ import annotations

import mmap
import os
import runpy
import sys
import threading
from pathlib import Path


def calls_of(folder: Path, pid: int) -> int:
    """So far. Resuming a generator or a coroutine is a call too."""
    return int.from_bytes(_file_of(folder, pid).read_bytes(), sys.byteorder)


def _file_of(folder: Path, pid: int) -> Path:
    return folder / f"{pid}.calls"


def main() -> None:
    folder, module = sys.argv[1:3]
    del sys.argv[1:3]
    with _file_of(Path(folder), os.getpid()).open("w+b") as file:
        file.truncate(8)
        counter = memoryview(mmap.mmap(file.fileno(), 0)).cast("Q")

    def count(_frame: object, _event: str, _argument: object) -> None:
        # A trace function that returns None hears of calls only.
        counter[0] += 1

    threading.settrace(count)
    sys.settrace(count)
    runpy.run_module(module, run_name="__main__", alter_sys=True)


if __name__ == "__main__":
    main()
