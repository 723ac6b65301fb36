"""Fixtures of the checks that read the whole tree."""

import subprocess
import sys
from typing import NamedTuple

import pytest

from tests.architecture.sources import ROOT


class Collected(NamedTuple):
    """The ids of all tests: those that only `make proof` runs, and the others."""

    proofs: list[str]
    tests: list[str]


#: Absent unless this run has collected every test.
COLLECTED = pytest.StashKey[Collected]()


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(config, items):
    """Note the tests before `-m` deselects some."""
    is_partial = any(config.getoption(name, None) for name in ("ignore", "ignore_glob", "lf"))
    if config.args_source is pytest.Config.ArgsSource.TESTPATHS and not is_partial:
        found = config.stash[COLLECTED] = Collected([], [])
        for item in items:
            (found.proofs if item.get_closest_marker("proof") else found.tests).append(item.nodeid)


def _collect(marks):
    command = [sys.executable, "-m", "pytest", "-q", "--collect-only", "-m", marks]
    done = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    assert done.returncode == 0, done.stdout[-4_000:] + done.stderr
    return [line for line in done.stdout.splitlines() if line.startswith("tests/")]


@pytest.fixture(scope="session")
def collected(pytestconfig):
    found = pytestconfig.stash.get(COLLECTED, None)
    return found or Collected(_collect("proof"), _collect("not proof"))
