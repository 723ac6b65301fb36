"""Bugs planted into a copy of the source, and what simulations of the copy say."""

from __future__ import annotations

import os
import re
import subprocess
import sys
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from tests.support.planting import first_failure, plant_in_copy


@dataclass(frozen=True, slots=True)
class Bug:
    """A planted bug that either a simulation or `tests` must see.

    The simulation has only `faults`, and one of its seeds must complain of `found_as`, a regular
    expression. The first of `seeds` is the one that found the bug last.
    """

    name: str
    file: str
    anchor: str
    planted: str
    faults: str = ""
    found_as: str = ""
    seeds: str = ""
    tests: tuple[str, ...] = ()


def check_seen(bug, root, module, seeds, *, timeout_s=110, hang_s=30):
    """Plant `bug` below `root`, and look for it; with `seeds` unless it names its own."""
    plant_in_copy(bug, bug.file, root)
    if bug.tests:
        assert first_failure(root, (*bug.tests, f"--timeout={hang_s}")), f"{bug.tests} see nothing"
    else:
        arguments = ["--seeds", bug.seeds or seeds, "--faults", bug.faults]
        check_found(root, module, arguments, bug.found_as, timeout_s=timeout_s)


def check_found(
    root: Path, module: str, arguments: Sequence[str], found_as: str, *, timeout_s: float = 110
) -> None:
    """Run seeds of a simulation on the copy: one must fail, and say `found_as` (a pattern)."""
    environment = dict(os.environ)
    environment["PYTHONPATH"] = os.pathsep.join([str(root), str(root / "client")])
    run = subprocess.run(
        [sys.executable, "-m", module, "--stop", *arguments],
        capture_output=True,
        text=True,
        env=environment,
        cwd=root,
        timeout=timeout_s,
        check=False,
    )
    assert run.returncode == 1, f"not found with {arguments}:\n{run.stdout}{run.stderr}"
    assert re.search(found_as, run.stdout), run.stdout + run.stderr
