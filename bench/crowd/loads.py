"""Loads of raw connections on Kafka's port, which are the same for logd and for Kafka."""

from __future__ import annotations

import json
import time
from collections.abc import Iterator
from contextlib import closing, contextmanager

from bench.crowd.kafka_admin import end_offsets
from bench.crowd.kafka_links import KafkaReader
from bench.crowd.load import Crowd, Outcome, Place, Values
from bench.crowd.topics import Topics
from bench.crowd.writers import add_writers
from bench.interpreters import own
from bench.runs import Round, RunError, Running, start_driver
from bench.task import Figures

_VALUES = Values(50, 450)
_PARTITIONS = 12
_LEAD_IN_S = 0.3
#: One quiet client alone would give a p95 too few waits.
_QUIET_CLIENTS, _QUIET_RATE = 3, 50
_REPLAY_RECORDS = 20_000
_READERS, _READERS_RATE = 100, 200
#: Kafka takes one request of a connection at a time, and answers the waiting readers within it.
#: With one writer, the readers' times would be those of that writer's backlog.
_WRITERS_TO_READERS = 20


def flood(server: Running, seconds: float) -> None:
    """Small requests, as fast as the server takes them."""
    with closing(Topics(server)) as topics, closing(Crowd()) as crowd:
        places = topics.places("kafka", "flood", _PARTITIONS)
        for kind in ("kafka", "idempotent"):
            add_writers(crowd, kind, places, 100, _VALUES, window=1)
        crowd.connect()
        end = time.monotonic() + seconds
        crowd.flood(lambda: time.monotonic() > end)


def _checked(outcome: Outcome, crowd: Crowd) -> Outcome:
    """A request that is still unanswered is no failure: it counts as the longest wait."""
    if failures := [*outcome.acks.errors, *crowd.losses]:
        raise RunError(f"a request has failed: {failures[0]}")
    return outcome


def _fill(place: Place) -> None:
    with closing(Crowd(patience_s=120)) as crowd:
        add_writers(crowd, "kafka", [place], 100, _VALUES)
        if failed := crowd.offer(_REPLAY_RECORDS, 1).acks.failed:
            raise RunError(f"{failed} of the records to replay were not stored")


@contextmanager
def quiet(neighbour: str, server: Running, seconds: float) -> Iterator[Round]:
    """Clients that send every 20 ms connect while a neighbour with their client id is at work."""

    def one_round() -> Figures:
        with (
            closing(start_driver(own(), "neighbour", neighbour, json.dumps(busy))) as child,
            closing(Crowd()) as crowd,
        ):
            child.line()
            time.sleep(_LEAD_IN_S)
            add_writers(crowd, "kafka", places, _QUIET_CLIENTS, _VALUES)
            outcome = crowd.offer(_QUIET_CLIENTS * _QUIET_RATE, seconds, evenly=True)
            child.tell("stop")
            waits = _checked(outcome, crowd).acks.quantiles_ms(95)
            return {"p95_ms": waits["p95"], "neighbour": float(child.line())}

    with closing(Topics(server)) as topics:
        places = topics.places("kafka", "quiet", 1)
        (busy,) = topics.places("kafka", neighbour, _PARTITIONS if neighbour == "crowd" else 1)
        if neighbour == "replay":
            _fill(busy)
        yield one_round


def add_readers(crowd: Crowd, place: Place) -> None:
    """They follow the place's one partition from its end."""
    (end,) = end_offsets(place).values()
    for _ in range(_READERS):
        KafkaReader(crowd, place, end)
        crowd.poll(0)


@contextmanager
def readers(server: Running, seconds: float) -> Iterator[Round]:
    """The wait from when a record was due until a reader has it."""

    def one_round() -> Figures:
        with closing(Crowd()) as crowd:
            add_writers(crowd, "kafka", [place], _WRITERS_TO_READERS, _VALUES)
            add_readers(crowd, place)
            crowd.connect()
            crowd.offer(_READERS_RATE, _LEAD_IN_S)
            crowd.drain()
            outcome = _checked(crowd.offer(_READERS_RATE, seconds), crowd)
            crowd.drain()
            return {"median_ms": outcome.deliveries.quantiles_ms(50)["p50"]}

    with closing(Topics(server)) as topics:
        (place,) = topics.places("kafka", "readers", 1)
        yield one_round
