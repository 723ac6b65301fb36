"""The command line of a simulation: seeds in, a line for each, a summary."""

from __future__ import annotations

import argparse
import gc
import hashlib
import io
import math
import multiprocessing
import time
from collections import Counter
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any, Protocol, TypeVar

from tests.sim.coverage import Sometimes
from tests.sim.seeds import parse_seeds

T = TypeVar("T")
#: A process takes so many seeds at a time, and reports them together.
_CHUNK = 2


class Result(Protocol):
    """What a seed came to; as text, its line."""

    @property
    def seed(self) -> int: ...
    @property
    def problems(self) -> Sequence[str]: ...
    @property
    def counts(self) -> Mapping[str, int]: ...
    @property
    def tail(self) -> Sequence[str]: ...


@dataclass(frozen=True)
class Command:
    """`run_seed(seed, sink=None, faults=())` is a function of a module: other processes find it.

    `sums` are the figures of a result that the summary adds up, each with the words behind it.
    """

    module: str
    about: str | None
    run_seed: Callable[..., Result]
    faults: Collection[str]
    states: Sequence[str]
    rare: Collection[str]
    sums: Mapping[str, str]

    def report(self, outcome: Result, faults: Sequence[str] = ()) -> str:
        """A failed seed in full; `faults` are those asked for, if any were."""
        asked = f" --faults {','.join(faults)}" if faults else ""
        replay = f"python -m {self.module} --seeds {outcome.seed}{asked} --trace /tmp/seed.txt"
        lines = [str(outcome), *outcome.problems, "the last events:", *outcome.tail[-20:]]
        return "\n".join([*lines, f"replay: {replay}"])

    def main(self, arguments: list[str] | None = None) -> int:
        """Exit code 1 if any seed failed."""
        parser = argparse.ArgumentParser(
            prog=f"python -m {self.module}",
            description=self.about,
            formatter_class=argparse.RawDescriptionHelpFormatter,
        )
        add = parser.add_argument
        add("--seeds", type=parse_seeds, default=range(50), metavar="A:B", help="`7` is one")
        add("--trace", type=Path, help="write the whole trace of the (last) seed")
        add("--faults", type=self._parse_faults, default=(), metavar="A,B", help="no others")
        add("--processes", type=int, default=1, help="share the seeds out")
        add("--stop", action="store_true", help="stop at the first seed that fails")
        add("--cpu-seconds", type=float, default=math.inf, help="stop after this processor time")
        add("--digest", action="store_true", help="print the hash of each seed's trace alone")
        options = parser.parse_args(arguments)
        run = partial(self.run_seed, faults=options.faults)
        if options.digest:
            for line in _each(partial(_digest, run), options):
                print(line, flush=True)
            return 0
        if options.trace:
            run = partial(_traced, run, options.trace)
        return self._judge(_each(partial(_timed, run), options), options)

    def _parse_faults(self, text: str) -> tuple[str, ...]:
        names = tuple(text.split(","))
        unknown = [name for name in names if name not in self.faults]
        if unknown:
            known = ", ".join(self.faults)
            raise argparse.ArgumentTypeError(f"no fault {unknown[0]!r}; there are {known}")
        return names

    def _judge(self, outcomes: Iterator[tuple[Result, float]], options: Any) -> int:
        sometimes, sums = Sometimes(self.states, self.rare), Counter[str]()
        done, failed, began = 0, 0, time.perf_counter()
        left_s = options.cpu_seconds
        for outcome, cpu_s in outcomes:
            done += 1
            left_s -= cpu_s
            sometimes.add(outcome.counts)
            failed += bool(outcome.problems)
            sums.update({name: getattr(outcome, name) for name in self.sums})
            print(self.report(outcome, options.faults) if outcome.problems else outcome, flush=True)
            if left_s <= 0 or (outcome.problems and options.stop):
                break
        summed = ", ".join(f"{sums[name]:.0f} {words}" for name, words in self.sums.items())
        print(f"{done} seeds, {failed} failed; {summed} in {time.perf_counter() - began:.0f} s")
        print(f"never reached: {', '.join(sometimes.missing()) or 'nothing'}")
        return 1 if failed else 0


def _each(run: Callable[[int], T], options: Any) -> Iterator[T]:
    """Run seeds in this process, or share them out."""
    if options.processes <= 1:
        _set_aside()
        yield from map(run, options.seeds)
        return
    with multiprocessing.get_context("spawn").Pool(options.processes, _set_aside) as pool:
        yield from pool.imap(run, options.seeds, chunksize=_CHUNK)


def _set_aside() -> None:
    """What is loaded by now stays: it is not looked through at the end of every seed."""
    gc.collect()
    gc.freeze()


def _timed(run: Callable[[int], Result], seed: int) -> tuple[Result, float]:
    began = time.process_time()
    try:
        return run(seed), time.process_time() - began
    except Exception as error:
        error.add_note(f"in seed {seed}")
        raise


def _traced(run: Callable[..., Result], path: Path, seed: int) -> Result:
    with path.open("w") as sink:
        return run(seed, sink=sink)


class _Hash(io.TextIOBase):
    """A trace that nobody reads."""

    def __init__(self) -> None:
        self.sha256 = hashlib.sha256()

    def write(self, text: str) -> int:
        self.sha256.update(text.encode("utf-8", "backslashreplace"))
        return len(text)


def _digest(run: Callable[..., Result], seed: int) -> str:
    trace = _Hash()
    run(seed, sink=trace)
    return f"{seed} {trace.sha256.hexdigest()}"
