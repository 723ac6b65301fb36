"""Builds and drives the load generator, whose source is in `native`.

A load in Python would bound the rate before a node does.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from bench.crowd.load import Place
from bench.crowd.topics import Topics
from bench.install import NotToBeHadError
from bench.runs import Child, Round, Running
from bench.task import Figures

_SOURCES = Path(__file__).parent / "native"
PRODUCERS = 300
#: Uncounted, before each round: the server has been idle during the other one's turn.
_LEAD_IN_S = 0.3
_VISITING_S = 0.5


def build(folder: Path) -> Path:
    """Raises NotToBeHadError."""
    program, compiler = folder / "load", shlex.split(os.environ.get("CC") or "cc")
    command = [*compiler, "-std=gnu11", "-D_GNU_SOURCE", "-O2", "-Wall", "-Wextra"]
    command += [*map(str, _SOURCES.glob("*.c")), "-o", str(program)]
    try:
        done = subprocess.run(command, capture_output=True, text=True, check=False)
    except FileNotFoundError:
        raise NotToBeHadError(f"there is no {compiler[0]}: install gcc, or set CC") from None
    if done.returncode:
        raise NotToBeHadError(f"the load generator needs Linux and C11: {done.stderr[-400:]}")
    return program


class Generator:
    """Producers on Kafka's port, which stay connected between trials. Raises RunError."""

    def __init__(self, program: Path, places: Sequence[Place], count: int) -> None:
        ports = {n: place.address.rpartition(":")[2] for place in places for n in place.partitions}
        leaders = [ports[number] for number in range(len(ports))]
        self._child = Child([str(program), places[0].topic, str(count), *leaders])

    def trial(self, seconds: float) -> Figures:
        self._child.tell(str(seconds))
        figures: Figures = json.loads(self._child.line())
        return figures

    def visit_all(self) -> None:
        """Go on until each producer has written to each of its partitions."""
        while self.trial(_VISITING_S)["unvisited"]:
            pass

    def close(self) -> None:
        self._child.close()


@contextmanager
def producers(partitions: int, server: Running, seconds: float) -> Iterator[Round]:
    """The highest rate of producers that the server knows in each of their partitions."""

    def one_round() -> Figures:
        generator.trial(_LEAD_IN_S)
        return {"rate": generator.trial(seconds)["rate"]}

    program = build(server.processes.folder)
    with closing(Topics(server)) as topics:
        places = topics.places("kafka", "producers", partitions)
        with closing(Generator(program, places, PRODUCERS)) as generator:
            generator.visit_all()
            yield one_round
