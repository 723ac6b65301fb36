"""The first seconds of new producers: on a node that has seen many before, and on a new one."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import closing, contextmanager
from pathlib import Path

from bench.crowd.load import Place
from bench.crowd.topics import Topics
from bench.fleet import Fleet, Setup
from bench.producers.generator import PRODUCERS, Generator, build
from bench.runs import Round, Running
from bench.task import Figures

_PARTITIONS = 1_000
_EARLIER_SETS = 20
#: A round has a length of its own, because only its beginning is of first batches.
_SECONDS = 10


def _visit_all(program: Path, places: Sequence[Place], count: int) -> None:
    with closing(Generator(program, places, count)) as generator:
        generator.visit_all()


def _first_seconds(program: Path, places: Sequence[Place]) -> Figures:
    with closing(Generator(program, places, PRODUCERS)) as generator:
        return {"rate": generator.trial(_SECONDS)["rate"]}


@contextmanager
def on_old_node(server: Running, _seconds: float) -> Iterator[Round]:
    """Each round adds a set of producers. The uncounted one is the last of the earlier sets."""
    program = build(server.processes.folder)
    with closing(Topics(server)) as topics:
        places = topics.places("kafka", "restarts", _PARTITIONS)
        for _ in range(_EARLIER_SETS - 1):
            _visit_all(program, places, PRODUCERS)
        yield lambda: _first_seconds(program, places)


@contextmanager
def on_new_node(beside: Running, _seconds: float) -> Iterator[Round]:
    """Each round starts a node of its own."""

    def one_round() -> Figures:
        with closing(Fleet(beside.processes.folder)) as fleet:
            server = fleet.get(Setup("logd"))
            places = Topics(server).places("kafka", "restarts", _PARTITIONS)
            # A log's very first batch is slow, which would flatter the old node.
            _visit_all(program, places, 1)
            fleet.rest(server)
            return _first_seconds(program, places)

    program = build(beside.processes.folder)
    yield one_round
