"""What all benchmarks share: options, runs that take turns, the file of results, the tables."""

from __future__ import annotations

import argparse
import json
import math
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from functools import partial
from pathlib import Path
from typing import Protocol, TypeVar

from logd_client import LogdError

from bench import install
from bench.fleet import Fleet
from bench.interpreters import ROOT, checkout_argument
from bench.runs import Document, RunError
from bench.sheet import Sheet
from logd.cli.process.platform_info import machine, versions
from tools.commits import current_commit
from tools.processes import ServerError

Figures = dict[str, float]
Say = Callable[[str], None]
R = TypeVar("R")


class Tables(Protocol):
    """The module that turns a benchmark's results into Markdown."""

    FILE: str

    def results(self, document: Document) -> Sheet: ...

    def goals(self, document: Document) -> str: ...


def at_least(
    least: float, kind: type[float] = int, most: float = math.inf
) -> Callable[[str], float]:
    def number(text: str) -> float:
        if not (least <= kind(text) <= most and math.isfinite(kind(text))):
            end = "on" if most == math.inf else f"to {most}"
            raise argparse.ArgumentTypeError(f"{text} is not a number from {least} {end}")
        return kind(text)

    return number


def parser_of(
    module: str,
    about: str | None,
    *,
    rounds: int | None,
    baseline: str = "",
    out: bool = True,
    data_dir: bool = True,
) -> argparse.ArgumentParser:
    """With the options that the runner reads. `baseline` is the help of that option, if any."""
    parser = argparse.ArgumentParser(
        prog=f"python -m {module}",
        description=about,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    add = parser.add_argument
    add("--rounds", type=at_least(1), default=rounds, help=f"default: {rounds or 'as planned'}")
    parser.set_defaults(baseline=None)
    if baseline:
        add("--baseline", type=checkout_argument, metavar="CHECKOUT", help=baseline)
    if out:
        add("--out", type=Path, default=ROOT / "bench" / "results", help="folder for the results")
    if out and data_dir:
        add("--data-dir", type=Path, help="where servers put their data")
    return parser


def check_append(parser: argparse.ArgumentParser, arguments: argparse.Namespace, file: str) -> None:
    if arguments.append and not (arguments.out / file).exists():
        parser.error(f"--append: {arguments.out} holds no results of {parser.prog}")


def narrator() -> Say:
    """Prints lines behind the seconds since this call."""
    begin = time.monotonic()
    return lambda text: print(f"{time.monotonic() - begin:4.0f} s {text}", flush=True)


def new_document(**facts: object) -> Document:
    known = {"CPython": versions()["python"], "uvloop": versions().get("uvloop", "not installed")}
    facts |= {"commit": current_commit(), "machine": machine()}
    return {"versions": known, **facts, "runs": {}, "skipped": {}}


def appended(document: Document, file: Path, is_repeated: Callable[[str], bool]) -> Document:
    """`document` with the runs in `file` that this session does not repeat.

    Runs that take turns are repeated together, so that no ratio comes from two sessions.
    """
    last = json.loads(file.read_text())
    # The results as a whole are as stale as their oldest part.
    document["commit"] = last.get("commit", "unknown")
    document["versions"] |= last.get("versions", {})
    for part in ("runs", "skipped"):
        document[part] = {k: v for k, v in last.get(part, {}).items() if not is_repeated(k)}
    return document


class Runner:
    """The record of a session's rounds. A run that fails is skipped, and has no figures."""

    def __init__(self, document: Document, file: Path, fleet: Fleet, rounds: int = 1) -> None:
        self.document, self.fleet, self.rounds = document, fleet, rounds
        #: Of libraries and servers, by name. Rigs add what they learn.
        self.versions: dict[str, str] = document["versions"]
        self.say = narrator()
        self.failed = False
        self._file = file

    def take_turns(
        self,
        runs: Mapping[str, R],
        measure: Callable[[R], Figures],
        prepare: Callable[[R, Say], object] | None = None,
        rounds: int | None = None,
    ) -> None:
        """Prepare each of the named runs, then measure one after the other, round by round."""
        for name, run in runs.items():
            if prepare:
                with self.attempt(name):
                    prepare(run, self.say)
        for name in list(runs) * (rounds or self.rounds):
            self.measure(name, partial(measure, runs[name]))

    def measure(self, name: str, one_round: Callable[[], Figures]) -> None:
        """Add a round to a run, unless that is skipped."""
        if name not in self.document["skipped"]:
            with self.attempt(name):
                self.note(name, one_round())

    @contextmanager
    def attempt(self, name: str) -> Iterator[None]:
        """Writes the file afterwards, so that an interrupted session keeps what it has."""
        try:
            yield
        except (install.NotToBeHadError, ServerError, RunError, LogdError, OSError) as error:
            self.failed = self.failed or not isinstance(error, install.NotToBeHadError)
            self.document["runs"].pop(name, None)
            self.document["skipped"][name] = str(error)
            self.say(f"{name}: FAILED, {error}")
        self._file.write_text(json.dumps(self.document, indent=1) + "\n")

    def note(self, name: str, figures: Figures) -> None:
        self.document["runs"].setdefault(name, []).append(figures)
        self.say(f"{name}: " + " ".join(f"{k}={v:.2f}" for k, v in figures.items()))


@contextmanager
def running(
    arguments: argparse.Namespace,
    tables: Tables,
    document: Document,
    *more_tables: Callable[[Document], str],
) -> Iterator[Runner]:
    """A session. At its end the servers are gone, the tables printed, and the process exits."""
    arguments.out.mkdir(parents=True, exist_ok=True)
    with closing(Fleet(arguments.data_dir, arguments.baseline)) as fleet:
        runner = Runner(document, arguments.out / tables.FILE, fleet, arguments.rounds)
        yield runner
    parts = (str(write(document)) for write in (tables.results, tables.goals, *more_tables))
    print("", *filter(None, parts), sep="\n\n")
    raise SystemExit(int(runner.failed))
