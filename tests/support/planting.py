"""Bugs planted into a copy of the sources: what every table of them needs."""

from __future__ import annotations

import atexit
import json
import os
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import NamedTuple, Protocol

ROOT = Path(__file__).resolve().parents[2]
_COPIED = ("logd", "client", "tests", "tools", "pyproject.toml")
#: Options of pytest for a run that looks for a planted bug.
UNTIL_SEEN = ("-q", "-x", "-p", "no:cacheprovider", "--tb=no", "--hypothesis-profile=planted")


class Planted(Protocol):
    """A bug: `anchor`, there exactly once, becomes `planted`."""

    @property
    def name(self) -> str: ...

    @property
    def anchor(self) -> str: ...

    @property
    def planted(self) -> str: ...


class Mutant(NamedTuple):
    """In `module`, `anchor` (there exactly once) becomes `planted`, and `also` is replaced.

    `seen_by`: what of its table's `tests` sees it, or a path from the top; empty: any of them.
    """

    name: str
    module: str
    anchor: str
    planted: str
    seen_by: str = ""
    #: Such as an import that the planted code needs: what is there, and what takes its place.
    also: tuple[str, str] = ("", "")


@dataclass(frozen=True)
class Table:
    """Bugs of the modules of one folder. `tests` is the folder of their tests."""

    folder: str
    mutants: tuple[Mutant, ...]
    tests: str
    suffix: str = ".py"

    def file(self, mutant: Mutant) -> str:
        """The file that it is planted into, from the top."""
        return f"{self.folder}/{mutant.module}{self.suffix}"

    def test_of(self, mutant: Mutant) -> str:
        """What sees the bug, as pytest takes it."""
        seen_by = mutant.seen_by
        return seen_by if seen_by.startswith("tests/") else f"{self.tests}/{seen_by}".rstrip("/")

    def seen_by(self, mutant: Mutant) -> str:
        """Run its tests against the planted bug; the first that fails, '' if none does."""
        with tempfile.TemporaryDirectory() as directory:
            root = Path(directory)
            plant_in_copy(mutant, self.file(mutant), root)
            tests = self.test_of(mutant)
            paths = sorted((root / tests).rglob("test_*.py"))
            files = [str(path.relative_to(root)) for path in paths]
            return first_failure(root, likeliest_first(files, mutant) or [tests])

    def main(self) -> int:
        """The command line: look for the named bugs, or all; return how many were not seen."""
        return report(self.mutants, sys.argv[1:], self.seen_by)


def likeliest_first(files: Iterable[str], mutant: Mutant) -> list[str]:
    """Order files of tests: those named after the bug's module first, random histories last."""
    return sorted(files, key=lambda file: (f"test_{mutant.module}" not in file, "machine" in file))


def plant_in_copy(bug: Planted, file: str, root: Path, more: Sequence[str] = ()) -> None:
    """Copy the product, the tests and the files `more` to `root`, and plant `bug` into `file`.

    Their bytecode comes along, and is good as long as the time of its source is the same: to
    compile everything takes longer than most tests that look for a bug.
    """
    # Half-written bytecode of another process has a number behind its name.
    ignored = shutil.ignore_patterns("*.pyc.*", "native", "*.so")
    for part in (*_COPIED, *more):
        source, target = ROOT / part, root / part
        if source.is_dir():
            shutil.copytree(source, target, ignore=ignored, dirs_exist_ok=True)
        else:
            target.parent.mkdir(parents=True, exist_ok=True)
            shutil.copy2(source, target)
    plant_in(root / file, bug)


def with_bug(text: str, name: str, anchor: str, planted: str) -> str:
    """Replace the anchor of the bug `name`; ValueError unless that changes exactly one place."""
    if text.count(anchor) != 1 or anchor == planted:
        raise ValueError(f"{name}: {anchor!r} is there {text.count(anchor)} times; move the bug")
    return text.replace(anchor, planted)


def plant_in(path: Path, mutant: Planted) -> None:
    """Change one file of a copy."""
    text = with_bug(path.read_text(), mutant.name, mutant.anchor, mutant.planted)
    if isinstance(mutant, Mutant) and mutant.also[0]:
        text = text.replace(*mutant.also)
    path.write_text(text)
    for bytecode in (path.parent / "__pycache__").glob(f"{path.stem}.*"):
        bytecode.unlink()


class _Forks:
    """The process of `forked_pytest`; it ends with this one."""

    def __init__(self) -> None:
        command = [sys.executable, str(ROOT / "tests" / "support" / "forked_pytest.py")]
        self._process = subprocess.Popen(
            command,
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            # A copy has no compiled codec. With CI set, the tests that need one would fail, and
            # seem to have seen the bug.
            env={**os.environ, "CI": ""},
            text=True,
            start_new_session=True,
        )
        atexit.register(self.kill)

    def run(self, root: Path, arguments: Sequence[str]) -> str:
        """Return what pytest printed."""
        assert self._process.stdin is not None and self._process.stdout is not None
        with tempfile.NamedTemporaryFile("r") as output:
            print(json.dumps([str(root), output.name, *arguments]), file=self._process.stdin)
            self._process.stdin.flush()
            assert self._process.stdout.readline(), "the process that runs pytest has ended"
            return output.read()

    def kill(self) -> None:
        """End it, and the run that is under way."""
        atexit.unregister(self.kill)
        with self._process:
            os.killpg(self._process.pid, signal.SIGKILL)


_forks = cache(_Forks)


def first_failure(root: Path, tests: Sequence[str]) -> str:
    """Run tests of the copy below `root` against it; the first that fails, '' if none does."""
    try:
        return first_failed(_forks().run(root, (*UNTIL_SEEN, *tests)))
    except BaseException:
        # Given up, as by a timeout: nobody waits for the run, and the next one needs a new process.
        _forks().kill()
        _forks.cache_clear()
        raise


def first_failed(output: str) -> str:
    """The first test that failed by pytest's summary; '' if none did."""
    failures = [line for line in output.splitlines() if line.startswith("FAILED")]
    return failures[0].split(" ")[1] if failures else ""


def report(
    mutants: Iterable[Mutant], names: Collection[str], seen_by: Callable[[Mutant], str]
) -> int:
    """Look for the named bugs, all of them by default; return how many were not seen."""
    missed = 0
    for mutant in mutants:
        if names and mutant.name not in names:
            continue
        test = seen_by(mutant)
        missed += not test
        print(f"{mutant.name:42} {test or 'NOT SEEN'}", flush=True)
    return missed
