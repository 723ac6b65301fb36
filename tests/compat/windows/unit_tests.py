"""Runs the client's unit tests on Windows, and names those that cannot apply there.

python -m tests.compat.windows.unit_tests [OPTIONS OF PYTEST]
"""

import asyncio
import os
import sys

import pytest

FOLDERS = ("tests/unit/client", "tests/unit/wire")
#: Files and tests, each with its reason.
LEFT_OUT = {
    "tests/unit/client/test_fork.py": "Windows has no forks",
    "tests/unit/client/test_io_memory.py": "it counts the page faults of glibc's heap",
    "tests/unit/client/test_http2_channel.py::test_forms_of_an_address[unix:": (
        "Python has no Unix sockets on Windows"
    ),
    "tests/unit/client/test_times.py::test_a_naive_time_is_local_whatever_its_class": (
        "Windows cannot change a process's zone"
    ),
    "tests/unit/client/frames/test_writing.py::test_a_timestamp_is_cut_and_a_naive_one_is_local": (
        "Windows cannot change a process's zone"
    ),
    "tests/unit/wire/test_compression.py::test_bombs_take_little_memory_of_the_libraries_too": (
        "it measures with `resource`"
    ),
}


def main():
    # Windows has no compiled codec, so its tests skip there even in CI.
    os.environ.pop("CI", None)
    # Tests run the transport on their own loop, in place of the I/O thread's selector loop.
    asyncio.set_event_loop_policy(asyncio.WindowsSelectorEventLoopPolicy())
    options = []
    for name, reason in LEFT_OUT.items():
        print(f"left out: {name}: {reason}")
        options.append(f"--deselect={name}" if "::" in name else f"--ignore={name}")
    return pytest.main([*options, *sys.argv[1:], *FOLDERS])


if __name__ == "__main__":
    sys.exit(main())
