"""What the console costs those who do not use it: the first record, and the start of a command."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path
from statistics import median
from typing import Final

from bench.console.figure import Figure
from bench.first_record import first_record_ms
from bench.fleet import Fleet, Setup
from bench.interpreters import of_checkout, own
from bench.startup import times_of

#: Medians of one revision differ by about so much between two runs.
_NOISE: Final = 1.05
_FIRST_RECORD: Final = "first record of `logd serve --dev`"
_COMMANDS: Final = ("logd version", "logd topic list")


def measure(baseline: Path | None, *, rounds: int) -> Iterator[Figure]:
    """The revisions take turns. A first round, which writes the bytecode, does not count."""
    pythons = {"logd": own()} | ({"baseline": of_checkout(baseline)} if baseline else {})
    runs: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))
    with closing(Fleet(None, baseline)) as fleet:
        for _ in range(rounds + 1):
            for system, python in pythons.items():
                address = fleet.get(Setup(system, "default", 1)).address
                for command in _COMMANDS:
                    runs[f"`{command}`"][system].append(times_of(python, address, command).wall_ms)
                runs[_FIRST_RECORD][system].append(first_record_ms(python))
    for name, found in runs.items():
        medians = {system: median(times[1:]) for system, times in found.items()}
        yield Figure(name, medians["logd"], "ms", worst=max(found["logd"][1:]))
        if baseline:
            worst = max(found["baseline"][1:])
            yield Figure("the baseline", medians["baseline"], "ms", worst=worst, of_baseline=True)
            ratio = medians["logd"] / medians["baseline"]
            yield Figure("beside the baseline", ratio, "times", at_most=_NOISE, of_baseline=True)
